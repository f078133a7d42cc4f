package import ClusterState
package import JobModel

/// Knows how the orders for the certificates of routes with `tls: acme` stand.
package protocol CertificateOrders: Sendable {
    /// Why this leader can order nothing, with the remedy; nil if it can.
    var obstacle: String? { get }
    /// What the owner should know about these host names; nothing for a certificate that is in order.
    func notices(about hosts: [String], of owner: UserID, in state: ClusterState, now: Timestamp) -> [CertificateNotice]
}

/// Something that the owner of a route should know about its certificate.
package struct CertificateNotice: Sendable, Equatable {
    /// The code of the problem; nil while the first order is merely pending.
    package var code: Reason.Code?
    /// One or more sentences.
    package var text: String

    package init(code: Reason.Code? = nil, text: String) {
        self.code = code
        self.text = text
    }
}

/// Refuses such routes, on an agent without that feature.
struct NoCertificateOrders: CertificateOrders {
    var obstacle: String? { "this agent orders no certificates" }

    func notices(about _: [String], of _: UserID, in _: ClusterState, now _: Timestamp) -> [CertificateNotice] { [] }
}
