import ClusterModel
import ClusterState
import Placement
import Raft
import Replication
import SubsystemCore

/// Adds and removes learners with `ReplicaPlan`, as a part of ``VoterController``.
struct StandbyReview: Sendable {
    /// A review reads all nodes, so the interval between two grows by this much for each node.
    private static let intervalPerNode = Duration.milliseconds(1)
    /// How long a node that failed as a learner is not chosen again.
    ///
    /// It may still renew its lease, for example if its disk is full or the leader cannot connect to it.
    private static let failurePenalty = Duration.seconds(3600)

    private let plan: VoterPlan
    private var lastReview: ContinuousClock.Instant?
    /// The membership, and the commit index at which it was first seen.
    private var baseline: (membership: Raft.Membership, index: LogIndex)?
    /// When each learner was last seen to have failed.
    private var failures: [UInt64: ContinuousClock.Instant] = [:]

    init(plan: VoterPlan) { self.plan = plan }

    /// The next change of the learners; `isVoterChangeDue` allows only additions, which go first.
    mutating func step(for members: [VoterMember], isVoterChangeDue: Bool, in view: LeaderView) -> LeaderStep? {
        let moment = view.monotonicNow
        if baseline?.membership != view.group.membership {
            baseline = (view.group.membership, view.group.committed)
            lastReview = nil
        }
        let interval = Self.intervalPerNode * view.state.nodeCount
        if let lastReview, !isVoterChangeDue, lastReview.duration(to: moment) < interval { return nil }
        lastReview = moment
        failures = failures.filter { $0.value.duration(to: moment) < Self.failurePenalty }
        var nodes = members
        for (position, member) in members.enumerated() {
            // A new learner has no gaps before its snapshot arrives, so an older confirmation proves nothing.
            nodes[position].hasHistory = view.liveness.historyIndex(of: member.node) >= baseline?.index ?? .max
            if case .silent(let time) = member.health, time >= plan.replaceAfter { failures[member.member] = moment }
        }
        // A nearly full group could refuse further learners, and has enough to choose from.
        if members.count < Raft.Membership.memberLimit / 2 { nodes += candidates(in: view) }
        switch ReplicaPlan(plan).next(nodes, leader: view.group.member.rawValue) {
        case .add(let chosen)?:
            return .changeMembers(
                MembershipChange(chosen.map { .learner(RaftMemberID(rawValue: $0)) }),
                reason: "New standbys: \(Self.names(of: chosen, among: nodes))."
            )
        case .remove(let chosen)? where !isVoterChangeDue:
            return .changeMembers(
                MembershipChange(chosen.map { .remove(RaftMemberID(rawValue: $0)) }),
                reason: "No longer needed as standbys: \(Self.names(of: chosen, among: nodes))."
            )
        default: return nil
        }
    }

    /// The responsive nodes outside the Raft group that may enter it.
    private func candidates(in view: LeaderView) -> [VoterMember] {
        view.state.nodes.compactMap { record -> VoterMember? in
            let member = RaftMemberID(rawValue: record.member)
            guard record.state == .active, record.mayHoldLog, !view.group.membership.contains(member),
                view.liveness.hasRequestedLease(record.node), !view.unresponsiveNodes.contains(record.node),
                failures[record.member] == nil, !view.membersBeingRevoked.contains(member),
                !record.labels.contains(UnschedulableReason.fullDiskLabel)
            else { return nil }
            return VoterMember(candidate: record, mayVote: view.state.access.mayVote(record.node))
        }
    }

    private static func names(of chosen: [UInt64], among nodes: [VoterMember]) -> String {
        nodes.filter { chosen.contains($0.member) }.map(\.node.rawValue).joined(separator: ", ")
    }
}
