import JobModel
import ClusterState
import Raft

/// A model of `IdleBackoff` with its default times, which lets an idle agent renew its lease less often.
struct SimulatedIdleBackoff {
    /// The time without activity after which the agent backs off.
    static let delay = Duration.seconds(10)
    /// The interval between lease requests while idle.
    static let period = Duration.seconds(5)

    private var leader: RaftMemberID?
    private var lastActivity: ContinuousClock.Instant?
    /// The node requests no lease before this time, unless there is activity.
    var nextRenewal: ContinuousClock.Instant?

    func isIdle(at now: ContinuousClock.Instant) -> Bool { lastActivity.map { $0 + Self.delay <= now } ?? false }

    func isBackingOff(at now: ContinuousClock.Instant) -> Bool {
        isIdle(at: now) && nextRenewal.map { now < $0 } ?? false
    }

    mutating func noteActivity(at now: ContinuousClock.Instant) { lastActivity = now }

    mutating func setLeader(_ member: RaftMemberID?, at now: @autoclosure () -> ContinuousClock.Instant) {
        if member != leader {
            leader = member
            lastActivity = now()
        }
    }
}

/// Requesting and granting leases, without which a node may not run containers.
extension SimulatedAgent {
    /// Whether this node may start a container now.
    var mayRun: Bool { bugs.contains(.ignoresFence) || lease.mayRun(at: now) }

    /// Requests a lease, even if this agent is the leader.
    func requestLease() {
        guard let leader = knownLeader.map({ world.agents[Int($0.rawValue) - 1] }), !idleBackoff.isBackingOff(at: now)
        else {
            return
        }
        let areFencesWithinLease = containers.compactMap(\.fenceDeadline).allSatisfy { lease.allows($0, at: now) }
        let revision = areFencesWithinLease || bugs.contains(.keepsLongLease) ? visible.state.sites.revision : 0
        var renewal = Renewal(sent: now, pause: .zero)
        if world.allowsQuiescence, idleBackoff.isIdle(at: now),
            visible.state.mayRenewLessOften(node, under: leader.node)
        {
            renewal.pause = world.fencing.extraRenewalDelay(renewingEvery: SimulatedIdleBackoff.period)
            world.statistics.pauses += 1
        }
        if leader === self {
            grantLease(renewal, to: number, revision: revision)
        } else {
            world.send(.leaseRequest(renewal, revision: revision), from: number, to: leader.number)
            world.noteLeaseRequested(number)
        }
    }

    func grantLease(_ renewal: Renewal, to other: Int, revision: UInt64) {
        guard raft?.isLeader == true, liveness?.term == raft?.term else { return }
        let requester = world.agents[other]
        let pause = bugs.contains(.countsPauseAsSilence) ? .zero : renewal.pause
        raft?.recordRequest(from: requester.member, pause: pause, now: now)
        recordResponsiveNode(requester.node)
        liveness?.recordContact(from: requester.node, confirmedRevision: revision, pause: pause, at: now)
        requestRead(for: .node(other, renewal))
    }

    func handleLeaseGrant(_ renewal: Renewal, index: LogIndex, by leader: Int) {
        lease.recordGrant(
            index: bugs.contains(.ignoresIndexOfGrant) ? 0 : index,
            toRequestSentAt: bugs.contains(.countsLeaseFromAnswer) ? now : renewal.sent,
            at: now
        )
        renewFences()
        catchUpView(through: index, grantedBy: leader)
        guard world.allowsQuiescence else { return }
        raft?.recordReply(from: world.agents[leader].member, pause: renewal.pause, now: now)
        // End the pause halfway between two regular renewal times, so that clock drift cannot skip a renewal.
        idleBackoff.nextRenewal = renewal.sent + renewal.pause + world.fencing.period / 2
    }

    func lostConnection(to other: Int) {
        let member = world.agents[other].member
        if raft?.leader == member { idleBackoff.noteActivity(at: now) }
        raft?.lostConnection(to: member, now: now)
    }
}
