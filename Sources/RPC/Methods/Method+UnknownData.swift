package import ControlMessages
import TLS

extension Method<WireUnknownListRequest, WireUnknownReply> {
    /// The data on the nodes that the state has no record of.
    package static let unknownList = Self(
        .unknownList,
        place: .leader,
        right: .user(.admin),
        effect: .view,
        timeout: { _ in .seconds(60) }
    )
}

extension Method<WireUnknownAdoptRequest, WireUnknownReply> {
    /// Makes a record for unknown data.
    package static let unknownAdopt = Self(
        .unknownAdopt,
        place: .leader,
        right: .user(.admin),
        timeout: { _ in .seconds(60) }
    )
}

extension Method<WireUnknownDeleteRequest, WireUnknownReply> {
    /// Deletes unknown data on all nodes.
    package static let unknownDelete = Self(
        .unknownDelete,
        place: .leader,
        right: .user(.admin),
        timeout: { _ in .seconds(900) }
    )
}
