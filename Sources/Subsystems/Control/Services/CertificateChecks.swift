import ClusterState
import JobModel
import TLS
import Transport

/// Tells the owner of a route why its certificate is missing or invalid; only the leader can run these checks.
struct CertificateChecks: Sendable {
    let secrets: JobSecrets
    let acme: any CertificateOrders
    let state: ClusterState
    let now: Timestamp

    /// Refuses an HTTPS route that can get no certificate, and returns warnings about those that clients will refuse.
    func admit(_ settings: ServiceSettings?, of owner: UserID) async throws -> [String] {
        guard let settings else { return [] }
        var warnings: [String] = []
        for case .http(let host, _, let source?, _) in settings.routes {
            switch source {
            case .cluster:
                guard !state.nodes.contains(where: { $0.isIssuer && $0.state != .left }) else { continue }
                throw RPCFailure(
                    .conflict,
                    "no agent can issue a certificate for \(host); set `identity.issuer` on one, or name a secret"
                )
            case .acme:
                guard let obstacle = acme.obstacle else { continue }
                throw RPCFailure(.conflict, "\(host) can get no certificate with `tls: acme`, because \(obstacle)")
            case .secret(let name):
                do {
                    if let defect = try await defect(of: name, of: owner, for: host) { warnings.append(defect) }
                } catch let error as TLSError {
                    throw RPCFailure(.invalid, "the secret \(name) is not a certificate for \(host): \(error)")
                }
            }
        }
        let notices = acme.notices(about: settings.acmeHosts, of: owner, in: state, now: now)
        return Self.distinct(warnings) + notices.filter { $0.code != nil }.map(\.text)
    }

    /// Sentences about the certificates of a service that are missing, invalid or not renewed.
    func messages(about service: ServiceView) async -> [String] {
        guard !service.isRemoving else { return [] }
        let owner = service.record.submitter
        var messages: [String] = []
        for case .http(let host, _, .secret(let name)?, _) in service.settings.routes {
            do {
                if let defect = try await defect(of: name, of: owner, for: host) { messages.append(defect) }
            } catch let error as TLSError {
                messages.append("The secret \(name) is not a certificate for \(host): \(error.message).")
            } catch {
                // A missing secret has a warning of its own.
                continue
            }
        }
        let notices = acme.notices(about: service.settings.acmeHosts, of: owner, in: state, now: now)
        return Self.distinct(messages) + notices.map(\.text)
    }

    private func defect(of name: String, of owner: UserID, for host: String) async throws -> String? {
        guard let value = try await secrets.secret(name, of: owner) else { return nil }
        return try HostCertificate(pem: value).defect(for: host, at: now).map {
            "Clients refuse the certificate of \(host), which \($0); replace it with `godwit secret set \(name)`."
        }
    }

    /// Routes that share a host name have the same message.
    private static func distinct(_ messages: [String]) -> [String] { Set(messages).sorted() }
}
