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
        package var explanations: [String] = []
        /// When the fleet wants another look if nothing happens, in seconds since 1970; deadlines are not counted.
        package var nextPass = Double.infinity
    }

    /// How long a node cannot keep its deadlines before a machine is started for that; `RescuePlan` acts first.
    private static let overloadDelay = Duration.seconds(10)
    /// How long the jobs of a machine that is taken back may try to move before they end with a checkpoint instead.
    ///
    /// EC2 gives two minutes.
    private static let migrationTimeout = Duration.seconds(20)
    /// The same for a pilot, which may have only 30 s.
    private static let pilotMigrationTimeout = Duration.seconds(3)

    private var scheduler = Scheduler()
    private var arrays = ArrayDeadlines()
    private var lastUsed: [NodeID: Timestamp] = [:]
    private var overloadedSince: [NodeID: Timestamp] = [:]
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
    package mutating func reconcile(
        at state: ClusterState,
        _ observation: MachineObservation,
        now: Timestamp,
        token: () throws -> String
    ) rethrows -> Outcome {
        var pass = ScalingPass(
            MachineInventory(state, observation: observation, lastUsed: lastUsed, now: now),
            observation: observation
        )
        let numbers = pass.inventory.records.indices
        let hypothetical = pass.inventory.stateWithAllMachines()
        let names = pass.inventory.records.map(\.name)
        let stored = pass.inventory
        for number in numbers { pass.applyObservations(of: number) }
        for number in numbers { pass.applyForcedActions(number) }
        var limits = Plan()
        pass.inventory.fleet.enforceLimits(&limits, now: now.seconds)
        for order in limits.orders { pass.apply(order) }

        var outcome = Outcome()
        provisionForDeadlines(&pass, hypothetical: hypothetical, &outcome)
        let ending = PilotSuccession.plan(&pass, hypothetical: hypothetical)
        outcome.commands += ending.map { .machine(.reclaim($0, time: now)) }
        let demand = scheduler.demand(on: stored, hypothetical: hypothetical, suspects: observation.suspects)
        let plan = pass.inventory.fleet.reconcile(at: demand, now: now.seconds)
        for order in plan.orders { pass.apply(order) }
        outcome.commands += arrays.warnings(for: scheduler.arrays.keys, demand, pass)
        outcome.nextPass = min(limits.deadline, plan.deadline)

        lastUsed = [:]
        for number in numbers where [.booting, .on, .draining].contains(pass.inventory.records[number].power) {
            lastUsed[names[number]] = Timestamp(seconds: pass.inventory.fleet.machines[number].lastUsed)
            outcome.commands += evictions(from: pass.inventory.records[number], state, now: now)
        }
        if let decision = try pass.decision(warnings: plan.warnings, token: token) {
            outcome.commands.insert(.machine(.decideMachines(decision)), at: 0)
        }
        outcome.explanations = pass.messages + outcome.explanations + pass.blockedStops + Self.explanations(of: pass.inventory)
        return outcome
    }

    // MARK: Deadlines

    private mutating func provisionForDeadlines(_ pass: inout ScalingPass, hypothetical: ClusterState, _ outcome: inout Outcome) {
        let state = pass.inventory.state
        let now = pass.inventory.now
        let waiting = DeadlineProvisioner.waiting(in: state, now: now)
        let before = awaited
        awaited = [:]
        guard !waiting.isEmpty || state.activeJobs.contains(where: { $0.deadline != nil }) else {
            return overloadedSince = [:]
        }
        var provisioner = DeadlineProvisioner(pass.inventory, hypothetical: hypothetical, suspects: pass.observation.suspects)
        for record in waiting {
            let job = PlacementCandidate(record, now: now)
            let old = before[record.id]
            let failure = old.flatMap { pass.failures[$0.machine] }
            func report(_ event: JobEvent) {
                outcome.commands.append(.job(.note([event.decision(for: record.id, at: now)])))
            }
            let target = provisioner.place(job)
            provision(target, for: record, &pass)
            if case .machine(let number, _, _) = target {
                let name = pass.inventory.records[number].name
                let end = now + .seconds(saturating: provisioner.time(of: job, on: number))
                awaited[record.id] = (name, old?.isLate ?? false)
                outcome.explanations.append("Job '\(record.specification.name)' waits for \(name), to meet its deadline.")
                if let failure { report(.stillOnTime(with: name, end: end, after: failure)) }
            }
            guard target == nil else { continue }
            let timeWithoutMachines = provisioner.timeWithoutMachines(of: job)
            if let (number, time) = provisioner.soonest(for: job), time < timeWithoutMachines ?? .infinity {
                let name = pass.inventory.records[number].name
                let end = now + .seconds(saturating: time)
                awaited[record.id] = (name, true)
                guard old?.isLate != true else { continue }
                report(.machineTooLate(name, end: end))
            } else {
                let end = timeWithoutMachines.map { now + .seconds(saturating: $0) }
                let rest = end.map { "It runs on the existing nodes, until about \($0.secondsText)." }
                let sentence = [failure, "No machine can be started in time.", rest ?? "It waits for a node."]
                let text = sentence.compactMap(\.self).joined(separator: " ")
                outcome.commands.append(.machine(.withdrawPromise(job: record.id, sentence: text, end: end, time: now)))
            }
        }
        relieveOverloadedNodes(&pass, &provisioner)
    }

    /// Starts machines to which `RescuePlan` can move the jobs of nodes that cannot keep their deadlines.
    private mutating func relieveOverloadedNodes(_ pass: inout ScalingPass, _ provisioner: inout DeadlineProvisioner) {
        let state = pass.inventory.state
        let now = pass.inventory.now
        let before = overloadedSince
        overloadedSince = [:]
        for view in provisioner.present where !view.isSuspect && view.record.state == .active && !view.demands.isEmpty {
            let node = view.record.node
            var jobs = state.jobsLeft(on: node).map { ($0, PlacementCandidate($0, now: now).leaving(view.record)) }
            guard RescuePlan.excess(jobs.map(\.1), on: view) > 0 else { continue }
            overloadedSince[node] = before[node] ?? now
            guard now - (before[node] ?? now) >= Self.overloadDelay else { continue }
            for (record, job) in jobs.sorted(by: { $0.1.rate > $1.1.rate })
            where MigrationPlan.obstacle(to: record) == nil && RescuePlan.excess(jobs.map(\.1), on: view) > 0 {
                guard let target = provisioner.place(job, except: node) else { continue }
                provision(target, for: record, &pass)
                jobs.removeAll { $0.0.id == record.id }
            }
        }
    }

    /// Starts the machine that a job counts on, or keeps it from going.
    private func provision(_ target: DeadlineProvisioner.Target?, for job: JobRecord, _ pass: inout ScalingPass) {
        let now = pass.inventory.now.seconds
        let number: Int? =
            switch target {
            case .node(let name): pass.inventory.records.firstIndex { $0.name == name }
            case .machine(let number, _, _): number
            case nil: nil
            }
        guard let number else { return }
        let machine = pass.inventory.fleet.machines[number]
        if machine.power == .on { pass.inventory.fleet.hold(ResourceVector(), on: number, now: now) }
        if machine.power == .booting { pass.inventory.fleet.markNeeded(number, now: now) }
        guard case .machine(_, let wait, _) = target, !machine.power.isPaid,
            !pass.inventory.fleet.isBackingOff(machine.classIndex, now: now)
        else { return }
        pass.apply(
            pass.inventory.fleet.start(number, because: .deadline(job: job.specification.name, ready: wait), now: now)
        )
    }

    // MARK: The rest

    /// A job that has nowhere to move saves its work, and waits like any other for the next machine.
    private func evictions(from record: MachineRecord, _ state: ClusterState, now: Timestamp) -> [Command] {
        guard let since = record.reclaimed, let node = state.node(record.name), !state.checkpointKeys.isEmpty else {
            return []
        }
        let end = node.allocationEnd
        guard now - since >= (end == nil ? Self.migrationTimeout : Self.pilotMigrationTimeout) else { return [] }
        return state.jobsLeft(on: record.name).filter {
            $0.canEvictWithCheckpoint(at: now) && (end == nil || PilotAllocation.canLeave($0.specification, node))
        }.map {
            .migration(.moveAway(job: $0.id, time: now))
        }
    }

    private static func explanations(of inventory: MachineInventory) -> [String] {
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
                let ready = text(until: fleet.readyTime(of: number, now: now))
                lines.append("Machine \(record.name) is expected in \(ready), and times out in \(limit).")
            } else if record.power == .on, end > now, end < .infinity, !settings.isPaused {
                lines.append("Machine \(record.name) may be stopped in \(text(until: end)), unless a job needs it.")
            }
        }
        for classIndex in inventory.classes.indices where fleet.isBackingOff(classIndex, now: now) {
            let pause = text(until: fleet.backoffEnd(of: classIndex))
            lines.append("Class \(inventory.classes[classIndex].name) starts no machine for \(pause), since one has failed.")
        }
        return lines + inventory.classes.indices.compactMap(inventory.budgetShortfall)
    }
}

extension ClusterState {
    /// What each class has cost until now, today and this month.
    package func spendings(at now: Timestamp) -> [String: (day: Double, month: Double)] {
        let inventory = MachineInventory(self, now: now)
        return Dictionary(
            uniqueKeysWithValues: inventory.classes.enumerated().map { classIndex, settings in
                var history = ClassHistory()
                inventory.fleet.write(classIndex, into: &history, now: now.seconds)
                return (settings.name, (history.spendings[0].amount, history.spendings[1].amount))
            }
        )
    }
}
