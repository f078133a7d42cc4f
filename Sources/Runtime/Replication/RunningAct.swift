package import ClusterState
import Synchronization

/// The act that a task is carrying out for a user; what the task proposes is recorded as that user's.
///
/// It goes with the task so that no method can forget the audit, and with the command so that it costs no second write.
package final class RunningAct: Sendable {
    @TaskLocal static var current: RunningAct?

    /// Nil once the call has ended: tasks that it began may live on.
    private let act: Mutex<Act?>

    private init(_ act: Act) { self.act = Mutex(act) }

    /// Runs the answer to an act.
    package static func with(_ act: Act, _ body: @Sendable () async throws -> Void) async throws {
        let running = RunningAct(act)
        defer { running.act.withLock { $0 = nil } }
        try await $current.withValue(running) { try await body() }
    }

    /// The act of this task, for one that changes nothing but the record.
    package static var present: Act? { current?.act.withLock { $0 } }

    /// The command as it enters the log.
    func attributed(_ command: Command) -> Command {
        act.withLock { act in
            guard let present = act, command.isOfUsers else { return command }
            // Each command of one act counts once.
            act?.stamp?.nonce &+= 1
            return .attributed(.ofUser(act: present, command: command))
        }
    }
}
