package import ControlMessages
import TLS

extension Method<WireDatasetOpenRequest, WireDatasetOpenReply> {
    /// Validates a dataset transfer, and chooses the node that handles it.
    package static let datasetOpen = Self(
        .datasetOpen,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireDatasetUploadRequest, WireDatasetUploadReply> {
    /// Uploads the files of a new version to a node.
    package static let datasetUpload = Self(
        .datasetUpload,
        routing: .namedNode(elseHere: false),
        permission: .user(.submit),
        on: .ownResource,
        streaming: .bidirectional,
        subject: { MethodSubject($0.node) },
        isLongRunning: { _ in true }
    )
}

extension Method<WireDatasetScanRequest, WireDatasetScanReply> {
    /// Asks a node to scan a bucket or a shared folder, to prepare a new version of a dataset.
    package static let datasetScan = Self(
        .datasetScan,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource,
        streaming: .serverStream,
        isLongRunning: { _ in true }
    )
}

extension Method<WireDatasetCommitRequest, WireDatasetTransferReply> {
    /// Creates a version from the uploaded or scanned files.
    package static let datasetCommit = Self(
        .datasetCommit,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireDatasetReadRequest, WireDatasetPiece> {
    /// Downloads the manifest or the files of a dataset version.
    package static let datasetDownload = Self(
        .datasetDownload,
        routing: .namedNode(elseHere: false),
        permission: .user(.submit),
        on: .ownResource,
        streaming: .serverStream,
        subject: { MethodSubject($0.node) },
        isLongRunning: { _ in true }
    )
}

extension Method<WireDatasetSearchRequest, WireDatasetSearchReply> {
    /// Searches for the files to withdraw, in preparation for `datasetWithdrawFiles`.
    package static let datasetSearch = Self(
        .datasetSearch,
        routing: .namedNode(elseHere: false),
        permission: .user(.submit),
        on: .ownResource,
        subject: { MethodSubject($0.node) },
        isLongRunning: { _ in true },
        timeout: { _ in .seconds(3600) }
    )
}

extension Method<WireDatasetCommitRequest, WireDatasetReply> {
    /// Withdraws the files that `datasetSearch` found.
    package static let datasetWithdrawFiles = Self(
        .datasetWithdrawFiles,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}
