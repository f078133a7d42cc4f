package import ControlMessages
import TLS

extension Method<WireVolumeListRequest, WireVolumeListReply> {
    /// Lists the caller's volumes and all storage locations; an administrator can list any user's volumes.
    package static let volumeList = Self(
        .volumeList,
        place: .leaderElseHere,
        right: .user(.submit),
        on: .own,
        idempotentForm: { $0 }
    )
}

extension Method<WireVolumeRequest, WireVolumeReply> {
    /// One volume, with its storage and the jobs that mount it.
    package static let volumeShow = Self(
        .volumeShow,
        place: .leaderElseHere,
        right: .user(.submit),
        on: .own,
        idempotentForm: { $0 }
    )
}

extension Method<WireVolumeChangeRequest, WireVolumeReply> {
    /// Creates a volume.
    package static let volumeCreate = Self(.volumeCreate, place: .leader, right: .user(.submit), on: .own, since: 10)
}

extension Method<WireVolumeChangeRequest, WireVolumeReply> {
    /// Changes a volume's quota.
    package static let volumeResize = Self(.volumeResize, place: .leader, right: .user(.submit), on: .own, since: 10)
}

extension Method<WireVolumeRequest, WireVolumeReply> {
    /// Deletes a volume with its files.
    package static let volumeRemove = Self(.volumeRemove, place: .leader, right: .user(.submit), on: .own, since: 10)
}

extension Method<WireVolumeRequest, WireVolumeReply> {
    /// Lifts the site restriction that a volume inherited from a restricted data set.
    package static let volumeRelease = Self(.volumeRelease, place: .leader, right: .user(.admin), since: 10)
}

extension Method<WireVolumeStorageSetRequest, WireVolumeListReply> {
    /// Adds or changes storage for volumes.
    package static let volumeStorageSet = Self(.volumeStorageSet, place: .leader, right: .user(.admin), since: 10)
}

extension Method<WireVolumeStorageRemoveRequest, WireVolumeListReply> {
    /// Removes storage for volumes.
    package static let volumeStorageRemove = Self(.volumeStorageRemove, place: .leader, right: .user(.admin), since: 10)
}
