import Synchronization
package import TLS
import Transport

/// Rejects users' requests until the agent has reattached to its containers and caught up with the cluster.
package final class AgentReadiness: Sendable {
    private let isReady = Mutex(false)
    /// Possible reasons why the agent cannot reach its cluster, one sentence each.
    private let problems: @Sendable () -> [String]

    private let refuses: @Sendable (CertificateSummary) -> Bool

    /// Creates a readiness check that rejects users until ``markReady()`` is called.
    ///
    /// `refuses` says whether a certificate is currently untrusted.
    package init(
        problems: @escaping @Sendable () -> [String],
        refuses: @escaping @Sendable (CertificateSummary) -> Bool = { _ in false }
    ) {
        self.problems = problems
        self.refuses = refuses
    }

    /// Throws for a user's call if the agent is still starting or no longer trusts the user's certificate.
    ///
    /// A call must also pass this check before it is forwarded, because the leader may rely on this agent's
    /// authentication.
    func admit(_ request: RPCRequest) throws {
        guard request.peer.node == nil else { return }
        try requireReady()
        // The connection may predate this agent learning of a revocation, and closing it takes a moment.
        if let certificate = request.certificate, refuses(certificate) {
            throw certificate.keyHash == nil ? RPCServer.noLongerTrusted : RPCServer.credentialEnded
        }
    }

    /// Starts accepting users' requests.
    package func markReady() { isReady.withLock { $0 = true } }

    /// Whether users' requests are still rejected.
    package var isStarting: Bool { !isReady.withLock(\.self) }

    func requireReady() throws {
        guard !isStarting else {
            throw RPCFailure(
                .unavailable,
                (["this agent is starting and has not found its cluster yet; try again"]
                    + problems())
                    .joined(separator: ". "),
                isSafeToRetry: true
            )
        }
    }
}
