package import ControlMessages
import TLS

extension Method<WireSecretSetRequest, WireSecretListReply> {
    /// Stores a secret of the caller.
    package static let secretSet = Self(.secretSet, place: .leader, right: .user(.submit), on: .own, since: 9)
}

extension Method<WireSecretRemoveRequest, WireSecretListReply> {
    /// Deletes a secret.
    package static let secretRemove = Self(.secretRemove, place: .leader, right: .user(.submit), on: .own, since: 9)
}

extension Method<WireSecretListRequest, WireSecretListReply> {
    /// The names of secrets.
    package static let secretList = Self(
        .secretList,
        place: .leaderElseHere,
        right: .user(.submit),
        on: .own,
        since: 9,
        idempotentForm: { $0 }
    )
}

extension Method<WireFileUploadRequest, WireFileUploadReply> {
    /// Uploads a file for the caller's jobs to the leader.
    package static let fileUpload = Self(
        .fileUpload,
        place: .leader,
        right: .user(.submit),
        on: .own,
        flow: .bothWays,
        since: 9,
        isEndless: { _ in true }
    )
}

extension Method<WireImageFindRequest, WireImageFindReply> {
    /// Checks whether the leader already has an image at a path, so that its upload can be skipped.
    package static let imageFind = Self(
        .imageFind,
        place: .leader,
        right: .user(.submit),
        on: .own,
        effect: .read,
        since: 9,
        idempotentForm: { $0 }
    )
}

extension Method<WireKeptOutputRequest, WireKeptOutputReply> {
    /// Lists kept output: job output that stays on a node because storing it at its destination failed.
    package static let keptList = Self(
        .keptList,
        place: .leader,
        right: .user(.submit),
        on: .ownJob,
        effect: .read,
        since: 10,
        idempotentForm: { $0 }
    )
    /// Tries again to store kept output at its destination.
    package static let keptRetry = Self(
        .keptRetry,
        place: .leader,
        right: .user(.submit),
        on: .ownJob,
        since: 10,
        isEndless: { _ in true },
        timeout: { _ in .seconds(86400) }
    )
    /// Deletes kept output.
    package static let keptDiscard = Self(
        .keptDiscard,
        place: .leader,
        right: .user(.submit),
        on: .ownJob,
        since: 10,
        timeout: { _ in .seconds(900) }
    )
}

extension Method<WireKeptOutputRequest, WireKeptOutputPiece> {
    /// Downloads the files of kept output.
    package static let keptFetch = Self(
        .keptFetch,
        place: .leader,
        right: .user(.submit),
        on: .ownJob,
        flow: .replies,
        since: 10,
        isEndless: { _ in true }
    )
}

extension Method<WireKeptOutputOrder, WireKeptOutputReply> {
    /// Tells a node to list its kept output, deliver it to its destination, or delete it.
    package static let keptOrder = Self(
        .keptOrder,
        place: .here,
        right: .node,
        on: .byVoters,
        lineage: .field(\.lineage),
        isEndless: { $0.step == .deliver },
        timeout: { .seconds($0.step == .list ? 8 : 86400) }
    )
}

extension Method<WireKeptOutputOrder, WireKeptOutputPiece> {
    /// Streams the files of kept output from the node that holds them.
    package static let keptRead = Self(
        .keptRead,
        place: .here,
        right: .node,
        on: .byVoters,
        flow: .replies,
        lane: .copies,
        lineage: .field(\.lineage),
        isEndless: { _ in true }
    )
}

extension Method<WireFunctionResultRequest, WireFunctionResultListReply> {
    /// Lists the result files of a function call that a user made directly, rather than through a trigger.
    package static let functionResultList = Self(
        .functionResultList,
        place: .leader,
        right: .user(.submit),
        on: .ownJob,
        effect: .read,
        since: 10,
        idempotentForm: { $0 }
    )
}

extension Method<WireFunctionResultRequest, WireFunctionResultPiece> {
    /// Downloads one result file of a function call.
    package static let functionResultFetch = Self(
        .functionResultFetch,
        place: .leader,
        right: .user(.submit),
        on: .ownJob,
        flow: .replies,
        since: 10,
        isEndless: { _ in true }
    )
}
