import JobModel
import ClusterState
import Raft

/// Measures the messages that an idle cluster sends with the default timeouts, excluding gossip.
///
/// The cluster has one site, five voters and no jobs. All invariants are checked as in ``ClusterSimulation``.
package struct IdleTrafficStudy: Sendable, Encodable {
    /// The number of agents.
    package let agents: Int
    /// Raft and lease messages per second, averaged over all agents.
    package private(set) var mean = 0.0
    /// The highest rate of a learner, or 0 if there is none.
    package private(set) var learner = 0.0
    /// The highest rate of a voter other than the leader.
    package private(set) var voter = 0.0
    /// The leader's rate.
    package private(set) var leader = 0.0
    /// Violated invariants, and disturbances of the idle state.
    package private(set) var violations: [String] = []

    /// Lets a cluster of 5 to 1024 agents become quiescent, and then watches it for at least a second.
    ///
    /// `bugs` are injected by tests, and `origin` does not affect the result.
    package init(agents: Int, seconds: Int, seed: UInt64, bugs: ClusterBugs = [], origin: ContinuousClock.Instant) {
        self.agents = agents
        var options = ClusterSimulation.Options()
        options.bugs = bugs
        let profile = ClusterProfile(quiet: agents, voters: 5)
        let world = ClusterSimulation(seed, options, profile, .defaults, SeededGenerator(seed: seed), origin: origin)
        // Register the nodes in the initial state, because replicating each registration would take quadratic time.
        for agent in world.agents { _ = world.values.initialState.apply(.node(.registerNode(agent.registration))) }
        for agent in world.agents { agent.start() }
        // Allow time for an election, and for two idle periods.
        _ = world.advance(to: (.seconds(5) + SimulatedIdleBackoff.delay + SimulatedIdleBackoff.period * 2).nanoseconds)
        if let leaderAgent = world.agents.first(where: { $0.raft?.isLeader == true }) {
            watch(world, under: leaderAgent, for: seconds)
        } else {
            world.checkers.report("rest: there is no leader")
        }
        violations = world.checkers.violations
    }

    private mutating func watch(_ world: ClusterSimulation, under leaderAgent: SimulatedAgent, for seconds: Int) {
        let before = world.sentMessageCounts
        let end = world.now + Duration.seconds(seconds).nanoseconds
        while world.now < end, world.checkers.violations.isEmpty {
            _ = world.advance(to: world.now + world.periodicInterval)
            if let violation = Self.violation(in: world, under: leaderAgent) {
                world.checkers.report("rest: \(violation)")
            }
        }
        for agent in world.agents {
            let rate = Double(world.sentMessageCounts[agent.number] - before[agent.number]) / Double(seconds)
            mean += rate / Double(agents)
            if agent === leaderAgent {
                leader = rate
            } else if leaderAgent.raft?.membership.isVoter(agent.member) == true {
                voter = max(voter, rate)
            } else {
                learner = max(learner, rate)
            }
        }
    }

    /// Describes how the idle cluster has lost its quiescence, its leader or a lease; nil if it is healthy.
    private static func violation(in world: ClusterSimulation, under leaderAgent: SimulatedAgent) -> String? {
        guard leaderAgent.raft?.isQuiescent == true, let liveness = leaderAgent.liveness else {
            return "the leader is not quiescent"
        }
        if let node = leaderAgent.suspects(by: liveness).min() { return "the leader suspects \(node)" }
        return world.agents.first { !$0.mayRun || $0.raft?.leader != leaderAgent.member }
            .map { "\($0.node) has lost its leader or its lease" }
    }
}
