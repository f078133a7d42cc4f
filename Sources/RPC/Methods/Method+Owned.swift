package import ControlMessages
import TLS

extension Method<WireAccessOwnerRequest, WireAccessReply> {
    /// Allows a user to bring nodes of their own, or withdraws that.
    package static let accessOwner = Self(.accessOwner, place: .leader, right: .user(.admin), since: 10)
}

extension WireMethod {
    /// Whether an owned node may call it, which is refused for every method that is not named here.
    ///
    /// The handler of each must give and take only what concerns the jobs of that node's owner.
    package var isOpenToOwnedNodes: Bool {
        switch self {
        case .viewFollow, .viewPropose, .viewArchive, .tunnel, .peerPing, .renew, .forward: true
        // Only without commands, for the lease.
        case .propose: true
        case .jobEnvironment, .jobSecrets, .checkpointKey, .fileFind, .fileFetch, .imageOffer: true
        case .copyFetch, .migrationFetch, .migrationPages, .migrationFrames: true
        default: false
        }
    }
}
