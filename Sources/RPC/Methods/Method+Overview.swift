package import ControlMessages
import TLS

extension Method<WireJobSearchRequest, WireJobSearchReply> {
    /// One page of jobs, filtered and sorted, in which a parent such as an array stands for its child jobs.
    package static let jobSearch = Self(
        .jobSearch,
        routing: .leaderOrLocal,
        permission: .user(.read),
        on: .anyJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireOverviewRequest, WireOverviewReply> {
    /// The numbers of jobs and nodes, the use of resources, and the next deadlines.
    package static let overview = Self(
        .overview,
        routing: .leaderOrLocal,
        permission: .user(.read),
        on: .anyJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireChangesRequest, WireChangesReply> {
    /// Streams changes of the answering agent's state, until the caller stops reading.
    package static let changes = Self(
        .changes,
        routing: .fullReplica,
        permission: .user(.read),
        on: .anyJob,
        streaming: .serverStream,
        isLongRunning: { _ in true }
    )
}

extension Method<WireJobRowsRequest, WireJobRowsReply> {
    /// Jobs and tasks with their resources and exit statuses, for Slurm's commands.
    ///
    /// Only the leader answers, because workflow engines assume that a job missing from the list has ended.
    package static let jobRows = Self(
        .jobRows,
        routing: .leader,
        permission: .user(.read),
        on: .anyJob,
        streaming: .serverStream
    )
}
