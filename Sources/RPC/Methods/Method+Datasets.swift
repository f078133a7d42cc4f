package import ControlMessages
import TLS

extension Method<WireDatasetListRequest, WireDatasetListReply> {
    /// The datasets that the user may use.
    package static let datasetList = Self(
        .datasetList,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireDatasetShowRequest, WireDatasetReply> {
    /// A dataset with its versions and grants.
    package static let datasetShow = Self(
        .datasetShow,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireLineageRequest, WireLineageReply> {
    /// One page of the lineage of versions: their sources and their derivatives.
    package static let datasetLineage = Self(
        .lineage,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireDatasetGrantRequest, WireDatasetReply> {
    /// Lets a user or an account use a dataset.
    package static let datasetGrant = Self(
        .datasetGrant,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireDatasetRevokeRequest, WireDatasetReply> {
    /// Deletes a grant, and stops the jobs that needed it.
    package static let datasetRevoke = Self(
        .datasetRevoke,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireDatasetCopyRequest, WireDatasetReply> {
    /// Keeps a copy of a version at a site, or gives it up.
    package static let datasetCopy = Self(
        .datasetCopy,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireDatasetReleaseRequest, WireDatasetReply> {
    /// Lifts a version's restriction to certain sites.
    package static let datasetRelease = Self(
        .datasetRelease,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireDatasetWithdrawRequest, WireDatasetReply> {
    /// Withdraws dataset versions, and marks all data derived from them as invalid.
    package static let datasetWithdraw = Self(
        .datasetWithdraw,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireDatasetRemoveRequest, WireDatasetReply> {
    /// Removes a dataset or one version.
    package static let datasetRemove = Self(
        .datasetRemove,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}
