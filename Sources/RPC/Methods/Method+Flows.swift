package import ControlMessages
import TLS

extension Method<WireJobRestartRequest, WireJobRestartReply> {
    /// Restarts jobs that have ended.
    package static let jobRestart = Self(
        .jobRestart,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob
    )
}

extension Method<WireJobContinueRequest, WireJobRestartReply> {
    /// Continues ended jobs from their kept checkpoints.
    package static let jobContinue = Self(
        .jobContinue,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        isNew: true
    )
}

extension Method<WireJobAcceptRequest, WireJobRestartReply> {
    /// Accepts results that are in doubt.
    package static let jobAccept = Self(
        .jobAccept,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        isNew: true
    )
}

extension Method<WireJobGraphRequest, WireJobGraphReply> {
    /// The dependency graph of jobs.
    package static let jobGraph = Self(
        .jobGraph,
        routing: .leaderOrLocal,
        permission: .user(.read),
        on: .anyJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireJobTriggerRequest, WireJobTriggerReply> {
    /// Starts a run of a schedule now.
    package static let jobTrigger = Self(
        .jobTrigger,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob
    )
}
