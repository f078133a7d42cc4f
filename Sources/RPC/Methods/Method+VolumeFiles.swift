package import ControlMessages
import TLS

extension Method<WireVolumeOpenRequest, WireVolumeTicket> {
    /// Admits and audits one access to the files of a volume, and chooses the node that serves it.
    package static let volumeOpen = Self(
        .volumeOpen,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource,
        timeout: { _ in .seconds(90) }
    )
}

extension Method<WireFileListRequest, WireFileListReply> {
    /// Lists a folder of a volume.
    package static let volumeListFiles = Self(
        .volumeListFiles,
        routing: .namedNode(elseHere: false),
        permission: .user(.submit),
        on: .ownResource,
        subject: { MethodSubject($0.ticket.node) },
        timeout: { _ in .seconds(90) }
    )
}

extension Method<WireVolumeFileRequest, WireVolumeFileReply> {
    /// Downloads one file of a volume.
    package static let volumeGet = Self(
        .volumeGet,
        routing: .namedNode(elseHere: false),
        permission: .user(.submit),
        on: .ownResource,
        streaming: .serverStream,
        subject: { MethodSubject($0.ticket.node) },
        isLongRunning: { _ in true }
    )
    /// Uploads one file to a volume, where it appears whole or not at all.
    package static let volumePut = Self(
        .volumePut,
        routing: .namedNode(elseHere: false),
        permission: .user(.submit),
        on: .ownResource,
        streaming: .bidirectional,
        subject: { MethodSubject($0.ticket.node) },
        isLongRunning: { _ in true }
    )
}

extension Method<WireVolumeTicket, WireVolumeCopyReply> {
    /// Copies the files of a volume to a dataset or back, as the ticket says.
    package static let volumeCopy = Self(
        .volumeCopy,
        routing: .namedNode(elseHere: false),
        permission: .user(.submit),
        on: .ownResource,
        streaming: .serverStream,
        subject: { MethodSubject($0.node) },
        isLongRunning: { _ in true }
    )
}

extension Method<WireVolumeTicket, WireDatasetTransferReply> {
    /// Creates a version from the files that `volumeCopy` has saved.
    package static let volumeCommit = Self(
        .volumeCommit,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}
