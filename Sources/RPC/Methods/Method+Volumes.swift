package import ControlMessages
import TLS

extension Method<WireVolumeListRequest, WireVolumeListReply> {
    /// Lists the caller's volumes and all storage locations; an administrator can list any user's volumes.
    package static let volumeList = Self(
        .volumeList,
        routing: .leaderOrLocal,
        permission: .user(.submit),
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireVolumeRequest, WireVolumeReply> {
    /// One volume, with its storage and the jobs that mount it.
    package static let volumeShow = Self(
        .volumeShow,
        routing: .leaderOrLocal,
        permission: .user(.submit),
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireVolumeChangeRequest, WireVolumeReply> {
    /// Creates a volume.
    package static let volumeCreate = Self(
        .volumeCreate,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireVolumeChangeRequest, WireVolumeReply> {
    /// Changes a volume's quota.
    package static let volumeResize = Self(
        .volumeResize,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireVolumeRequest, WireVolumeReply> {
    /// Moves a volume to the trash.
    package static let volumeRemove = Self(
        .volumeRemove,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireVolumeRequest, WireVolumeReply> {
    /// Lifts the site restriction that a volume inherited from a restricted dataset.
    package static let volumeRelease = Self(
        .volumeRelease,
        routing: .leader,
        permission: .user(.admin)
    )
}

extension Method<WireVolumeStorageSetRequest, WireVolumeListReply> {
    /// Adds or changes storage for volumes.
    package static let volumeStorageSet = Self(
        .volumeStorageSet,
        routing: .leader,
        permission: .user(.admin)
    )
}

extension Method<WireVolumeStorageRemoveRequest, WireVolumeListReply> {
    /// Removes storage for volumes.
    package static let volumeStorageRemove = Self(
        .volumeStorageRemove,
        routing: .leader,
        permission: .user(.admin)
    )
}
