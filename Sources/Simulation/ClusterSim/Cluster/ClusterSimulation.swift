import JobModel
import ClusterState
import Placement
package import Raft

/// A deterministic simulation of a whole cluster in virtual time, like TigerBeetle's VOPR.
///
/// The first phase injects faults and checks safety. The second repairs everything and checks liveness: every job must
/// end, and all agents must converge. The seed and the options determine the whole run.
package final class ClusterSimulation {
    /// The settings of a run other than its seed.
    package struct Options: Sendable {
        package var profile = ClusterProfile.Name.mixed
        /// The number of agents, or nil to draw it from the seed.
        ///
        /// With the profile `sites`, each agent of a cluster larger than nine has its own site, up to 100 sites.
        package var agents: Int?
        /// The most jobs that clients submit.
        package var jobs = 14
        /// Whether each submission is a workflow with an array, a schedule and dependencies.
        package var hasFlows = false
        /// Whether a service, a function, a gang and jobs that write a dataset run too; not together with flows.
        package var hasWorkloads = false
        /// Whether nodes other than the voters and one standby give up the log for a view.
        package var hasViews = false
        package var bugs: ClusterBugs = []
        /// Called for each Raft node as it starts, so that tests can inject bugs into it.
        package var prepare: (@Sendable (inout RaftNode) -> Void)?
        /// The length of the phase with faults and new requests.
        package var faultTime: Duration = .seconds(12)

        package init() {}
    }

    enum Event {
        case packet(Packet, from: Int, to: Int)
        case tick(Int, generation: Int)
        case synced(Int, generation: Int)
        case periodicPass(Int, generation: Int)
        case container(Int, UInt64, ContainerStep)
        case client(Int)
        case request(Int, attempt: UInt64, agent: Int)
        case response(Int, attempt: UInt64, ClientResponse)
        case timeout(Int, attempt: UInt64)
        case resend(Int)
        case fault
        case restart(Int)
        case powerLoss(Int)
        case cutSite(of: Int)
        /// Heals all partitions, and pauses this agent.
        case healAndPause(stopping: Int)
        case heal
    }

    /// A fault that waits for a trigger, because random timing would rarely hit that moment.
    enum ArmedFault: Equatable {
        case pauseAndMute(Int)
        case crashAtCreation
        case deposeAtLoss(Int)
    }

    /// The clock drift that fencing tolerates, in parts per million.
    static let clockDriftPPM = 20_000

    let seed: UInt64
    let options: Options
    let profile: ClusterProfile
    let raftConfiguration: RaftConfiguration
    let fencing: FencingConfiguration
    let voterPlan: VoterPlan
    let periodicInterval: Int64
    /// A node gets jobs only if the leader has heard from it within this time.
    let silenceLimit: Duration
    let allowsQuiescence: Bool
    var generator: SeededGenerator
    private(set) var agents: [SimulatedAgent] = []
    var clients: [SimulatedClient] = []
    var submitted: [String] = []
    var values = ValueTable()
    var checkers: ClusterCheckers
    var statistics = ClusterStatistics()
    /// Messages that each agent has sent.
    private(set) var sentMessageCounts: [Int]
    private(set) var now: Int64 = 0
    var queue = EventQueue<Event>()
    /// The armed fault, if any.
    var armedFault: ArmedFault?
    /// No new fault is injected before this time, so that the current one can take effect.
    var quietUntil: Int64 = 0
    /// The agent that was revoked.
    var revokedAgent: Int?
    /// When each stream delivers its last queued message, indexed by from * agents + to.
    private var streamEnds: [Int64] = []
    /// The links that are cut, as [from, to].
    var partitionedLinks: Set<[Int]> = []
    let faultsEnd: Int64
    var lastContainer: UInt64 = 0
    var lastAttempt: UInt64 = 0
    var lastValue = 0
    /// The newest term whose leader has reconciled the schedules.
    var flowTerm: Term?
    /// A digest of everything that happened.
    private var trace: UInt64 = 0xcbf2_9ce4_8422_2325
    private var eventCount = 0

    /// Prepares a run; `origin` is an arbitrary instant from which the clocks count, and does not affect the result.
    package convenience init(seed: UInt64, options: Options = Options(), origin: ContinuousClock.Instant) {
        var generator = SeededGenerator(seed: seed)
        let profile = ClusterProfile(using: &generator, name: options.profile, agents: options.agents)
        self.init(seed, options, profile, profile.name == .rest ? .defaults : .quick, generator, origin: origin)
    }

    /// The agents' intervals and timeouts.
    struct TimingSettings {
        var raft: RaftConfiguration
        var fencing: FencingConfiguration
        var voterPlan: VoterPlan
        var periodicInterval: Int64
        var silenceLimit: Duration
        /// Whether idle groups become quiescent and idle nodes back off; both need the default timeouts.
        var allowsQuiescence = false

        /// The product's defaults.
        static let defaults = TimingSettings(
            raft: RaftConfiguration(),
            fencing: FencingConfiguration(),
            voterPlan: VoterPlan(),
            periodicInterval: 250_000_000,
            silenceLimit: .seconds(4),
            allowsQuiescence: true
        )

        /// Short timeouts and small limits, so that much happens in a short run.
        static var quick: TimingSettings {
            var raft = RaftConfiguration()
            raft.heartbeatInterval = .milliseconds(100)
            raft.electionTimeout = .milliseconds(400)
            raft.leaseMargin = .milliseconds(40)
            raft.snapshotChunkBytes = 256
            raft.snapshotWindow = 2
            raft.appendByteLimit = 600
            raft.inflightLimit = 8
            raft.applyByteLimit = 600
            return TimingSettings(
                raft: raft,
                fencing: FencingConfiguration(
                    partitionTimeout: .seconds(2),
                    stopTime: .milliseconds(200),
                    clockDriftPPM: Int64(ClusterSimulation.clockDriftPPM)
                ),
                voterPlan: VoterPlan(stabilizationTime: .seconds(2), replaceAfter: .seconds(4)),
                periodicInterval: 100_000_000,
                silenceLimit: .milliseconds(1000)
            )
        }
    }

    init(
        _ seed: UInt64,
        _ options: Options,
        _ profile: ClusterProfile,
        _ times: TimingSettings,
        _ generator: SeededGenerator,
        origin: ContinuousClock.Instant
    ) {
        self.seed = seed
        self.options = options
        self.profile = profile
        self.generator = generator
        raftConfiguration = times.raft
        fencing = times.fencing
        var plan = times.voterPlan
        plan.standbys = 1
        voterPlan = plan
        periodicInterval = times.periodicInterval
        silenceLimit = times.silenceLimit
        allowsQuiescence = times.allowsQuiescence
        if profile.hasStreams { streamEnds = [Int64](repeating: 0, count: profile.agentCount * profile.agentCount) }
        // The `sites` profile runs longer, because a timeout must be raised before lowering it can do harm.
        faultsEnd = options.faultTime.nanoseconds * (profile.name == .sites ? 2 : profile.timeScale)
        sentMessageCounts = [Int](repeating: 0, count: profile.agentCount)
        let members = (1...profile.agentCount).map { RaftMemberID(rawValue: UInt64($0)) }
        let membership = Membership(
            voters: Array(members.prefix(profile.voterCount)),
            learners: Array(members.dropFirst(profile.voterCount))
        )
        checkers = ClusterCheckers(founding: membership)
        for number in 0..<profile.agentCount {
            let drift = Int.random(in: -profile.driftPPM...profile.driftPPM, using: &self.generator)
            let clock = SimulatedClock(
                origin: origin,
                offset: Int64.random(in: 0...10_000_000_000, using: &self.generator),
                rate: 1 + Double(drift) / 1e6,
                wallError: Int64.random(in: -1_000_000_000...1_000_000_000, using: &self.generator)
            )
            agents.append(SimulatedAgent(number: number, membership: membership, clock: clock, world: self))
        }
        clients = (0..<4).map { _ in SimulatedClient() }
        if options.hasWorkloads { checkers.workloads = WorkloadChecker() }
        checkers.forbidsDuplicateRuns = profile.hasTolerableDrift
    }

    // MARK: Time

    func schedule(_ event: Event, after delay: Int64) { queue.push(event, at: now + delay) }

    func randomInt(_ range: Range<Int>) -> Int { Int.random(in: range, using: &generator) }

    /// Folds a value into the run's FNV-1a digest.
    func addToDigest(_ value: UInt64) { trace = (trace ^ value) &* 0x100_0000_01b3 }

    /// Runs the simulation to its end and returns the report.
    package func run() -> ClusterRunReport {
        for agent in agents { agent.start() }
        for client in clients.indices { schedule(.client(client), after: Int64(300 + 100 * client) * 1_000_000) }
        if !profile.faults.isEmpty { schedule(.fault, after: 500_000_000) }
        queue.push(.heal, at: faultsEnd)
        let limit = faultsEnd + 900_000_000_000
        var hasEnded = false
        while now < limit, checkers.violations.isEmpty, !hasEnded, let (time, event) = queue.pop() {
            now = time
            eventCount += 1
            addToDigest(UInt64(bitPattern: time))
            perform(event)
            if now > faultsEnd, eventCount % 64 == 0 { hasEnded = hasConverged }
            if eventCount > 400_000 * (1 + agents.count / 10) {
                checkers.report("events: limit exceeded at \(now / 1_000_000) ms: \(stateSummary)")
            }
        }
        if checkers.violations.isEmpty, !hasEnded { checkers.report("progress: \(stateSummary)") }
        let replicas = agents.filter { $0.isUp && $0.number != revokedAgent && $0.views.current == nil }
        if let machine = replicas.first?.machine {
            for agent in replicas where hasEnded {
                checkers.compare(agent.machine.state, at: agent.machine.applied, of: agent.number)
            }
            checkers.finish(machine.state, hasEnded: hasEnded)
        }
        return report
    }

    private var report: ClusterRunReport {
        statistics.committed = checkers.committed.count
        statistics.jobs = checkers.acknowledged.count
        statistics.undecidedHistories = checkers.undecidedHistoryCount
        statistics.milliseconds = Int(now / 1_000_000)
        addToDigest(UInt64(eventCount))
        addToDigest(UInt64(checkers.committed.count))
        addToDigest(agents[0].machine.state.lastDecision)
        return ClusterRunReport(
            seed: seed,
            profile: profile.name,
            agents: profile.agentCount,
            voters: profile.voterCount,
            violations: checkers.violations,
            digest: trace,
            events: eventCount,
            statistics: statistics
        )
    }

    private func perform(_ event: Event) {
        switch event {
        case .packet(let packet, let from, let to):
            guard let agent = readyAgent(to, for: event) else { return }
            agent.receive(packet, from: from)
        case .tick(let number, let generation):
            guard agents[number].generation == generation, let agent = readyAgent(number, for: event) else { return }
            agent.tick()
        case .synced(let number, let generation):
            guard agents[number].generation == generation, agents[number].isUp else { return }
            agents[number].handleDiskSync()
        case .periodicPass(let number, let generation):
            guard agents[number].generation == generation, let agent = readyAgent(number, for: event) else { return }
            agent.periodicPass()
        case .container(let number, let container, let step): agents[number].step(step, of: container)
        case .client(let number): clientStep(number)
        case .request(let client, let attempt, let number):
            guard let agent = readyAgent(number, for: event) else { return }
            serve(client: client, attempt: attempt, at: agent)
            agent.drainReadies()
        case .response(let client, let attempt, let response):
            handleResponse(response, client: client, attempt: attempt)
        case .timeout(let client, let attempt): handleTimeout(client: client, attempt: attempt)
        case .resend(let client): resend(client)
        case .fault:
            guard now < faultsEnd else { return }
            injectFault()
            schedule(.fault, after: Int64.random(in: 1...(2 * profile.faultInterval), using: &generator))
        case .restart(let number): agents[number].start()
        case .powerLoss(let number): if now < faultsEnd { losePower(number) }
        case .healAndPause(let number): if now < faultsEnd { healAndPause(stopping: number) }
        case .cutSite(let number): if now < faultsEnd { partitionSite(of: number) }
        case .heal: heal()
        }
    }

    /// The agent, if it can handle an event now; events for a paused agent are postponed.
    private func readyAgent(_ number: Int, for event: Event) -> SimulatedAgent? {
        let agent = agents[number]
        guard agent.isUp else { return nil }
        if let wake = agent.starvation?.nextRunTime(after: now) {
            queue.push(event, at: wake + Int64(randomInt(0..<1000)) * 1000)
            return nil
        }
        guard agent.busyUntil <= now else {
            // When a process resumes, its timers and connections wake it in any order.
            queue.push(event, at: agent.busyUntil + Int64(randomInt(0..<1000)) * 1000)
            return nil
        }
        return agent
    }

    // MARK: The network

    func shouldDropMessage() -> Bool { now < faultsEnd && randomInt(0..<1000) < profile.lossPermille }

    func send(_ packet: Packet, from: Int, to: Int) {
        guard agents.indices.contains(to) else { return }
        statistics.messages += 1
        sentMessageCounts[from] += 1
        if partitionedLinks.contains([from, to]) {
            statistics.partitionDrops += 1
            return
        }
        if profile.hasStreams { return sendOnStream(packet, from: from, to: to) }
        if shouldDropMessage() {
            statistics.lostMessages += 1
            return
        }
        // Requests model TCP connections: they can be lost, but are never duplicated.
        let copies = packet.mayBeDuplicated && randomInt(0..<1000) < profile.duplicatePermille ? 2 : 1
        statistics.duplicatedMessages += copies - 1
        for _ in 0..<copies {
            var delay = Int64.random(in: profile.delay, using: &generator)
            if from % profile.siteCount != to % profile.siteCount { delay += profile.interSiteDelay }
            // Now and then a message is very late.
            if randomInt(0..<1000) < profile.latePermille {
                delay += Int64(randomInt(20..<3000)) * 1_000_000
                statistics.delayedMessages += 1
            }
            schedule(.packet(packet, from: from, to: to), after: delay)
        }
    }

    /// Models TCP: a lost message is retransmitted after about a heartbeat, and then with backoff from 200 ms.
    ///
    /// Later messages wait behind it.
    private func sendOnStream(_ packet: Packet, from: Int, to: Int) {
        var delay = Int64.random(in: profile.delay, using: &generator)
        var pause = 60_000_000 as Int64
        while shouldDropMessage() {
            statistics.lostMessages += 1
            delay += pause
            pause = pause < 200_000_000 ? 200_000_000 : pause * 2
        }
        let link = from * agents.count + to
        streamEnds[link] = max(streamEnds[link], now + delay)
        queue.push(.packet(packet, from: from, to: to), at: streamEnds[link])
    }

    /// Processes events until `end` or until the condition holds, and returns whether it held.
    ///
    /// It returns false at once when an invariant is violated.
    func advance(to end: Int64, until condition: () -> Bool = { false }) -> Bool {
        while checkers.violations.isEmpty {
            if condition() { return true }
            guard let next = queue.firstTime, next <= end, let (time, event) = queue.pop() else {
                now = end
                return false
            }
            now = time
            perform(event)
        }
        return false
    }

    func randomSyncTime() -> Int64 {
        if now < faultsEnd, randomInt(0..<1000) < profile.stallPermille {
            statistics.stalls += 1
            return Int64.random(in: profile.stallTime, using: &generator)
        }
        return Int64.random(in: profile.diskLatency, using: &generator)
    }

    // MARK: Jobs

    /// Draws a job's run time in nanoseconds.
    ///
    /// Most jobs are short, and some outlast every timeout. With the `sites` profile, all jobs outlast the fault phase.
    func randomRunTime() -> Int64 {
        if profile.name == .sites, now < faultsEnd { return faultsEnd - now + Int64(randomInt(0..<2000)) * 1_000_000 }
        return Int64(randomInt(0..<3) == 0 ? randomInt(2000..<9000) : randomInt(20..<1500)) * 1_000_000
            * profile.timeScale
    }

    func randomExit() -> ContainerExit { randomInt(0..<8) == 0 ? .exited(code: 1) : .exited(code: 0) }
}

