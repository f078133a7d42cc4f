package import ControlMessages
import TLS

extension Method<WireAccessOwnerRequest, WireAccessReply> {
    /// Grants or revokes a user's permission to add owned nodes, which are machines that the user controls.
    package static let accessOwner = Self(.accessOwner, routing: .leader, permission: .user(.admin))
}

extension WireMethod {
    /// Whether an owned node may call this method.
    ///
    /// Every method not listed here is refused.
    ///
    /// Each listed method's handler must return and accept only data about the jobs of the node's owner.
    package var isOpenToOwnedNodes: Bool {
        switch self {
        case .viewFollow, .viewPropose, .viewArchive, .tunnel, .peerPing, .renew, .forward: true
        // Allowed only for an empty proposal, which changes no state and serves to renew the node's lease.
        case .propose: true
        case .jobEnvironment, .jobSecrets, .checkpointKey, .fileFind, .fileFetch, .imageOffer: true
        case .copyFetch, .migrationFetch, .migrationPages, .migrationFrames: true
        default: false
        }
    }
}
