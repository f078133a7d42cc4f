package import ControlMessages
import TLS

extension Method<WireCheckpointListRequest, WireCheckpointListReply> {
    /// The checkpoints of one job, or of all.
    package static let checkpointList = Self(
        .checkpointList,
        routing: .leaderOrLocal,
        permission: .user(.read),
        on: .anyJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireCheckpointShowRequest, WireCheckpointShowReply> {
    /// One checkpoint of a job, and the nodes that store it.
    package static let checkpointShow = Self(
        .checkpointShow,
        routing: .leaderOrLocal,
        permission: .user(.read),
        on: .anyJob,
        idempotentForm: { $0 }
    )
}

extension Method<WireCheckpointVerifyRequest, WireCheckpointVerifyReply> {
    /// Verifies each copy of a checkpoint on the node that stores it.
    package static let checkpointVerify = Self(
        .checkpointVerify,
        routing: .fullReplica,
        permission: .user(.submit),
        on: .ownJob,
        streaming: .serverStream
    )
}

extension Method<WireCheckpointExportRequest, WireCheckpointExportReply> {
    /// Exports a checkpoint as a tar archive; only a voter can decrypt it.
    package static let checkpointExport = Self(
        .checkpointExport,
        routing: .leaderOrLocal,
        permission: .user(.submit),
        on: .ownJob,
        streaming: .serverStream
    )
}

extension Method<WireCheckpointImportRequest, WireCheckpointImportReply> {
    /// Uploads one chunk of a checkpoint archive to the leader.
    ///
    /// After the last chunk, the leader verifies, encrypts and stores the checkpoint.
    package static let checkpointImport = Self(
        .checkpointImport,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        timeout: { $0.isLast ? .memoryTransferTimeout : .seconds(30) }
    )
}

extension Method<WireCheckpointRemoveRequest, WireCheckpointRemoveReply> {
    /// Removes a checkpoint from all nodes.
    package static let checkpointRemove = Self(
        .checkpointRemove,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob
    )
}
