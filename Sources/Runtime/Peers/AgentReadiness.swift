import Synchronization
package import TLS
import Transport

/// Keeps users out until the agent knows what runs on its node and what the cluster has decided.
package final class AgentReadiness: Sendable {
    private let isOpen = Mutex(false)
    /// What may keep it from its cluster, one sentence each.
    private let problems: @Sendable () -> [String]

    private let refuses: @Sendable (CertificateSummary) -> Bool

    /// `refuses` says whether a certificate would not be let in now.
    package init(
        problems: @escaping @Sendable () -> [String],
        refuses: @escaping @Sendable (CertificateSummary) -> Bool = { _ in false }
    ) {
        self.problems = problems
        self.refuses = refuses
    }

    /// Lets a user's call in, to be answered or passed on: the leader may take this agent's word for the caller.
    func admit(_ request: RPCRequest) throws {
        guard request.peer.node == nil else { return }
        try requireOpen()
        // Its connection may be from before the agent had caught up, and takes a moment to end.
        if let certificate = request.certificate, refuses(certificate) {
            throw certificate.keyHash == nil ? RPCServer.noLongerTrusted : RPCServer.keyEnded
        }
    }

    /// Lets users in from now on.
    package func open() { isOpen.withLock { $0 = true } }

    /// Whether users are still kept out.
    package var isStarting: Bool { !isOpen.withLock(\.self) }

    func requireOpen() throws {
        guard !isStarting else {
            throw RPCFailure(
                .unavailable,
                (["this agent is starting and has not found its cluster yet; try again, or ask another agent"]
                    + problems())
                    .joined(separator: ". "),
                wasNotBegun: true
            )
        }
    }
}
