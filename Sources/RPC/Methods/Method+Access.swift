package import ControlMessages
import TLS

extension Method<WireAccessShowRequest, WireAccessReply> {
    /// The security settings.
    package static let accessShow = Self(
        .accessShow,
        routing: .leaderOrLocal,
        permission: .user(.read),
        idempotentForm: { $0 }
    )
}

extension Method<WireAccessGatesRequest, WireAccessReply> {
    /// Turns security settings on or off.
    package static let accessGates = Self(.accessGates, routing: .leader, permission: .user(.admin))
}

extension Method<WireAccessPathRequest, WireAccessReply> {
    /// Allows jobs to use a host path, or revokes that.
    package static let accessPath = Self(.accessPath, routing: .leader, permission: .user(.admin))
}

extension Method<WireAccessAccountRequest, WireAccessReply> {
    /// Maps a user to a Unix user.
    package static let accessAccount = Self(
        .accessAccount,
        routing: .leader,
        permission: .user(.admin)
    )
}

extension Method<WireAccessVotersRequest, WireAccessReply> {
    /// Sets which nodes may become Raft voters.
    package static let accessVoters = Self(.accessVoters, routing: .leader, permission: .user(.admin))
}

extension Method<WireAccessAddressRequest, WireAccessReply> {
    /// Allows port forwarding to an address, or revokes that permission.
    package static let accessAddress = Self(
        .accessAddress,
        routing: .leader,
        permission: .user(.admin)
    )
}

extension Method<WireAccessScriptsRequest, WireAccessReply> {
    /// Sets the environment of jobs that name no container image, such as batch scripts.
    package static let accessScripts = Self(
        .accessScripts,
        routing: .leader,
        permission: .user(.admin)
    )
}

extension Method<WireAccessImageRequest, WireAccessReply> {
    /// Adds or removes a trusted source of images.
    package static let accessImage = Self(.accessImage, routing: .leader, permission: .user(.admin))
}

extension Method<WireAccessRateRequest, WireAccessReply> {
    /// Sets how many requests per second a user may make.
    package static let accessRate = Self(.accessRate, routing: .leader, permission: .user(.admin))
}
