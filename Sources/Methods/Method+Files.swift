package import ControlMessages
import TLS

extension Method<WireSecretSetRequest, WireSecretListReply> {
    /// Stores a secret of the caller.
    package static let secretSet = Self(.secretSet, place: .leader, right: .user(.submit), on: .own, since: 9)
}

extension Method<WireSecretRemoveRequest, WireSecretListReply> {
    /// Forgets a secret.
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
        repeated: { $0 }
    )
}

extension Method<WireFileUploadRequest, WireFileUploadReply> {
    /// Gives the leader a file for the caller's jobs.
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
    /// Whether an image needs no upload.
    package static let imageFind = Self(
        .imageFind,
        place: .leader,
        right: .user(.submit),
        on: .own,
        effect: .view,
        since: 9,
        repeated: { $0 }
    )
}
