package import ControlMessages
import TLS

extension Method<WireAccessShowRequest, WireAccessReply> {
    /// What administrators allow.
    package static let accessShow = Self(.accessShow, place: .leaderElseHere, right: .user(.read), repeated: { $0 })
}

extension Method<WireAccessGatesRequest, WireAccessReply> {
    /// Closes gates, or opens them again.
    package static let accessGates = Self(.accessGates, place: .leader, right: .user(.admin), since: 8)
}

extension Method<WireAccessPathRequest, WireAccessReply> {
    /// Allows jobs a path of the nodes, or takes that back.
    package static let accessPath = Self(.accessPath, place: .leader, right: .user(.admin), since: 8)
}

extension Method<WireAccessAccountRequest, WireAccessReply> {
    /// Says which account a user's name stands for.
    package static let accessAccount = Self(.accessAccount, place: .leader, right: .user(.admin), since: 8)
}

extension Method<WireAccessVotersRequest, WireAccessReply> {
    /// Says which nodes may vote.
    package static let accessVoters = Self(.accessVoters, place: .leader, right: .user(.admin), since: 8)
}

extension Method<WireAccessAddressRequest, WireAccessReply> {
    /// Opens an address for forwarding, or closes it again.
    package static let accessAddress = Self(.accessAddress, place: .leader, right: .user(.admin), since: 8)
}

extension Method<WireAccessScriptsRequest, WireAccessReply> {
    /// Says where files run that name no image.
    package static let accessScripts = Self(.accessScripts, place: .leader, right: .user(.admin), since: 9)
}

extension Method<WireAccessImageRequest, WireAccessReply> {
    /// Adds or removes a trusted source of images.
    package static let accessImage = Self(.accessImage, place: .leader, right: .user(.admin), since: 10)
}

extension Method<WireAccessRateRequest, WireAccessReply> {
    /// Sets how many requests per second a user may make.
    package static let accessRate = Self(.accessRate, place: .leader, right: .user(.admin), since: 10)
}
