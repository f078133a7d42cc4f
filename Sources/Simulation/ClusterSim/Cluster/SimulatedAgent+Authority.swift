import JobModel
import ClusterState
import Raft

/// A model of `IdleBackoff` with its default times, which lets an idle agent renew its lease less often.
struct SimulatedCalm {
    /// The time without activity after which the agent backs off.
    static let delay = Duration.seconds(10)
    /// The interval between lease requests while idle.
    static let period = Duration.seconds(5)

    private var leader: RaftMemberID?
    private var stirred: ContinuousClock.Instant?
    /// The node requests no lease before this time, unless there is activity.
    var napEnd: ContinuousClock.Instant?

    func isCalm(at now: ContinuousClock.Instant) -> Bool { stirred.map { $0 + Self.delay <= now } ?? false }

    func isNapping(at now: ContinuousClock.Instant) -> Bool { isCalm(at: now) && napEnd.map { now < $0 } ?? false }

    mutating func stir(at now: ContinuousClock.Instant) { stirred = now }

    mutating func leaderIs(_ member: RaftMemberID?, at now: @autoclosure () -> ContinuousClock.Instant) {
        if member != leader {
            leader = member
            stirred = now()
        }
    }
}

/// Requesting and granting leases, without which a node may not run containers.
extension SimulatedAgent {
    /// Whether this node may start a container now.
    var mayRun: Bool { bugs.contains(.ignoresFence) || authority.mayRun(at: now) }

    /// Requests a lease, even if this agent is the leader.
    func askForAuthority() {
        guard let leader = raft?.leader.map({ world.agents[Int($0.rawValue) - 1] }), !calm.isNapping(at: now) else {
            return
        }
        let isKept = containers.compactMap(\.fence).allSatisfy { authority.allows($0, at: now) }
        let revision = isKept || bugs.contains(.keepsLongPromise) ? machine.state.sites.revision : 0
        var renewal = Renewal(sent: now, pause: .zero)
        if world.rests, calm.isCalm(at: now), machine.state.mayPause(node, under: leader.node) {
            renewal.pause = world.fencing.pause(askingEvery: SimulatedCalm.period)
            world.statistics.pauses += 1
        }
        if leader === self {
            grant(renewal, to: number, revision: revision)
        } else {
            world.send(.ping(renewal, revision: revision), from: number, to: leader.number)
            world.noteAsked(number)
        }
    }

    func grant(_ renewal: Renewal, to other: Int, revision: UInt64) {
        guard raft?.isLeader == true, liveness?.term == raft?.term else { return }
        let asker = world.agents[other]
        let pause = bugs.contains(.takesPauseForSilence) ? .zero : renewal.pause
        raft?.wasAsked(by: asker.member, pause: pause, now: now)
        noteAnswering(asker.node)
        liveness?.heard(from: asker.node, keeping: revision, pause: pause, at: now)
        requestRead(for: .node(other, renewal))
    }

    func granted(_ renewal: Renewal, index: LogIndex, by leader: Int) {
        authority.granted(
            index: bugs.contains(.ignoresIndexOfGrant) ? 0 : index,
            toRequestSentAt: bugs.contains(.countsAuthorityFromAnswer) ? now : renewal.sent,
            at: now
        )
        renewFences()
        guard world.rests else { return }
        raft?.wasAnswered(by: world.agents[leader].member, pause: renewal.pause, now: now)
        // End the pause between two regular renewal times, so that clock drift skips none.
        calm.napEnd = renewal.sent + renewal.pause + world.fencing.period / 2
    }

    func lostConnection(to other: Int) {
        let member = world.agents[other].member
        if raft?.leader == member { calm.stir(at: now) }
        raft?.lostConnection(to: member, now: now)
    }
}
