package import ControlMessages
import TLS

extension Method<WireNetworkShowRequest, WireNetworkReply> {
    /// Who has which addresses in the cluster's network.
    package static let networkShow = Self(.networkShow, place: .here, right: .user(.read), repeated: { $0 })
}

extension Method<WireNetworkSetRequest, WireNetworkReply> {
    /// Switches the cluster's network, or changes the addresses of a site.
    package static let networkSet = Self(.networkSet, place: .leader, right: .user(.admin), since: 9)
}
