package import ControlMessages
import TLS

extension Method<WireImageListRequest, WireImageListReply> {
    /// The images that are stored as datasets, and that the user may see.
    package static let imageList = Self(
        .imageList,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireImageScanRequest, WireImageScanReply> {
    /// Submits a job that scans an image.
    package static let imageScan = Self(
        .imageScan,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireImagePushRequest, WireImagePushReply> {
    /// Copies an image to a registry.
    package static let imagePush = Self(
        .imagePush,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource,
        isLongRunning: { _ in true },
        timeout: { _ in .imagePushTimeout + .seconds(60) }
    )
}

extension Duration {
    /// How long the push of an image may take.
    package static let imagePushTimeout = Duration.seconds(4 * 3600)
}
