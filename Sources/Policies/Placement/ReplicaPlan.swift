package import ClusterState
import JobModel

/// Chooses the full replicas: the nodes that should vote, and the standbys.
///
/// It only adds and removes learners. ``VoterPlan`` then promotes and demotes within the Raft group. A node that has
/// the log is preferred to an equally placed one without it, so the choice is stable.
package struct ReplicaPlan: Sendable {
    /// A change of the learners.
    package enum Step: Sendable, Equatable {
        /// Nodes with a view become learners.
        case add([UInt64])
        /// Learners leave the Raft group, and get a view.
        case remove([UInt64])
    }

    /// The most learners that leave in one step, because each then asks for its view.
    private static let removalLimit = 32
    private static let mostVoters = 5

    private let voterPlan: VoterPlan

    package init(_ voterPlan: VoterPlan = VoterPlan()) { self.voterPlan = voterPlan }

    /// Whether a joining node becomes a learner at once; `groupSize` counts the other members of the Raft group.
    package func joinsWithLog(_ record: NodeRecord, groupSize: Int) -> Bool {
        record.mayHoldLog && groupSize < Self.mostVoters + voterPlan.standbys
    }

    /// The next change, or nil if none is due.
    ///
    /// `nodes` are all members of the Raft group, and the responsive nodes outside it.
    package func next(_ nodes: [VoterMember], leader: UInt64) -> Step? {
        let usable = nodes.filter { $0.member == leader || isUsable($0) }
        let voters = voterPlan.voters(among: usable, leader: leader)
        let standbys = standbys(among: usable.filter { !voters.contains($0.member) })
        let wanted = voters.union(standbys)
        let kept = nodes.filter { $0.isVoter || wanted.contains($0.member) }
        let missing = kept.filter { !$0.hasLog }
        guard missing.isEmpty else { return .add(missing.map(\.member).sorted()) }

        // A learner erases its copies when it leaves, so nothing may depend on them.
        let areHealthy = kept.allSatisfy {
            $0.health.isLive && voterPlan.isStable($0, leader) && $0.isCaughtUp && $0.hasHistory
        }
        guard areHealthy else { return nil }
        // A failed standby stays while no other node can replace it.
        let hasAllStandbys = standbys.count == voterPlan.standbys
        let surplus = nodes.filter {
            $0.hasLog && !$0.isVoter && !wanted.contains($0.member) && (hasAllStandbys || !$0.mayHoldLog)
        }
        return surplus.isEmpty ? nil : .remove(Array(surplus.map(\.member).sorted().prefix(Self.removalLimit)))
    }

    /// Whether a node may be a full replica; a brief outage does not cost a member its place.
    private func isUsable(_ node: VoterMember) -> Bool {
        guard node.mayHoldLog else { return false }
        return switch node.health {
        case .live: true
        case .silent(let time): node.hasLog && time < voterPlan.replaceAfter
        case .left, .revoked: false
        }
    }

    /// Chooses standbys at different sites if possible, so that one survives the loss of any site.
    private func standbys(among candidates: [VoterMember]) -> Set<UInt64> {
        var chosen: Set<UInt64> = []
        var sites: [SiteID] = []
        func rank(_ node: VoterMember) -> (Int, Int, Int, Int, UInt64) {
            (
                node.mayVote ? 0 : 1,
                sites.contains(node.site) ? 1 : 0,
                node.hasLog ? 0 : 1,
                node.health.isLive ? 0 : 1,
                node.member
            )
        }
        while chosen.count < voterPlan.standbys {
            let remaining = candidates.filter { !chosen.contains($0.member) }
            guard let best = remaining.min(by: { rank($0) < rank($1) }) else { break }
            chosen.insert(best.member)
            sites.append(best.site)
        }
        return chosen
    }
}

extension VoterMember {
    /// A responsive node outside the Raft group.
    package init(candidate record: NodeRecord, mayVote: Bool) {
        self.init(
            node: record.node,
            member: record.member,
            site: record.site,
            role: record.role,
            isVoter: false,
            health: .live(.zero),
            isCaughtUp: false,
            mayVote: mayVote
        )
        hasLog = false
    }
}
