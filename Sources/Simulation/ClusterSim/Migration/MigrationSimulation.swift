import JobModel
import ClusterState

/// A deterministic simulation of one job that migrates among three machines while agents, machines, leaders and links
/// fail.
///
/// The replicated state and both migration state machines are real. The log, the freezer, CRIU, disk markers, fencing
/// and the agents' I/O are modelled. A proposal may be applied, lost, or applied long after its proposer gave up.
///
/// The invariant is that at most one of the job's containers runs after every step. Once the faults have ended, exactly
/// one must run.
package struct MigrationSimulation {
    /// Bugs that tests inject into the agent model, each of which the simulation must detect.
    package enum InjectedBug: String, Sendable, CaseIterable {
        /// The source thaws when the answer to its hand-over is lost.
        case thawsWithoutAsking
        /// A restarted agent thaws every container.
        case thawsWhatItFinds
        /// A restarted agent trusts its stale state instead of confirming through the log that it still owns the job.
        case trustsItsMemory
        /// The destination restores without waiting for the hand-over.
        case restoresEarly
        /// The destination reports failure while the container that it restored is still running.
        case forgetsToCleanUp
        /// The leader declares nodes lost that may still run containers.
        case declaresLostEarly
        /// The destination reports completion before all memory has arrived.
        case concludesEarly
        /// The destination reports a failure without saying that its container ran briefly.
        case saysThatItNeverRan
        /// A restarted agent connects every container to the network.
        case opensWhatItFinds
        /// A source that resumes its container does not deliver the buffered packets.
        case thawsLocked

        /// A phrase from the violation message that the bug causes.
        package var symptom: String {
            switch self {
            case .thawsWithoutAsking, .thawsWhatItFinds, .trustsItsMemory, .restoresEarly, .forgetsToCleanUp,
                .declaresLostEarly:
                "run at once"
            case .concludesEarly: "lacks its memory"
            case .saysThatItNeverRan: "although"
            case .opensWhatItFinds: "after its dump"
            case .thawsLocked: "it never converged"
            }
        }
    }

    /// The result of a run.
    package struct Report: Sendable, Equatable {
        /// The violated invariant and the step at which it failed; nil if all held.
        package var violation: String?
        /// Completed migrations.
        package var completedMigrations = 0
        /// Post-copy restores that received all their memory.
        package var completedPostCopies = 0
        /// Post-copy restores that were killed because their memory was unavailable.
        package var failedPostCopies = 0
        /// Aborted or failed migrations after which the job kept running at the source.
        package var keptRunning = 0
        /// Starts from a checkpoint or from the beginning.
        package var restarts = 0
        /// The number of injected faults.
        package var faults = 0
        /// The number of network frames sent to the job's address since the job first ran.
        package var frames = 0
        /// The frames that the last container received, in order.
        package var received: [Int] = []
        /// A log of the most recent events, for diagnosing a violation.
        package var trace: [String] = []
    }

    static let job = JobID(rawValue: "job1aaaaaaaa")
    static let start = Timestamp(seconds: 1_700_000_000)
    /// The length of a lease, in seconds.
    static let leaseTime = 10
    /// Seconds after which a leader declares a silent node lost.
    static let lossTime = 13

    var generator: SeededGenerator
    let injectedBug: InjectedBug?
    let origin: ContinuousClock.Instant
    /// Seconds since the beginning.
    var clock = 0
    /// The replicated log.
    ///
    /// `committedState` is the state after applying all of it.
    var log: [Command] = []
    var committedState = ClusterState()
    var machines: [SimulatedMachine]
    /// Proposals in flight.
    var proposals: [SimulatedProposal] = []
    /// The containers that ran briefly in a failed restore, whose sources must therefore not resume.
    var ranBriefly: Set<Incarnation> = []
    /// Abandoned proposals that may still be applied.
    var lateProposals: [Command] = []
    /// The time of the leader's last contact with each machine.
    var lastContactTimes: [Int] = [0, 0, 0]
    /// The packets that the job had received at each migration's dump.
    var framesAtDump: [UInt64: [Int]] = [:]
    /// The machine to which frames for the job's address go first.
    var addressOwner = 0
    let hasFaults: Bool
    let hasAddress: Bool
    var haveFaultsEnded = false
    var report = Report()

    /// Prepares a run; with `hasAddress`, packets are sent continuously to the job's own address.
    package init(
        seed: UInt64,
        injectedBug: InjectedBug? = nil,
        hasAddress: Bool = true,
        hasFaults: Bool = true,
        origin: ContinuousClock.Instant
    ) {
        self.hasAddress = hasAddress
        self.hasFaults = hasFaults
        generator = SeededGenerator(seed: seed)
        self.injectedBug = injectedBug
        self.origin = origin
        machines = (0..<3).map { SimulatedMachine(number: $0) }
    }

    /// Runs to the end.
    package mutating func run(steps: Int = 600) -> Report {
        bootstrap()
        for step in 0..<steps where report.violation == nil { runStep(step) }
        endFaults()
        report.received = machines.flatMap(\.containers).last?.received ?? []
        return report
    }

    var now: Timestamp { Self.start + .seconds(clock) }
    var instant: ContinuousClock.Instant { origin + .seconds(clock) }
    var record: JobRecord? { committedState.job(Self.job) }

    mutating func randomIndex(_ bound: Int) -> Int { Int(generator.next() % UInt64(max(1, bound))) }
    mutating func chance(_ percent: Int) -> Bool { randomIndex(100) < percent }

    mutating func reportFailure(_ what: String) {
        report.trace.append("\(clock): \(what)")
        if report.trace.count > 60 { report.trace.removeFirst() }
    }

    // MARK: The cluster

    private mutating func bootstrap() {
        for machine in machines.indices { commit(registration(machine)) }
        let specification = JobSpecification(name: "job", kind: .batch, image: .rootFolder(path: "/r"))
        let user = UserID(rawValue: "ada")
        commit(.job(.submit(Submission(id: Self.job, specification: specification, submitter: user, time: now))))
        for machine in machines.indices {
            machines[machine].leaseExpiry = Self.leaseTime
            startAgent(machine)
        }
    }

    func registration(_ machine: Int) -> Command {
        .node(
            .registerNode(
                NodeRegistration(
                    node: machines[machine].node,
                    member: machines[machine].member,
                    site: SiteID(rawValue: "s"),
                    address: "10.0.0.\(machine):7420",
                    vcpus: 4,
                    memory: .gibibytes(4),
                    time: now
                )
            )
        )
    }

    /// Puts a command into the log.
    @discardableResult
    mutating func commit(_ command: Command) -> Outcome {
        if let refusal = committedState.versionRefusal(to: command) { return .refused(refusal) }
        let before = record?.migrations.current
        log.append(command)
        let outcome = committedState.apply(command)
        if outcome.acceptance != nil { checkMigration(command, before) }
        for numbered in outcome.acceptance?.decisions ?? [] {
            switch numbered.decision.kind {
            case .migrated where numbered.decision.cause.code == .migrationResumed: report.completedMigrations += 1
            case .warned where numbered.decision.cause.code == .migrationFailed: report.keptRunning += 1
            case .restarted: report.restarts += 1
            default: break
            }
        }
        return outcome
    }

    private mutating func runStep(_ step: Int) {
        if chance(12) { clock += 1 }
        advanceTimers()
        if hasAddress, chance(30) { sendFrame() }
        switch randomIndex(100) {
        case 0..<40: completeRandomStep()
        case 40..<66: deliverProposal()
        case 66..<84: catchUp()
        case 84..<93: runLeaderPass()
        case 93..<95: deliverLateProposal()
        default:
            // Inject most faults in the critical phases of a migration.
            let isCriticalPhase = record?.migrations.current.map { $0.phase != .preparing } ?? false
            if hasFaults, !haveFaultsEnded, chance(isCriticalPhase ? 60 : 15) { injectFault() }
        }
        checkInvariants(step)
    }

    /// Renews leases, freezes the containers of machines whose lease has expired, and fires due timers.
    mutating func advanceTimers() {
        for machine in machines.indices {
            if machines[machine].isReachable, machines[machine].agent != nil {
                lastContactTimes[machine] = clock
                // A lease counts only once the agent has applied the decisions about its node.
                if !hasFaults || machines[machine].agent?.applied == log.count,
                    committedState.node(machines[machine].node)?.state == .active
                {
                    machines[machine].leaseExpiry = clock + Self.leaseTime
                    machines[machine].agent?.hasLease = true
                }
            }
            if clock >= machines[machine].leaseExpiry { machines[machine].fence() }
            machines[machine].liftFence(of: Self.job, at: clock)
            tick(machine)
        }
    }

    /// Runs the leader once: it detects lost nodes, places the job, and randomly starts or aborts migrations.
    private mutating func runLeaderPass() {
        let lossTime = injectedBug == .declaresLostEarly ? 4 : Self.lossTime
        for machine in machines.indices {
            let record = committedState.node(machines[machine].node)
            if record?.state == .active, clock - lastContactTimes[machine] > lossTime {
                reportFailure("node \(machines[machine].node) is declared lost")
                commit(.node(.nodeLost(node: machines[machine].node, reason: "silent", time: now)))
            } else if record?.state == .lost, machines[machine].isReachable, machines[machine].agent != nil,
                clock >= machines[machine].leaseExpiry
            {
                commit(registration(machine))
            }
        }
        guard let record else { return }
        if record.state == .queued, record.attempts.notBefore.map({ $0 <= now }) ?? true {
            let node = machines[randomIndex(3)].node
            if record.assignedNode.map({ committedState.node($0)?.state != .active }) ?? true {
                commit(.job(.assign(job: Self.job, node: node, reason: "It fits.", time: now)))
            }
        }
        if record.state == .running, record.migrations.current == nil, !haveFaultsEnded, chance(60) {
            let order = MigrationOrder(
                job: Self.job,
                to: machines[randomIndex(3)].node,
                by: nil,
                reason: "Somebody asked.",
                time: now
            )
            if commit(.migration(.beginMigration(order))).acceptance != nil { reportFailure("moves to \(order.to)") }
        }
        if let migration = record.migrations.current, !migration.isHandedOver,
            chance(haveFaultsEnded || !hasFaults ? 0 : 8)
        {
            reportFailure("the leader aborts the migration")
            commit(
                .migration(
                    .abortMigration(
                        job: Self.job,
                        number: migration.number,
                        reason: "It took too long.",
                        declinedBy: nil,
                        time: now
                    )
                )
            )
        }
    }

    private mutating func injectFault() {
        let machine = randomIndex(3)
        report.faults += 1
        switch randomIndex(18) {
        case 0...2:
            if machines[machine].agent != nil {
                reportFailure("agent \(machine) is killed")
                stopAgent(machine)
            }
        case 3...5, 12...14:
            for machine in machines.indices where machines[machine].agent == nil && machines[machine].isUp {
                startAgent(machine)
            }
        case 6:
            reportFailure("machine \(machine) crashes")
            machines[machine].crash()
            stopAgent(machine)
        case 7, 15:
            for machine in machines.indices where !machines[machine].isUp {
                machines[machine].isUp = true
                startAgent(machine)
            }
        case 8:
            reportFailure("link of \(machine) is cut")
            machines[machine].isLinked = false
        case 9...10, 16...17: for machine in machines.indices { machines[machine].isLinked = true }
        default:
            reportFailure("the leader crashes")
            lastContactTimes = lastContactTimes.map { _ in clock }
            // Pending proposals now have an unknown outcome: applied, lost or still in flight.
            for proposal in proposals where chance(50) { lateProposals.append(proposal.command) }
            let lost = proposals
            proposals = []
            for proposal in lost { retryUnknownOutcome(proposal) }
        }
    }

    private mutating func deliverLateProposal() {
        guard !lateProposals.isEmpty else { return }
        let lateProposal = lateProposals.remove(at: randomIndex(lateProposals.count))
        if commit(lateProposal).acceptance != nil {
            reportFailure("a late proposal is applied: \(lateProposal.shortName)")
        }
    }

    private mutating func deliverProposal() {
        guard !proposals.isEmpty else { return }
        let proposal = proposals.remove(at: randomIndex(proposals.count))
        guard machines[proposal.machine].generation == proposal.generation else {
            // The proposer has died, but its proposal may still be in flight.
            if chance(50) { lateProposals.append(proposal.command) }
            return
        }
        guard machines[proposal.machine].isReachable else {
            if chance(20) { lateProposals.append(proposal.command) }
            return retryUnknownOutcome(proposal)
        }
        switch haveFaultsEnded || !hasFaults ? 0 : randomIndex(10) {
        case 0..<8:
            let outcome = commit(proposal.command)
            catchUp(proposal.machine, to: log.count)
            handleOutcome(proposal, outcome)
        case 8:
            // Applied, and the answer is lost.
            commit(proposal.command)
            retryUnknownOutcome(proposal)
        default:
            lateProposals.append(proposal.command)
            retryUnknownOutcome(proposal)
        }
    }

    private mutating func catchUp() {
        let machine = randomIndex(3)
        guard machines[machine].isReachable, let agent = machines[machine].agent, agent.applied < log.count else {
            return
        }
        catchUp(machine, to: agent.applied + 1 + randomIndex(log.count - agent.applied))
    }

    // MARK: Invariants

    /// Checks a migration command that was just committed.
    private mutating func checkMigration(_ command: Command, _ migration: Migration?) {
        guard let migration, let next = migration.next else { return }
        switch command {
        // `forgetsToCleanUp` is exempt here, so that the run goes on to detect two containers running at once.
        case .migration(.migrationFailed) where ranBriefly.contains(next) && injectedBug != .forgetsToCleanUp:
            report.violation =
                "the job goes back to \(migration.source) although \(next) has run on \(migration.destination)"
        case .migration(.migrationDrained):
            let isMissing = machines.contains { machine in
                machine.containers.contains { $0.incarnation == next && $0.pendingPostCopy != nil }
            }
            if isMissing { report.violation = "\(migration.source) is released while \(next) lacks its memory" }
        default: break
        }
    }

    private mutating func checkInvariants(_ step: Int) {
        checkFrames(step)
        let running = machines.flatMap { machine in
            machine.containers.filter { !$0.isFrozen && !$0.isFenced }.map { "\($0.incarnation) on \(machine.node)" }
        }
        guard running.count > 1 else { return }
        report.violation = "step \(step): \(running.sorted().joined(separator: " and ")) run at once"
    }

    /// Ends all faults and waits until the job runs.
    private mutating func endFaults() {
        guard report.violation == nil else { return }
        haveFaultsEnded = true
        for machine in machines.indices {
            machines[machine].isUp = true
            machines[machine].isLinked = true
            if machines[machine].agent == nil { startAgent(machine) }
        }
        for step in 0..<6000 where report.violation == nil {
            runStep(1_000_000 + step)
            if hasConverged { return }
        }
        guard report.violation == nil else { return }
        report.violation =
            "it never converged: \(record?.state.rawValue ?? "no job"), incarnation \(record?.incarnation.rawValue ?? 0) on "
            + "\(record?.node?.rawValue ?? "none"), move \(record?.migrations.current.map { "\($0.number) \($0.phase)" } ?? "none"), containers "
            + machines.map { machine in
                "\(machine.node): \(machine.containers.map { "\($0.incarnation)\($0.isFrozen ? " frozen" : "")" }) \(machine.agent?.phaseSummary ?? "down")"
            }.joined(separator: "; ")
    }

    private var hasConverged: Bool {
        guard let record, record.state == .running, record.migrations.current == nil, lateProposals.isEmpty,
            proposals.isEmpty
        else {
            return false
        }
        let all = machines.flatMap { machine in machine.containers.map { (machine.node, $0) } }
        return all.count == 1 && all[0].0 == record.node && all[0].1.incarnation == record.incarnation
            && !all[0].1.isFrozen && !all[0].1.isFenced && all[0].1.isConnected && all[0].1.bufferedFrames == nil
            && machines.allSatisfy { $0.agent?.isIdle == true && $0.handoverMarker == nil }
    }
}

extension Command {
    /// The name of its case, for a trace.
    fileprivate var shortName: String { String("\(self)".prefix { $0 != "(" }) }
}
