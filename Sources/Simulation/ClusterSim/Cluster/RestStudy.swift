import JobModel
import ClusterState
import Raft

/// What the agents of a cluster with the shipped times send while it has nothing to do, beside their gossip.
///
/// One site, five voters, no jobs. All promises are checked as in ``ClusterSimulation``.
package struct RestStudy: Sendable, Encodable {
    /// Members of the cluster.
    package let agents: Int
    /// Messages a second of Raft and for the right to run: the mean of all agents.
    package private(set) var mean = 0.0
    /// The most of an agent without a vote; 0 when all have one.
    package private(set) var learner = 0.0
    /// The most of a voter that does not lead.
    package private(set) var voter = 0.0
    /// The leader's.
    package private(set) var leader = 0.0
    /// Broken promises, and what disturbed the rest.
    package private(set) var violations: [String] = []

    /// Lets a cluster come to rest, and watches it.
    ///
    /// - Parameters:
    ///   - agents: members of the cluster, 5...1024.
    ///   - seconds: how long it is watched, at least 1.
    ///   - seed: everything follows from it.
    ///   - bugs: mistakes that tests plant.
    ///   - origin: what stands for the start of the clocks; it changes nothing.
    package init(agents: Int, seconds: Int, seed: UInt64, bugs: ClusterBugs = [], origin: ContinuousClock.Instant) {
        self.agents = agents
        var options = ClusterSimulation.Options()
        options.bugs = bugs
        let profile = ClusterProfile(quiet: agents, voters: 5)
        let world = ClusterSimulation(seed, options, profile, .shipped, SeededGenerator(seed: seed), origin: origin)
        // Through the log, a thousand agents would each apply a thousand registrations.
        for agent in world.agents { _ = world.values.founding.apply(.node(.registerNode(agent.registration))) }
        for agent in world.agents { agent.start() }
        // Time for a leader, and for two pauses after the calm has begun.
        _ = world.advance(to: (.seconds(5) + SimulatedCalm.delay + SimulatedCalm.period * 2).nanoseconds)
        if let leading = world.agents.first(where: { $0.raft?.isLeader == true }) {
            watch(world, under: leading, for: seconds)
        } else {
            world.checkers.report("rest: nobody leads")
        }
        violations = world.checkers.violations
    }

    private mutating func watch(_ world: ClusterSimulation, under leading: SimulatedAgent, for seconds: Int) {
        let before = world.sent
        let end = world.now + Duration.seconds(seconds).nanoseconds
        while world.now < end, world.checkers.violations.isEmpty {
            _ = world.advance(to: world.now + world.beatInterval)
            if let trouble = Self.trouble(in: world, under: leading) { world.checkers.report("rest: \(trouble)") }
        }
        for agent in world.agents {
            let rate = Double(world.sent[agent.number] - before[agent.number]) / Double(seconds)
            mean += rate / Double(agents)
            if agent === leading {
                leader = rate
            } else if leading.raft?.membership.isVoter(agent.member) == true {
                voter = max(voter, rate)
            } else {
                learner = max(learner, rate)
            }
        }
    }

    /// What saying so little has cost; nil when nothing.
    private static func trouble(in world: ClusterSimulation, under leading: SimulatedAgent) -> String? {
        guard leading.raft?.isQuiescent == true, let liveness = leading.liveness else { return "the leader is awake" }
        if let node = leading.suspects(by: liveness).min() { return "the leader doubts \(node)" }
        return world.agents.first { !$0.mayRun || $0.raft?.leader != leading.member }
            .map { "\($0.node) has lost its leader or its right to run" }
    }
}
