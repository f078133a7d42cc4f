package import ControlMessages
import TLS

extension Method<WireNetworkShowRequest, WireNetworkReply> {
    /// The address assignments of the cluster's network.
    package static let networkShow = Self(
        .networkShow,
        routing: .fullReplica,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireNetworkSetRequest, WireNetworkReply> {
    /// Turns the cluster's network on or off, or changes a site's addresses.
    package static let networkSet = Self(.networkSet, routing: .leader, permission: .user(.admin))
}
