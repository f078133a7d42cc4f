import ClusterState
import JobModel

/// A request for the commit at the head of a git branch.
struct BranchRequest: Sendable, Codable {
    /// The text of a `GitSource`, which the listing node checks again.
    var branch: String
    /// The build's account, if the build is isolated.
    var isolatedAccount: AccountID?
    /// The build's owner; nil from a leader of an earlier release.
    var owner: UserID?

    var isolatedOwner: PeerGroup? { isolatedAccount.map { PeerGroup(account: $0, user: owner) } }
}
