package import ControlMessages
import TLS

extension Method<WireJobSubmitRequest, WireJobSubmitReply> {
    /// Submits a job.
    package static let jobSubmit = Self(
        .jobSubmit,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        idempotentForm: { $0.withIdempotencyKey }
    )
}

extension Method<WireJobPlanRequest, WireJobPlanReply> {
    /// A dry run of a submission.
    package static let jobPlan = Self(
        .jobPlan,
        routing: .leader,
        permission: .user(.read),
        effect: .read,
        idempotentForm: { $0 }
    )
}

extension Method<WireJobListRequest, WireJobListReply> {
    /// Jobs, newest last.
    package static let jobList = Self(
        .jobList,
        routing: .leaderOrLocal,
        permission: .user(.read),
        on: .anyJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireJobShowRequest, WireJobShowReply> {
    /// The details of one job; only its node knows its current usage.
    package static let jobShow = Self(
        .jobShow,
        routing: .jobsNode(elseHere: true),
        permission: .user(.read),
        on: .anyJob,
        subject: { MethodSubject($0.job.nameOrID) },
        idempotentForm: { $0 }
    )
}

extension Method<WireJobWatchRequest, WireJobWatchReply> {
    /// Follows one job, or all, until the caller stops reading.
    package static let jobWatch = Self(
        .jobWatch,
        routing: .jobsNode(elseHere: true),
        permission: .user(.read),
        on: .anyJob,
        streaming: .serverStream,
        subject: { MethodSubject($0.job.nameOrID) },
        isLongRunning: { _ in true }
    )
}

extension Method<WireJobExplainRequest, WireJobExplainReply> {
    /// A job's history: the decisions made about it, and samples of its resource usage.
    package static let jobExplain = Self(
        .jobExplain,
        routing: .jobsNode(elseHere: true),
        permission: .user(.read),
        on: .anyJob,
        subject: { MethodSubject($0.job.nameOrID) },
        idempotentForm: { $0 }
    )
}

extension Method<WireJobLogsRequest, WireJobLogsReply> {
    /// A job's output; output from earlier nodes is available even while its current node is down.
    package static let jobLogs = Self(
        .jobLogs,
        routing: .jobsNode(elseHere: true),
        permission: .user(.read),
        on: .jobOutput,
        streaming: .serverStream,
        subject: { MethodSubject($0.job.nameOrID) },
        isLongRunning: { $0.follow }
    )
}

extension Method<WireJobCheckpointRequest, WireJobCheckpointReply> {
    /// Takes a checkpoint now.
    package static let jobCheckpoint = Self(
        .jobCheckpoint,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        timeout: { _ in .memoryTransferTimeout }
    )
}

extension Method<WireJobRestoreRequest, WireJobRestoreReply> {
    /// Restores a job from a checkpoint.
    package static let jobRestore = Self(
        .jobRestore,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        timeout: { _ in .memoryTransferTimeout }
    )
}

extension Method<WireJobResizeRequest, WireJobResizeReply> {
    /// Changes a job's resources; only its node can apply that at once.
    package static let jobResize = Self(
        .jobResize,
        routing: .jobsNode(elseHere: false),
        permission: .user(.submit),
        on: .ownJob,
        effect: .forwarded(verb: "resize"),
        subject: { MethodSubject($0.job.nameOrID) }
    )
}

extension Method<WireJobMigrateRequest, WireJobMigrateReply> {
    /// Live-migrates a running job to another node.
    package static let jobMigrate = Self(
        .jobMigrate,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        timeout: { _ in .memoryTransferTimeout }
    )
}

extension Method<WireJobCancelRequest, WireJobCancelReply> {
    /// Cancels a job and replies when it has ended, which may take its whole grace period.
    ///
    /// If the job's own grace period is longer than 30 s, the reply comes after 30 s and has the state `stopping`.
    package static let jobCancel = Self(
        .jobCancel,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        timeout: { .seconds(30) + .seconds($0.graceSeconds > 0 ? min($0.graceSeconds, 86_400) : 10) }
    )
}

extension WireJobSubmitRequest {
    /// The request with a random idempotency key added, unless it already has a key.
    fileprivate var withIdempotencyKey: Self {
        guard idempotencyKey.isEmpty else { return self }
        var submission = self
        submission.idempotencyKey = "agent-" + String(UInt128.random(in: .min ... .max), radix: 16)
        return submission
    }
}
