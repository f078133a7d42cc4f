import Synchronization
import Transport

/// Keeps users out until the agent knows what runs on its node and what the cluster has decided.
package final class StartingGate: Sendable {
    private let isOpen = Mutex(false)
    /// What may keep it from its cluster, one sentence each.
    private let problems: @Sendable () -> [String]

    package init(problems: @escaping @Sendable () -> [String]) { self.problems = problems }

    /// Lets users in from now on.
    package func open() { isOpen.withLock { $0 = true } }

    func requireOpen() throws {
        guard isOpen.withLock(\.self) else {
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
