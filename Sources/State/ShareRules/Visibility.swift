package import JobModel

/// The caller whose view of the cluster is filtered.
package struct Viewer: Sendable, Equatable {
    /// The calling user; nil for an agent, and for a caller without a certificate.
    package var user: UserID?
    /// Whether the caller sees everything even if `privacy` is enforced, as administrators, auditors and agents do.
    package var seesAll: Bool
    /// The calling worker, which sees the jobs that it runs.
    package var node: NodeID?

    package init(user: UserID?, seesAll: Bool) {
        self.user = user
        self.seesAll = seesAll
    }

    /// An agent that acts for itself.
    package static let agent = Viewer(user: nil, seesAll: true)
    /// Somebody who has not authenticated.
    package static let anonymous = Viewer(user: nil, seesAll: false)

    /// An agent that is not a full replica, and acts for itself.
    ///
    /// It counts as a user who owns nothing.
    package static func worker(_ node: NodeID) -> Viewer {
        var viewer = Viewer(user: UserID(rawValue: "node:\(node)"), seesAll: false)
        viewer.node = node
        return viewer
    }
}

/// The filter that decides which users' jobs a caller may see.
package struct Visibility: Sendable, Equatable {
    /// The viewer, if that is a user.
    package let user: UserID?
    /// The viewer, if that is a worker.
    package let node: NodeID?
    /// Whether the security setting `privacy` is enforced, so that names are unique only per user.
    package let isPrivate: Bool
    /// Whether other users' jobs are hidden from the viewer.
    package let isRestricted: Bool
    /// The accounts that share their work with the viewer, or that the viewer teaches; empty unless ``isRestricted``.
    package let sharedAccounts: Set<AccountID>

    /// Creates the filter for a viewer in a cluster with these accounts.
    package init(of viewer: Viewer, shares: ShareTable, isPrivate: Bool) {
        let isRestricted = isPrivate && !viewer.seesAll
        user = viewer.user
        node = viewer.node
        self.isPrivate = isPrivate
        self.isRestricted = isRestricted
        let shared = (isRestricted ? shares.accounts : []).filter {
            $0.isTaught(by: viewer.user) || $0.sharesWork == true && viewer.user.map($0.hasMember) == true
        }
        sharedAccounts = Set(shared.map(\.name))
    }

    /// Whether the viewer may see this owner's jobs in this account; nil means the owner's personal account.
    package func includes(owner: UserID, account: AccountID? = nil) -> Bool {
        !isRestricted || owner == user || sharedAccounts.contains(account ?? AccountID(rawValue: owner.rawValue))
    }
}
