import AgentMessages
package import SubsystemCore
package import ClusterModel
import ControlMessages
import FoundationEssentials
import Methods
import Peers
import SwiftProtobuf
import Transport

extension Subsystem {
    /// Applies trusted CAs and revocations, and renews this node's certificate.
    ///
    /// If the agent has a CA, it also signs the renewals of other nodes.
    package static func certificates(
        of node: NodeID,
        trust: TrustService,
        renewal: RenewalService,
        issuer: CertificateIssuer
    ) -> Subsystem {
        let renew = Route(.renew) { request, call in
            let chain = try await issuer.signRenewal(
                [UInt8](request.request),
                from: call.peer,
                call.request.certificate
            )
            return .with { $0.certificates = Data(chain) }
        }
        let keyLookup = Route(.keyLookup) { request, _ in try await trust.handleLookup(request) }
        return Subsystem(
            "certificates",
            routes: [renew, TrustSources.route(trust.replica), keyLookup],
            services: [trust, renewal]
        ) {
            renewal.problem.map { [Problem(Reason(.ownCertificateExpiring, node: node), message: $0)] } ?? []
        }
    }
}

extension Method<WireRenewRequest, WireRenewReply> {
    /// Asks a node that has an issuer for the caller's next certificate.
    static let renew = Self(.renew, routing: .local, permission: .node, on: .caller, lane: .cluster)
}

extension PeerLink {
    /// Sends a PEM signing request to an issuer, and returns the new certificate with its chain in PEM.
    func renew(_ request: [UInt8], from node: NodeID, timeout: Duration) async throws -> [UInt8] {
        [UInt8](try await call(.renew, .with { $0.request = Data(request) }, on: node, timeout: timeout).certificates)
    }
}
