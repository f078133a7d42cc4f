package import ClusterState
import Synchronization

/// The audited operation that a task runs for a user; the task's proposals are attributed to that user.
///
/// The operation is task-local, so that no handler can forget to audit. The audit information is stored in the same log
/// entry as the command, which avoids a second write.
package final class AuditedOperation: Sendable {
    @TaskLocal static var current: AuditedOperation?

    /// The user's request.
    ///
    /// It is cleared when the call ends, because tasks that the handler started may outlive it.
    private let userRequest: Mutex<UserRequest?>

    private init(_ userRequest: UserRequest) { self.userRequest = Mutex(userRequest) }

    /// Runs the handler of an audited operation.
    package static func with(_ userRequest: UserRequest, _ body: @Sendable () async throws -> Void) async throws {
        let operation = AuditedOperation(userRequest)
        defer { operation.userRequest.withLock { $0 = nil } }
        try await $current.withValue(operation) { try await body() }
    }

    /// The current task's operation, for a handler that changes only the audit log.
    package static var currentRequest: UserRequest? { current?.userRequest.withLock { $0 } }

    /// Wraps a user's command with the audit information for the log.
    func attributed(_ command: Command) -> Command {
        userRequest.withLock { userRequest in
            guard let request = userRequest, command.isUserRequest else { return command }
            // Each command of an operation gets its own nonce.
            userRequest?.stamp?.nonce &+= 1
            return .attributed(.ofUser(act: request, command: command))
        }
    }
}
