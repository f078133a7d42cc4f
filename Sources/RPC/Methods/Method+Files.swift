package import ControlMessages
import TLS

extension Method<WireSecretSetRequest, WireSecretListReply> {
    /// Stores a secret of the caller.
    package static let secretSet = Self(
        .secretSet,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireSecretRemoveRequest, WireSecretListReply> {
    /// Deletes a secret.
    package static let secretRemove = Self(
        .secretRemove,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireSecretListRequest, WireSecretListReply> {
    /// The names of secrets.
    package static let secretList = Self(
        .secretList,
        routing: .leaderOrLocal,
        permission: .user(.submit),
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireFileUploadRequest, WireFileUploadReply> {
    /// Uploads a file for the caller's jobs to the leader.
    package static let fileUpload = Self(
        .fileUpload,
        routing: .leader,
        permission: .user(.call),
        on: .ownResource,
        streaming: .bidirectional,
        isLongRunning: { _ in true }
    )
}

extension Method<WireImageFindRequest, WireImageFindReply> {
    /// Checks whether the leader already has an image at a path, so that its upload can be skipped.
    package static let imageFind = Self(
        .imageFind,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource,
        effect: .read,
        idempotentForm: { $0 }
    )
}

extension Method<WireKeptOutputRequest, WireKeptOutputReply> {
    /// Lists kept output: job output that stays on a node because storing it at its destination failed.
    package static let keptList = Self(
        .keptList,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        effect: .read,
        idempotentForm: { $0 }
    )
    /// Tries again to store kept output at its destination.
    package static let keptRetry = Self(
        .keptRetry,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        isLongRunning: { _ in true },
        timeout: { _ in .seconds(86400) }
    )
    /// Deletes kept output.
    package static let keptDiscard = Self(
        .keptDiscard,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        timeout: { _ in .seconds(900) }
    )
}

extension Method<WireKeptOutputRequest, WireKeptOutputPiece> {
    /// Downloads the files of kept output.
    package static let keptFetch = Self(
        .keptFetch,
        routing: .leader,
        permission: .user(.submit),
        on: .ownJob,
        streaming: .serverStream,
        isLongRunning: { _ in true }
    )
}

extension Method<WireKeptOutputOrder, WireKeptOutputReply> {
    /// Tells a node to list its kept output, deliver it to its destination, or delete it.
    package static let keptOrder = Self(
        .keptOrder,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        lineage: .field(\.lineage),
        isLongRunning: { $0.step == .deliver },
        timeout: { .seconds($0.step == .list ? 8 : 86400) }
    )
}

extension Method<WireKeptOutputOrder, WireKeptOutputPiece> {
    /// Streams the files of kept output from the node that holds them.
    package static let keptRead = Self(
        .keptRead,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        streaming: .serverStream,
        lane: .copies,
        lineage: .field(\.lineage),
        isLongRunning: { _ in true }
    )
}

extension Method<WireFunctionResultRequest, WireFunctionResultListReply> {
    /// Lists the result files of a function call that a user made directly, rather than through a trigger.
    package static let functionResultList = Self(
        .functionResultList,
        routing: .leader,
        permission: .user(.call),
        on: .ownJob,
        effect: .read,
        idempotentForm: { $0 }
    )
}

extension Method<WireFunctionResultRequest, WireFunctionResultPiece> {
    /// Downloads one result file of a function call.
    package static let functionResultFetch = Self(
        .functionResultFetch,
        routing: .leader,
        permission: .user(.call),
        on: .ownJob,
        streaming: .serverStream,
        isLongRunning: { _ in true }
    )
}
