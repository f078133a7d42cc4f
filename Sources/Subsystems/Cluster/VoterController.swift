import SubsystemCore
import ClusterModel
import ClusterState
import Logging
import Placement
import Raft
import Replication
import Secrets
import TLS

/// Chooses the voters with `VoterPlan`, the standbys, and the election timeout with `ElectionTimeoutPlan`.
struct VoterController: LeaderController {
    let name = "voters"
    private let cluster: ClusterID
    private let plan: VoterPlan
    private var standbys: StandbyReview
    private var timing: ElectionTimeoutPlan
    /// For each member, the time since which it has answered this leader without interruption.
    private var responsiveSince: [RaftMemberID: ContinuousClock.Instant] = [:]
    /// A member counts as unresponsive after this long, which is four heartbeats of a learner.
    private let responseTimeout: Duration = .seconds(2)

    /// The delay before a failed leadership transfer is retried, because no commands are accepted during a transfer.
    private let transferRetryDelay: Duration = .seconds(10)
    private var lastTransfer: ContinuousClock.Instant?
    private let keys: NodeKeyring

    init(cluster: ClusterID, plan: VoterPlan, keys: NodeKeyring, raft: RaftConfiguration = RaftConfiguration()) {
        timing = ElectionTimeoutPlan(defaultTimeout: raft.electionTimeout)
        standbys = StandbyReview(plan: plan)
        self.cluster = cluster
        self.plan = plan
        self.keys = keys
    }

    mutating func steps(_ view: LeaderView) throws -> [LeaderStep] {
        let status = view.group
        let state = view.state
        let moment = view.monotonicNow
        guard !status.membership.isJoint, status.applied >= status.committed else { return [] }
        let peers = Dictionary(uniqueKeysWithValues: status.peers.map { ($0.id, $0) })
        var members: [VoterMember] = []
        for member in status.membership.members {
            let record = state.node(withMember: member.rawValue)
            let peer = peers[member]
            members.append(
                VoterMember(
                    node: record?.node ?? NodeID(rawValue: "member-\(member)"),
                    member: member.rawValue,
                    site: record?.site ?? SiteID(rawValue: "unknown"),
                    role: record?.role ?? .worker,
                    isVoter: status.membership.isVoter(member),
                    health: health(
                        of: member,
                        peer,
                        hasLeft: record == nil && state.nodes.contains { $0.member == member.rawValue },
                        record: record,
                        in: view
                    ),
                    // A member counts as caught up within 1,000 entries of the leader's log.
                    isCaughtUp: member == status.member
                        || peer.map { $0.match > 0 && $0.match + 1000 >= status.lastIndex } ?? false,
                    isResponding: peer.map { $0.silentSince.duration(to: moment) < responseTimeout } ?? false,
                    mayVote: record.map { $0.mayHoldLog && state.access.mayVote($0.node) }
                        ?? state.access.voters.isEmpty
                )
            )
            members[members.count - 1].mayHoldLog = record?.mayHoldLog ?? true
        }
        let replicas = members
        // A voter must be able to decrypt secrets, which cannot be encrypted for a node until it has registered its
        // key. Until then, treat the node as not caught up, so that it is not promoted.
        let membersWithKey = state.membersWithEncryptionKey
        for index in members.indices where state.encryptsSecrets && !membersWithKey.contains(members[index].member) {
            members[index].isCaughtUp = false
        }
        responsiveSince = responsiveSince.filter { number, _ in status.membership.contains(number) }
        var advice = plan.next(members, leader: status.member.rawValue)
        // A leader does not demote itself. If it may not vote, it transfers leadership, and the next leader demotes it.
        if !state.access.mayVote(view.node),
            let successor = plan.successor(among: members, leader: status.member.rawValue)
        {
            if successor.isVoter { return transferLeadership(to: successor, at: moment) }
            advice.step = .promote([successor.member])
            advice.reason = "Node \(successor.node) becomes a voter: node \(view.node), which leads, may not vote."
        }
        if let step = standbys.step(for: replicas, isVoterChangeDue: advice.step != nil, in: view) { return [step] }
        let distantVoters = ElectionTimeoutPlan.remoteVoters(members, from: status.member.rawValue, after: advice.step)
        let roundTrips = distantVoters.map { peers[RaftMemberID(rawValue: $0)]?.roundTrip }
        if let command = timing.command(state, roundTrips: roundTrips, at: moment, now: view.now) {
            return [.propose(command, notice: "voters.timing.changed")]
        }
        guard let step = advice.step else { return [] }
        if case .promote(let chosen) = step {
            let shares = try keys.commands(beforePromoting: chosen, in: state)
            guard shares.isEmpty else { return shares.map { .propose($0) } }
        }
        let change: MembershipChange =
            switch step {
            // Changing several voters at once uses joint consensus, which the leader completes automatically.
            case .promote(let members): MembershipChange(members.map { .voter(RaftMemberID(rawValue: $0)) })
            case .demote(let members): MembershipChange(members.map { .learner(RaftMemberID(rawValue: $0)) })
            case .remove(let member): MembershipChange([.remove(RaftMemberID(rawValue: member))])
            }
        return [.changeMembers(change, reason: advice.reason)]
    }

    private mutating func transferLeadership(
        to successor: VoterMember,
        at moment: ContinuousClock.Instant
    ) -> [LeaderStep] {
        if let lastTransfer, lastTransfer.duration(to: moment) < transferRetryDelay { return [] }
        lastTransfer = moment
        return [.handOver(to: RaftMemberID(rawValue: successor.member))]
    }

    private func identity(of record: NodeRecord) -> PeerIdentity {
        .node(cluster: cluster, site: record.site, node: record.node, role: record.role)
    }

    /// A member's health: how long it has been responsive or silent, or whether it has left or was revoked.
    private mutating func health(
        of member: RaftMemberID,
        _ peer: PeerStatus?,
        hasLeft: Bool,
        record: NodeRecord?,
        in view: LeaderView
    ) -> VoterMember.Health {
        let moment = view.monotonicNow
        // The leader itself counts as stable, as if it had been responsive for a day.
        if member == view.group.member { return .live(.seconds(86_400)) }
        if hasLeft { return .left }
        if view.membersBeingRevoked.contains(member) { return .revoked }
        guard let peer else { return .silent(.zero) }
        let silence = peer.silentSince.duration(to: moment)
        guard silence < responseTimeout else {
            responsiveSince[member] = nil
            // The node has rejoined with an empty state and a new member ID, so this old member will never answer
            // again.
            if record == nil { return .left }
            // A revocation ends old connections within seconds. So a member that was heard more than five seconds after
            // the revocation has a new certificate, and counts as merely silent.
            let revoked = record.flatMap { view.state.revocation(of: .identity(identity(of: $0).uri))?.time }
            let isRevoked = revoked.map { silence + .seconds(5) >= view.now - $0 } ?? false
            return isRevoked ? .revoked : .silent(silence)
        }
        let since = responsiveSince[member] ?? moment
        responsiveSince[member] = since
        return .live(since.duration(to: moment))
    }
}
