package import ClusterModel

/// The history of the ACME orders for one host name, which lets a new leader continue without ordering anew.
package struct CertificateOrder: Sendable, Codable, Equatable {
    /// A certificate that was issued; its chain and key are a secret of ``UserID/acme``, named after the host.
    package struct Issued: Sendable, Codable, Equatable {
        /// The URL of the server that issued it.
        package var server: String
        package var renewal: Timestamp
        package var notAfter: Timestamp

        package init(server: String, renewal: Timestamp, notAfter: Timestamp) {
            self.server = server
            self.renewal = renewal
            self.notAfter = notAfter
        }
    }

    /// A DNS name in lower case.
    package var host: String
    /// The user whose route first asked for the host name, and whose weekly limit it counts against.
    package var requester: UserID
    package var created: Timestamp
    /// The URL of the server of the last attempt.
    package var server: String
    package var lastAttempt: Timestamp
    /// The attempts since the last success; each is counted before it begins.
    package var attempts = 0
    /// Why the last finished attempt failed; nil after a success.
    package var failure: String?
    package var issued: Issued?

    package init(host: String, requester: UserID, server: String, time: Timestamp) {
        self.host = host
        self.requester = requester
        self.server = server
        created = time
        lastAttempt = time
    }
}

/// The cluster's ACME account and its orders.
package struct ACMERecords: Sendable, Codable, Equatable {
    /// The most host names that have a record, because every snapshot holds their certificates.
    package static let hostLimit = 1000
    /// The name of the secret with the account's key, which is no host name.
    package static let accountKeyName = "_account"

    /// The thumbprint of the account's key, with which the proxies answer challenges.
    package internal(set) var thumbprint: String?
    /// Sorted by host name.
    package internal(set) var orders: [CertificateOrder] = []
}

extension UserID {
    /// The owner of the secrets for ACME; it is no DNS label, so no user has this name.
    package static let acme = UserID(rawValue: "cluster:acme")
}
