package import SubsystemCore
package import JobModel
import ClusterState
import ControlMessages
import FoundationEssentials
import Methods
import Peers
import Raft
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Gets the certificates of services' routes from the leader, which gives them only to trusted ingress nodes.
package struct IngressCertificates: Sendable {
    /// Decrypts a user's secret on the leader.
    package typealias SecretSource = @Sendable (_ name: String, _ owner: UserID) async throws -> [UInt8]

    /// The label by which an administrator trusts an ingress node with the private keys of routes.
    private static let approvalLabel = Label(key: "ingress-keys", value: "yes")

    private let certifier: Certifier
    private let secret: SecretSource

    package init(certifier: Certifier, secret: @escaping SecretSource) {
        self.certifier = certifier
        self.secret = secret
    }

    /// Fetches the certificate chain and private key for a service's host name.
    ///
    /// The result contains only those PEM blocks, with the key last.
    package func fetch(service: JobID, host: String) async throws -> (pem: String, notAfter: Timestamp) {
        let request = WireRouteCertificateRequest.with { ($0.service, $0.host) = (service.rawValue, host) }
        let replica = certifier.replica
        let ownNode = certifier.nodeInfo.node
        let reply: WireRouteCertificateReply
        if await replica.isUpToDate() {
            reply = try await handleFetch(request, of: ownNode)
        } else {
            guard let member = await replica.status.leader,
                let leader = await replica.state.node(withMember: member.rawValue)?.node, leader != ownNode
            else { throw RPCFailure(.unavailable, "the cluster has no leader", isSafeToRetry: true) }
            reply = try await certifier.link.call(.routeCertificate, request, on: leader, timeout: .seconds(15))
        }
        let certificate = try HostCertificate(pem: [UInt8](reply.pem))
        return (certificate.pem, certificate.notAfter)
    }

    /// Refuses a node that is neither a voter nor approved by an administrator, since any node can claim to be an
    /// ingress.
    static func requireTrust(in node: NodeID, isVoter: Bool, shares: ShareTable) throws(RPCFailure) {
        // Check only the labels that administrators assigned, because a node can put any label into its own record.
        guard !isVoter, !shares.labels(of: node).contains(approvalLabel) else { return }
        let command = "godwit node label \(node) \(approvalLabel.key)=\(approvalLabel.value)"
        throw RPCFailure(.forbidden, "node \(node) is not approved for TLS keys; an administrator can run `\(command)`")
    }

    fileprivate func handleFetch(
        _ request: WireRouteCertificateRequest,
        of caller: NodeID
    ) async throws -> WireRouteCertificateReply {
        guard await certifier.replica.isUpToDate() else {
            throw RPCFailure(
                .unavailable,
                "node \(certifier.nodeInfo.node) does not lead; try again",
                isSafeToRetry: true
            )
        }
        let state = await certifier.replica.state
        guard let node = state.node(caller), node.isIngress, node.state.isLive else {
            throw RPCFailure(.forbidden, "node \(caller) is not an ingress node, and only those get certificates")
        }
        let isVoter = await certifier.replica.isVoter(caller)
        try Self.requireTrust(in: caller, isVoter: isVoter, shares: state.shares)
        guard let service = state.service(JobID(rawValue: request.service)),
            let source = service.certificate(for: request.host)
        else { throw RPCFailure(.notFound, "that service has no HTTPS route for \(quoted(request.host))") }
        switch source {
        case .cluster:
            let signingRequest = WireCertifyRequest.with { ($0.service, $0.host) = (request.service, request.host) }
            let pem = try await certifier.requestSignature(signingRequest, near: node.site).certificates
            return .with { $0.pem = pem }
        case .acme:
            let pem = try await secret(request.host, .acme)
            return .with { $0.pem = Data(pem) }
        case .secret(let name):
            // Re-encode the certificate and key, so that no other content of the secret leaves the leader.
            do {
                let certificate = try await HostCertificate(pem: secret(name, service.record.submitter))
                return .with { $0.pem = Data(certificate.pem.utf8) }
            } catch let error as TLSError {
                throw RPCFailure(.conflict, "the secret \(name) is not a certificate: \(error.message)")
            }
        }
    }
}

extension ServiceView {
    /// The source of the certificate for a host name; nil if the service has no HTTPS route for that host.
    func certificate(for host: String) -> ServiceRoute.Certificate? {
        for case .http(host, _, let source?, _) in settings.routes { return source }
        return nil
    }
}

extension Subsystem {
    /// Gives ingress nodes the certificates of routes.
    package static func ingressCertificates(_ certificates: IngressCertificates) -> Subsystem {
        let route = Route(.routeCertificate) { try await certificates.handleFetch($0, of: $1.request.callingNode()) }
        return Subsystem("routeCertificates", routes: [route])
    }
}

extension Method<WireRouteCertificateRequest, WireRouteCertificateReply> {
    /// Asks the leader for the certificate of a route.
    static let routeCertificate = Self(.routeCertificate, routing: .local, permission: .node, on: .caller)
}
