package import ControlMessages
import TLS

extension Method<WireJobRestartRequest, WireJobRestartReply> {
    /// Restarts jobs that have ended.
    package static let jobRestart = Self(.jobRestart, place: .leader, right: .user(.submit), on: .ownJob, since: 9)
}

extension Method<WireJobGraphRequest, WireJobGraphReply> {
    /// The dependency graph of jobs.
    package static let jobGraph = Self(
        .jobGraph,
        place: .leaderElseHere,
        right: .user(.read),
        on: .anyJob,
        since: 9,
        idempotentForm: { $0 }
    )
}

extension Method<WireJobTriggerRequest, WireJobTriggerReply> {
    /// Starts a run of a schedule now.
    package static let jobTrigger = Self(.jobTrigger, place: .leader, right: .user(.submit), on: .ownJob, since: 10)
}
