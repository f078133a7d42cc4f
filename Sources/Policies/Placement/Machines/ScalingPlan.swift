package import JobModel
package import ClusterState
import Elasticity
import Queueing

/// Decides which machines are started, drained and stopped, by the rules of `Elasticity`.
///
/// All that costs money is in the replicated state. What the plan remembers, a new leader waits for anew: since when
/// machines are idle, and since when nodes are in trouble.
package struct ScalingPlan: Sendable {
    /// What a look has come to.
    package struct Outcome: Sendable {
        /// To be proposed in this order.
        package var commands: [Command] = []
        /// What is decided now, and what will be unless something changes: a sentence each.
        package var estimator: [String] = []
        /// When the fleet wants another look if nothing happens, in seconds since 1970; deadlines are not counted.
        package var nextLook = Double.infinity
    }

    /// How long a node cannot keep its deadlines before a machine is started for that; `RescuePlan` acts first.
    private static let patience = Duration.seconds(10)
    /// How long the jobs of a machine that is taken back may try to move before they end with a checkpoint instead.
    ///
    /// EC2 gives two minutes.
    private static let moveTime = Duration.seconds(20)
    /// The same for a pilot, which may have only 30 s.
    private static let pilotMoveTime = Duration.seconds(3)

    private var scheduler = Scheduler()
    private var arrays = ArrayDeadlines()
    private var lastUsed: [NodeID: Timestamp] = [:]
    private var troubleSince: [NodeID: Timestamp] = [:]
    /// For each job that waits for a machine: which, and whether it was told that this is late.
    private var awaited: [JobID: (machine: NodeID, isLate: Bool)] = [:]

    /// Remembers nothing yet.
    package init() {}

    /// Looks at everything.
    ///
    /// - Parameters:
    ///   - state: as of the last applied command; propose only as its leader.
    ///   - observation: what the leader has heard.
    ///   - now: the present.
    ///   - token: draws 16 hexadecimal digits.
    /// - Returns: no command when nothing has changed.
    package mutating func look(
        at state: ClusterState,
        _ observation: MachineObservation,
        now: Timestamp,
        token: () throws -> String
    ) rethrows -> Outcome {
        var look = MachineLook(
            MachineInventory(state, observation: observation, lastUsed: lastUsed, now: now),
            observation: observation
        )
        let numbers = look.inventory.records.indices
        let supposed = look.inventory.supposedState()
        let names = look.inventory.records.map(\.name)
        let stored = look.inventory
        for number in numbers { look.hear(of: number) }
        for number in numbers { look.oblige(number) }
        var limits = Plan()
        look.inventory.fleet.enforceLimits(&limits, now: now.seconds)
        for order in limits.orders { look.carryOut(order) }

        var outcome = Outcome()
        keepDeadlines(&look, supposed: supposed, &outcome)
        let ending = PilotSuccession.plan(&look, supposed: supposed)
        outcome.commands += ending.map { .machine(.reclaim($0, time: now)) }
        let demand = scheduler.demand(on: stored, supposed: supposed, suspects: observation.doubted)
        let plan = look.inventory.fleet.look(at: demand, now: now.seconds)
        for order in plan.orders { look.carryOut(order) }
        outcome.commands += arrays.warnings(for: scheduler.arrays.keys, demand, look)
        outcome.nextLook = min(limits.deadline, plan.deadline)

        lastUsed = [:]
        for number in numbers where [.booting, .on, .draining].contains(look.inventory.records[number].power) {
            lastUsed[names[number]] = Timestamp(seconds: look.inventory.fleet.machines[number].lastUsed)
            outcome.commands += evictions(from: look.inventory.records[number], state, now: now)
        }
        if let decision = try look.decision(warnings: plan.warnings, token: token) {
            outcome.commands.insert(.machine(.decideMachines(decision)), at: 0)
        }
        outcome.estimator = look.sentences + outcome.estimator + look.hindrances + Self.estimator(of: look.inventory)
        return outcome
    }

    // MARK: Deadlines

    private mutating func keepDeadlines(_ look: inout MachineLook, supposed: ClusterState, _ outcome: inout Outcome) {
        let state = look.inventory.state
        let now = look.inventory.now
        let waiting = DeadlineCover.waiting(in: state, now: now)
        let before = awaited
        awaited = [:]
        guard !waiting.isEmpty || state.activeJobs.contains(where: { $0.deadline != nil }) else {
            return troubleSince = [:]
        }
        var cover = DeadlineCover(look.inventory, supposed: supposed, suspects: look.observation.doubted)
        for record in waiting {
            let job = PlacementCandidate(record, now: now)
            let old = before[record.id]
            let failure = old.flatMap { look.failures[$0.machine] }
            func tell(_ event: JobEvent) {
                outcome.commands.append(.job(.note([event.decision(for: record.id, at: now)])))
            }
            let way = cover.cover(job)
            follow(way, for: record, &look)
            if case .machine(let number, _, _) = way {
                let name = look.inventory.records[number].name
                let end = now + .seconds(saturating: cover.time(of: job, on: number))
                awaited[record.id] = (name, old?.isLate ?? false)
                outcome.estimator.append("Job '\(record.specification.name)' waits for \(name), to meet its deadline.")
                if let failure { tell(.stillOnTime(with: name, end: end, after: failure)) }
            }
            guard way == nil else { continue }
            let alone = cover.timeWithoutMachines(of: job)
            if let (number, time) = cover.soonest(for: job), time < alone ?? .infinity {
                let name = look.inventory.records[number].name
                let end = now + .seconds(saturating: time)
                awaited[record.id] = (name, true)
                guard old?.isLate != true else { continue }
                tell(.machineTooLate(name, end: end))
            } else {
                let end = alone.map { now + .seconds(saturating: $0) }
                let rest = end.map { "It runs on the existing nodes, until about \($0.secondsText)." }
                let sentence = [failure, "No machine can be started in time.", rest ?? "It waits for a node."]
                let text = sentence.compactMap(\.self).joined(separator: " ")
                outcome.commands.append(.machine(.withdrawPromise(job: record.id, sentence: text, end: end, time: now)))
            }
        }
        relieve(&look, &cover)
    }

    /// Starts machines to which `RescuePlan` can move the jobs of nodes that cannot keep their deadlines.
    private mutating func relieve(_ look: inout MachineLook, _ cover: inout DeadlineCover) {
        let state = look.inventory.state
        let now = look.inventory.now
        let before = troubleSince
        troubleSince = [:]
        for view in cover.present where !view.isSuspect && view.record.state == .active && !view.demands.isEmpty {
            let node = view.record.node
            var jobs = state.jobsLeft(on: node).map { ($0, PlacementCandidate($0, now: now).leaving(view.record)) }
            guard RescuePlan.excess(jobs.map(\.1), on: view) > 0 else { continue }
            troubleSince[node] = before[node] ?? now
            guard now - (before[node] ?? now) >= Self.patience else { continue }
            for (record, job) in jobs.sorted(by: { $0.1.rate > $1.1.rate })
            where MigrationPlan.obstacle(to: record) == nil && RescuePlan.excess(jobs.map(\.1), on: view) > 0 {
                guard let way = cover.cover(job, except: node) else { continue }
                follow(way, for: record, &look)
                jobs.removeAll { $0.0.id == record.id }
            }
        }
    }

    /// Starts the machine that a job counts on, or keeps it from going.
    private func follow(_ way: DeadlineCover.Way?, for job: JobRecord, _ look: inout MachineLook) {
        let now = look.inventory.now.seconds
        let number: Int? =
            switch way {
            case .node(let name): look.inventory.records.firstIndex { $0.name == name }
            case .machine(let number, _, _): number
            case nil: nil
            }
        guard let number else { return }
        let machine = look.inventory.fleet.machines[number]
        if machine.power == .on { look.inventory.fleet.hold(Room(), on: number, now: now) }
        if machine.power == .booting { look.inventory.fleet.want(number, now: now) }
        guard case .machine(_, let wait, _) = way, !machine.power.isPaid,
            !look.inventory.fleet.isPaused(machine.kind, now: now)
        else { return }
        look.carryOut(
            look.inventory.fleet.start(number, because: .deadline(job: job.specification.name, ready: wait), now: now)
        )
    }

    // MARK: The rest

    /// A job that has nowhere to move saves its work, and waits like any other for the next machine.
    private func evictions(from record: MachineRecord, _ state: ClusterState, now: Timestamp) -> [Command] {
        guard let since = record.reclaimed, let node = state.node(record.name), !state.checkpointKeys.isEmpty else {
            return []
        }
        let end = node.allocationEnd
        guard now - since >= (end == nil ? Self.moveTime : Self.pilotMoveTime) else { return [] }
        return state.jobsLeft(on: record.name).filter {
            $0.canEvictWithCheckpoint(at: now) && (end == nil || Allocation.canLeave($0.specification, node))
        }.map {
            .migration(.moveAway(job: $0.id, time: now))
        }
    }

    private static func estimator(of inventory: MachineInventory) -> [String] {
        let fleet = inventory.fleet
        let now = inventory.now.seconds
        func text(until moment: Double) -> String {
            Duration.seconds(saturating: max(0, moment - now).rounded(.up)).text
        }
        var lines: [String] = []
        for (number, record) in inventory.records.enumerated() {
            let end = fleet.idleEnd(of: number)
            let settings = inventory.settings(of: number)
            if record.power == .booting {
                let limit = text(until: (record.since + settings.effectiveBootLimit).seconds)
                let ready = text(until: fleet.readiness(of: number, now: now))
                lines.append("Machine \(record.name) is expected in \(ready), and times out in \(limit).")
            } else if record.power == .on, end > now, end < .infinity, !settings.isPaused {
                lines.append("Machine \(record.name) may be stopped in \(text(until: end)), unless a job needs it.")
            }
        }
        for kind in inventory.classes.indices where fleet.isPaused(kind, now: now) {
            let pause = text(until: fleet.pauseEnd(of: kind))
            lines.append("Class \(inventory.classes[kind].name) starts no machine for \(pause), since one has failed.")
        }
        return lines + inventory.classes.indices.compactMap(inventory.budgetShortfall)
    }
}

extension ClusterState {
    /// What each class has cost until now, today and this month.
    package func spendings(at now: Timestamp) -> [String: (day: Double, month: Double)] {
        let inventory = MachineInventory(self, now: now)
        return Dictionary(
            uniqueKeysWithValues: inventory.classes.enumerated().map { kind, settings in
                var history = ClassHistory()
                inventory.fleet.write(kind, into: &history, now: now.seconds)
                return (settings.name, (history.spendings[0].amount, history.spendings[1].amount))
            }
        )
    }
}
