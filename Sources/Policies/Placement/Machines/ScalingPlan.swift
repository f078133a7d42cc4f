package import JobModel
package import ClusterState
import Elasticity
import Queueing

/// The leader's autoscaler, which applies the `Elasticity` policy to the replicated state.
///
/// Each pass loads the machines, and applies observations and forced actions. It then provisions for deadlines and for
/// expiring pilots (nodes that run as batch jobs), and finally scales for the queue. Every decision that costs money is
/// recorded in the replicated state. Idle and overload timers are kept only here, and restart under a new leader.
package struct ScalingPlan: Sendable {
    /// The result of one pass.
    package struct Outcome: Sendable {
        /// The commands to propose, in order.
        package var commands: [Command] = []
        /// A message for each decision that was made or is pending.
        package var explanations: [String] = []
        /// When the fleet needs another pass if nothing happens, in Unix seconds, ignoring job deadlines.
        package var nextPass = Double.infinity
    }

    /// How long a node must be overloaded before a machine is started, so that `RescuePlan` can act first.
    private static let overloadDelay = Duration.seconds(10)
    /// How long jobs may try to migrate off a reclaimed machine before they are checkpointed and requeued.
    ///
    /// EC2 gives two minutes' notice.
    private static let migrationTimeout = Duration.seconds(20)
    /// The migration timeout on a pilot (a node that runs as a batch job), which may get only 30 s of notice.
    private static let pilotMigrationTimeout = Duration.seconds(3)

    private var scheduler = Scheduler()
    private var arrays = ArrayDeadlines()
    private var lastUsed: [NodeID: Timestamp] = [:]
    private var overloadedSince: [NodeID: Timestamp] = [:]
    /// The machine that each job waits for, and whether the job was warned that it is late.
    private var awaitedMachines: [JobID: (machine: NodeID, isLate: Bool)] = [:]

    package init() {}

    /// Runs one autoscaling pass on the leader's applied state.
    ///
    /// `token` generates 16 random hexadecimal digits. The outcome has no commands if nothing has changed.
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
        let initialInventory = pass.inventory
        for number in numbers { pass.applyObservations(of: number) }
        for number in numbers { pass.applyForcedActions(number) }
        var limits = FleetPlan()
        pass.inventory.fleet.enforceTimeouts(&limits, now: now.seconds)
        for order in limits.orders { pass.apply(order) }

        var outcome = Outcome()
        provisionForDeadlines(&pass, hypothetical: hypothetical, &outcome)
        let expiringPilots = PilotReplacement.plan(&pass, hypothetical: hypothetical)
        outcome.commands += expiringPilots.map { .machine(.reclaim($0, time: now)) }
        let demand = scheduler.demand(on: initialInventory, hypothetical: hypothetical, suspects: observation.suspects)
        let plan = pass.inventory.fleet.reconcile(at: demand, now: now.seconds)
        for order in plan.orders { pass.apply(order) }
        pass.startGateways()
        outcome.commands += arrays.warnings(for: scheduler.arrayRunTimes.keys, demand, pass)
        outcome.nextPass = min(limits.nextPassTime, plan.nextPassTime)

        lastUsed = [:]
        for number in numbers where [.booting, .on, .draining].contains(pass.inventory.records[number].power) {
            lastUsed[names[number]] = Timestamp(seconds: pass.inventory.fleet.machines[number].lastUsed)
            outcome.commands += evictions(from: pass.inventory.records[number], state, now: now)
        }
        if let decision = try pass.decision(warnings: plan.warnings, token: token) {
            outcome.commands.insert(.machine(.decideMachines(decision)), at: 0)
        }
        outcome.explanations =
            pass.messages + outcome.explanations + pass.blockedStops + Self.explanations(of: pass.inventory)
        return outcome
    }

    // MARK: Deadlines

    private mutating func provisionForDeadlines(
        _ pass: inout ScalingPass,
        hypothetical: ClusterState,
        _ outcome: inout Outcome
    ) {
        let state = pass.inventory.state
        let now = pass.inventory.now
        let waiting = DeadlineProvisioner.waitingJobs(in: state, now: now)
        let before = awaitedMachines
        awaitedMachines = [:]
        guard !waiting.isEmpty || state.jobs(in: .activeDeadline).contains(where: { $0.deadline != nil }) else {
            return overloadedSince = [:]
        }
        var provisioner = DeadlineProvisioner(
            pass.inventory,
            hypotheticalState: hypothetical,
            suspects: pass.observation.suspects
        )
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
                let end = now + .seconds(saturating: provisioner.secondsToFinish(of: job, on: number))
                awaitedMachines[record.id] = (name, old?.isLate ?? false)
                outcome.explanations.append(
                    "Job '\(record.specification.name)' waits for \(name), to meet its deadline."
                )
                if let failure { report(.stillOnTime(with: name, end: end, after: failure)) }
            }
            guard target == nil else { continue }
            let timeWithoutMachines = provisioner.timeWithoutMachines(of: job)
            if let (number, time) = provisioner.fastestBootingMachine(for: job), time < timeWithoutMachines ?? .infinity
            {
                let name = pass.inventory.records[number].name
                let end = now + .seconds(saturating: time)
                awaitedMachines[record.id] = (name, true)
                guard old?.isLate != true else { continue }
                report(.machineTooLate(name, end: end))
            } else {
                let end = timeWithoutMachines.map { now + .seconds(saturating: $0) }
                let fallback = end.map { "It runs on the existing nodes, until about \($0.secondsText)." }
                let sentence = [failure, "No machine can be started in time.", fallback ?? "It waits for a node."]
                let text = sentence.compactMap(\.self).joined(separator: " ")
                outcome.commands.append(
                    .machine(.withdrawGuarantee(job: record.id, sentence: text, end: end, time: now))
                )
            }
        }
        relieveOverloadedNodes(&pass, &provisioner)
    }

    /// Starts machines to which `RescuePlan` can migrate jobs from nodes that cannot meet their deadlines.
    private mutating func relieveOverloadedNodes(_ pass: inout ScalingPass, _ provisioner: inout DeadlineProvisioner) {
        let state = pass.inventory.state
        let now = pass.inventory.now
        let before = overloadedSince
        overloadedSince = [:]
        for view in provisioner.existingNodes
        where !view.isSuspect && view.record.state == .active && !view.demands.isEmpty {
            let node = view.record.node
            var jobs = state.jobsLeft(on: node).map {
                ($0, PlacementCandidate($0, now: now).migratingFrom(view.record))
            }
            guard RescuePlan.cpuShortfall(jobs.map(\.1), on: view) > 0 else { continue }
            overloadedSince[node] = before[node] ?? now
            guard now - (before[node] ?? now) >= Self.overloadDelay else { continue }
            for (record, job) in jobs.sorted(by: { $0.1.rate > $1.1.rate })
            where MigrationPlan.blocker(to: record) == nil && RescuePlan.cpuShortfall(jobs.map(\.1), on: view) > 0 {
                guard let target = provisioner.place(job, except: node) else { continue }
                provision(target, for: record, &pass)
                jobs.removeAll { $0.0.id == record.id }
            }
        }
    }

    /// Starts the machine that a job counts on, or protects it from scale-down.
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
        if machine.power == .on { pass.inventory.fleet.recordAllocation(ResourceVector(), on: number, now: now) }
        if machine.power == .booting { pass.inventory.fleet.markNeeded(number, now: now) }
        guard case .machine(_, let wait, _) = target, !machine.power.isBilled,
            !pass.inventory.fleet.isBackingOff(machine.classIndex, now: now)
        else { return }
        pass.apply(
            pass.inventory.fleet.start(number, because: .deadline(job: job.specification.name, ready: wait), now: now)
        )
    }

    // MARK: Evictions and explanations

    /// Checkpoints and requeues the jobs that have not migrated off a reclaimed machine in time.
    private func evictions(from record: MachineRecord, _ state: ClusterState, now: Timestamp) -> [Command] {
        guard let since = record.reclaimed, let node = state.node(record.name), !state.checkpointKeys.isEmpty else {
            return []
        }
        let end = node.allocationEnd
        guard now - since >= (end == nil ? Self.migrationTimeout : Self.pilotMigrationTimeout) else { return [] }
        return state.jobsLeft(on: record.name).filter {
            $0.canEvictWithCheckpoint(at: now)
                && (end == nil || PilotAllocation.canResumeElsewhere($0.specification, node))
        }.map {
            .migration(.evictWithCheckpoint(job: $0.id, time: now))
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
            let end = fleet.idleDeadline(of: number)
            let settings = inventory.settings(of: number)
            if record.power == .booting, inventory.state.awaitsGateway(settings) {
                lines.append(
                    "Machine \(record.name) is requested when the gateway of site \(settings.site) has joined."
                )
            } else if record.power == .booting {
                let limit = text(until: (record.since + settings.effectiveBootTimeout).seconds)
                let ready = text(until: fleet.readyTime(of: number, now: now))
                lines.append("Machine \(record.name) is expected in \(ready), and times out in \(limit).")
            } else if record.power == .on, end > now, end < .infinity, !settings.isPaused {
                lines.append("Machine \(record.name) may be stopped in \(text(until: end)), unless a job needs it.")
            }
        }
        for classIndex in inventory.classes.indices where fleet.isBackingOff(classIndex, now: now) {
            let pause = text(until: fleet.backoffEnd(of: classIndex))
            lines.append(
                "Class \(inventory.classes[classIndex].name) starts no machine for \(pause), since one has failed."
            )
        }
        return lines + inventory.classes.indices.compactMap(inventory.budgetShortfall)
    }
}

extension ClusterState {
    /// The spending of each class today and this month.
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
