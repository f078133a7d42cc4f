package import ControlMessages
import TLS

extension Method<WireUnknownListRequest, WireUnknownReply> {
    /// Lists unknown data: orphaned data on the nodes that the replicated state has no record of.
    package static let unknownList = Self(
        .unknownList,
        routing: .leader,
        permission: .user(.admin),
        effect: .read,
        timeout: { _ in .seconds(60) }
    )
}

extension Method<WireUnknownAdoptRequest, WireUnknownReply> {
    /// Adopts unknown data by adding a record of it to the state.
    package static let unknownAdopt = Self(
        .unknownAdopt,
        routing: .leader,
        permission: .user(.admin),
        timeout: { _ in .seconds(60) }
    )
}

extension Method<WireUnknownDeleteRequest, WireUnknownReply> {
    /// Deletes unknown data on all nodes.
    package static let unknownDelete = Self(
        .unknownDelete,
        routing: .leader,
        permission: .user(.admin),
        timeout: { _ in .seconds(900) }
    )
}