/// The result of one run.
package struct ClusterRunReport: Sendable {
    /// The seed that reproduces the run, given the same options.
    package let seed: UInt64
    package let profile: ClusterProfile.Name
    /// The number of agents.
    package let agents: Int
    /// The initial number of voters.
    package let voters: Int
    /// The violated invariants, of which the first is the cause.
    package let violations: [String]
    /// A hash of all events, for checking determinism.
    package let digest: UInt64
    /// The number of events processed.
    package let events: Int
    package let statistics: ClusterStatistics
}

/// Counts of what happened in a run, which show that it exercised the code.
package struct ClusterStatistics: Sendable {
    /// Submissions that were acknowledged.
    package var jobs = 0
    /// Accepted client requests, including submissions.
    package var acknowledged = 0
    /// Reads that were answered.
    package var reads = 0
    /// Containers that were created.
    package var containers = 0
    /// Containers that were frozen or killed because their node's lease had expired.
    package var fencedContainers = 0
    /// Frozen containers that resumed when the lease was renewed.
    package var thawedContainers = 0
    /// Proposals that a node is lost.
    package var nodeLosses = 0
    /// Proposals that a site is cut off.
    package var sitePartitions = 0
    /// Proposals that complete a change of a site's partition timeout.
    package var timeoutChanges = 0
    /// Terms that had a leader.
    package var terms = 0
    /// Membership changes requested by the voter plan.
    package var voterChanges = 0
    /// Nodes that replaced their view by the log.
    package var promotions = 0
    /// Nodes that erased their log for a view.
    package var demotions = 0
    /// Containers that were created by nodes with a view.
    package var containersOnViews = 0
    /// Agents that were killed and machines that lost their power.
    package var crashes = 0
    /// Snapshots that agents received from a leader.
    package var snapshots = 0
    /// Entries of the log that were committed.
    package var committed = 0
    /// The injected faults, counted by name.
    package var faults: [String: Int] = [:]
    /// Lease requests that announced an idle pause.
    package var pauses = 0
    /// Messages that agents sent to each other.
    package var messages = 0
    /// Messages that a network partition dropped.
    package var partitionDrops = 0
    /// Messages that were lost by chance.
    package var lostMessages = 0
    /// Messages that were delivered twice.
    package var duplicatedMessages = 0
    /// Messages that were delayed by up to three extra seconds.
    package var delayedMessages = 0
    /// Syncs of a disk that took 200 ms to 1.5 s.
    package var stalls = 0
    /// Writes that a crash left unfinished: lost, or torn between two records.
    package var tornWrites = 0
    /// Reads and lease grants for which the leader relied on its own lease.
    package var leaseReads = 0
    /// Histories whose linearizability search reached its limit.
    package var undecidedHistories = 0
    /// Virtual time that passed.
    package var milliseconds = 0

    package init() {}
}
