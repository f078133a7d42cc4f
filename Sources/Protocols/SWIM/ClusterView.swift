import ClusterModel

/// A node as one agent sees it, combined from all gossip pools.
package struct ObservedMember: Sendable, Hashable {
    /// The member as its own pool sees it.
    package var member: Member
    /// The pool that this information comes from.
    package var pool: PoolName
    /// Whether this agent is in that pool.
    package var isDirect: Bool
    /// Whether the node's site is reachable.
    ///
    /// It is false if no member of the node's pool is live in the common pool that connects the sites. The data is then
    /// stale.
    package var isReachable: Bool

    /// Whether the node may have failed, and so should get no new jobs.
    package var mayHaveFailed: Bool { !isReachable || member.status == .suspect || member.status == .dead }
}

/// The view of one of a node's gossip pools.
package struct PoolSnapshot: Sendable {
    package var pool: PoolName
    package var members: [Member]
    /// The known members of other pools.
    package var otherPoolTables: [PoolName: [Member]]

    /// Captures the membership's current state.
    package init(_ membership: Membership) {
        pool = membership.pool
        members = membership.allMembers()
        otherPoolTables = membership.otherPools.reduce(into: [:]) { $0[$1] = membership.members(of: $1) }
    }

    /// Merges the views of an agent's pools into one entry per node, sorted by key.
    ///
    /// If several pools list a node, the entry is chosen by these rules, in order. Prefer a pool that the node has not
    /// left. Prefer a site's pool to the common pool, because it probes more often and over a shorter distance. Prefer
    /// a pool that this agent belongs to over information relayed from other pools.
    package static func combined(_ snapshots: [PoolSnapshot]) -> [ObservedMember] {
        let home = snapshots.map(\.pool).max() ?? .common
        var best: [MemberKey: ObservedMember] = [:]
        var nodes: [PoolName: Set<NodeID>] = [:]
        var common: Set<NodeID> = []
        func take(_ member: Member, _ pool: PoolName, isDirect: Bool) {
            if member.status != .left { nodes[pool, default: []].insert(member.node) }
            if pool == .common, member.status.isLive { common.insert(member.node) }
            let seen = ObservedMember(member: member, pool: pool, isDirect: isDirect, isReachable: true)
            guard let known = best[member.key] else { return best[member.key] = seen }
            if seen.precedence > known.precedence { best[member.key] = seen }
        }
        let direct = Set(snapshots.map(\.pool))
        for snapshot in snapshots {
            for member in snapshot.members { take(member, snapshot.pool, isDirect: true) }
            for (pool, members) in snapshot.otherPoolTables.sorted(by: { $0.key < $1.key }) where !direct.contains(pool)
            {
                for member in members { take(member, pool, isDirect: false) }
            }
        }
        let cutOff = Set(nodes.filter { $0.key != .common && $0.key != home && $0.value.isDisjoint(with: common) }.keys)
        return best.sorted { $0.key < $1.key }.map { _, seen in
            var seen = seen
            seen.isReachable = !cutOff.contains(seen.pool)
            return seen
        }
    }
}

extension ObservedMember {
    /// The precedence among several entries for one node; the highest wins.
    fileprivate var precedence: Int {
        (member.status == .left ? 0 : 4) + (pool == .common ? 0 : 2) + (isDirect ? 1 : 0)
    }
}
