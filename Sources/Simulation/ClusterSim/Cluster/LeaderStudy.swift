import JobModel
import ClusterState
import Placement
import Raft

/// Measures failover times and spurious elections with the default timeouts.
///
/// Each run is one cluster in virtual time, whose clients write ten times a second. All invariants are checked as in
/// ``ClusterSimulation``.
package struct LeaderStudy: Sendable, Encodable {
    /// The fault to inject, and the quantity to measure.
    package enum Measure: String, Sendable, CaseIterable, Encodable {
        /// The leader's process is killed; measures the seconds until a write commits again.
        case kill
        /// The leader's site, one of three with 20 ms one-way latency, is lost; measures the same as `kill`.
        case siteLoss
        /// Like `siteLoss` with 150 ms of latency, at which the default election timeout is too short for a stable
        /// leader.
        case farSiteLoss
        /// The leader's disk stalls for 5 s; measures the seconds until another node leads.
        case diskStall
        /// The leader transfers leadership; measures the seconds until its successor commits an entry.
        case handOver
        /// The leader is killed; measures the seconds from the next election until every node's lease is renewed.
        case rebuild
        /// Measures elections per hour while 5 % of messages are lost and 5 % of syncs take 200 ms.
        case spurious
        /// Like `spurious` on reliable streams, where loss becomes delay.
        case spuriousOnStreams
    }

    package let measure: Measure
    /// The number of agents.
    package let agents: Int
    /// The number of voters.
    package let voters: Int
    /// One measurement per run, in the order of the seeds.
    package private(set) var values: [Double] = []
    /// The number of runs that did not recover within a minute.
    package private(set) var unfinished = 0
    /// The violated invariants, each with its seed.
    package private(set) var violations: [String] = []

    /// Takes one measurement per seed, with 3 to 1024 agents and 3 to 5 voters.
    ///
    /// `minutes` is the length of a run that counts spurious elections. `origin` does not affect the result.
    package init(
        _ measure: Measure,
        seeds: ClosedRange<UInt64>,
        agents: Int,
        voters: Int,
        minutes: Int = 60,
        origin: ContinuousClock.Instant
    ) {
        self.measure = measure
        self.agents = agents
        self.voters = voters
        for seed in seeds { run(seed, minutes, origin) }
    }

    private mutating func run(_ seed: UInt64, _ minutes: Int, _ origin: ContinuousClock.Instant) {
        let hasSites = measure == .siteLoss || measure == .farSiteLoss
        // With several sites, start with one voter and let the leader choose the others and the election timeout.
        var profile = ClusterProfile(quiet: agents, voters: hasSites ? 1 : voters)
        var times = ClusterSimulation.TimingSettings.defaults
        if hasSites {
            profile.siteCount = 3
            profile.interSiteDelay = measure == .siteLoss ? 20_000_000 : 150_000_000
            times.voterPlan.stabilizationTime = .seconds(3)
        }
        if measure == .spurious || measure == .spuriousOnStreams {
            profile.lossPermille = 50
            profile.stallPermille = 50
            profile.stallTime = 200_000_000...200_000_000
            profile.hasStreams = measure == .spuriousOnStreams
        }
        var options = ClusterSimulation.Options()
        options.faultTime = .seconds(86_400)
        let world = ClusterSimulation(seed, options, profile, times, SeededGenerator(seed: seed), origin: origin)
        let value = world.measure(measure, minutes: minutes)
        if let value { values.append(value) } else { unfinished += 1 }
        violations += world.checkers.violations.map { "seed \(seed): \($0)" }
    }
}

extension ClusterSimulation {
    private var second: Int64 { 1_000_000_000 }

    fileprivate func measure(_ measure: LeaderStudy.Measure, minutes: Int) -> Double? {
        for agent in agents { agent.start() }
        // Wait for an election and all registrations, plus a random offset to avoid aligning with any timer.
        let warmUpEnd = (profile.siteCount > 1 ? 10 : 5) * second + Int64(randomInt(0..<1000)) * 1_000_000
        _ = write(until: warmUpEnd) { false }
        guard let leader = agents.first(where: { $0.raft?.isLeader == true }), let term = leader.raft?.term else {
            return nil
        }
        let start = now
        let limit = now + 60 * second
        switch measure {
        case .kill:
            leader.crash(losesPower: false)
            return time(since: start, write(until: limit) { self.hasCommitted(after: term) })
        case .siteLoss, .farSiteLoss:
            for agent in agents where agent.site == leader.site { agent.crash(losesPower: true) }
            return time(since: start, write(until: limit) { self.hasCommitted(after: term) })
        case .diskStall:
            leader.diskStalledUntil = now + 5 * second
            let elapsed = time(since: start, write(until: limit) { self.leads(after: term) })
            // Keep checking until the old leader's disk has recovered.
            _ = write(until: start + 8 * second) { false }
            return elapsed
        case .handOver:
            try? leader.raft?.transferLeadership(now: leader.now)
            leader.drainReadies()
            return time(
                since: start,
                advance(to: limit) { self.checkers.committed.last.map { $0.term > term } ?? false }
            )
        case .rebuild:
            leader.crash(losesPower: false)
            guard write(until: limit, { self.leads(after: term) }) else { return nil }
            let elected = now
            return time(
                since: elected,
                write(until: limit) { self.allLeasesRenewed(except: leader, since: elected) }
            )
        case .spurious, .spuriousOnStreams:
            let termsBefore = statistics.terms
            _ = write(until: start + Int64(minutes) * 60 * second) { false }
            let terms = agents.compactMap { $0.raft?.term.rawValue }.max() ?? 0
            return Double(max(statistics.terms - termsBefore, Int(terms - term.rawValue)))
        }
    }

    private func time(since start: Int64, _ hasEnded: Bool) -> Double? {
        hasEnded ? Double(now - start) / 1e9 : nil
    }

    /// Advances virtual time, proposing a write every 100 ms at each agent that leads.
    private func write(until end: Int64, _ condition: () -> Bool) -> Bool {
        while now < end {
            for agent in agents where agent.raft?.isLeader == true {
                agent.propose(values.proposal(of: .job(.note([])), padding: 100), for: .nobody)
                agent.drainReadies()
            }
            // A client whose write failed tries again soon.
            let pause = agents.contains { $0.raft?.isLeader == true } ? 100_000_000 : 5_000_000 as Int64
            if advance(to: min(end, now + pause), until: condition) { return true }
            if !checkers.violations.isEmpty { return false }
        }
        return false
    }

    private func leads(after term: Term) -> Bool {
        agents.contains { agent in agent.raft.map { $0.isLeader && $0.term > term } ?? false }
    }

    /// Whether a client's write is committed under a later leader.
    private func hasCommitted(after term: Term) -> Bool {
        guard let last = checkers.committed.last, last.term > term, case .proposal = last.payload else { return false }
        return true
    }

    /// Whether every node has been granted a lease since `moment`, and has applied the grant's log index.
    private func allLeasesRenewed(except crashedAgent: SimulatedAgent, since moment: Int64) -> Bool {
        agents.allSatisfy { agent in
            guard agent.number != crashedAgent.number else { return true }
            return agent.lease.deadline.map { $0 >= agent.clock.monotonicTime(at: moment) + fencing.partitionTimeout }
                ?? false
        }
    }
}
