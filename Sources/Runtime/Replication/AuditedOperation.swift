package import ClusterState
import Synchronization

/// The audited operation that a task runs for a user; the task's proposals are attributed to that user.
///
/// It is task-local, so that no method can forget the audit, and travels with the command to avoid a second write.
package final class AuditedOperation: Sendable {
    @TaskLocal static var current: AuditedOperation?

    /// Nil once the call has ended: tasks that it began may live on.
    private let act: Mutex<UserRequest?>

    private init(_ act: UserRequest) { self.act = Mutex(act) }

    /// Runs the handler of an audited operation.
    package static func with(_ act: UserRequest, _ body: @Sendable () async throws -> Void) async throws {
        let running = AuditedOperation(act)
        defer { running.act.withLock { $0 = nil } }
        try await $current.withValue(running) { try await body() }
    }

    /// The current task's operation, for a handler that changes only the audit log.
    package static var present: UserRequest? { current?.act.withLock { $0 } }

    /// The command as it enters the log.
    func attributed(_ command: Command) -> Command {
        act.withLock { act in
            guard let present = act, command.isUserRequest else { return command }
            // Each command of an operation gets its own nonce.
            act?.stamp?.nonce &+= 1
            return .attributed(.ofUser(act: present, command: command))
        }
    }
}
