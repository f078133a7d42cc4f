import JobModel
import ClusterState
import Elasticity

/// The working state of one autoscaling pass, which turns observations and orders into machine records and messages.
///
/// A running machine is drained before it is stopped, unless it is lost. It stops only when it has no jobs, is not a
/// Raft voter and does not hold the last copy of a needed checkpoint or dataset. An attempt must also have been made
/// to fetch its jobs' output.
struct ScalingPass {
    /// A node is reachable if it renewed its lease within this time; it renews once a second.
    private static let heartbeatTimeout = Duration.seconds(4)
    /// The seconds between writes of a class's spending while nothing else changes.
    ///
    /// A change of price applies retroactively from the last write.
    private static let chargePeriod = 300.0

    var inventory: MachineInventory
    let observation: MachineObservation
    /// The machines that failed in this pass, each with a message.
    private(set) var failures: [NodeID: String] = [:]
    /// A message for each draining machine that cannot stop yet.
    private(set) var blockedStops: [String] = []
    private(set) var messages: [String] = []
    /// The structured reason for each of `messages`.
    private var reasons: [Reason] = []
    private var histories: [ClassHistory]
    private var outputCopies: [OutputCopyRecord] = []
    /// The machines that this pass has decided to drain or stop.
    private var stoppingMachines: Set<Int> = []

    private var state: ClusterState { inventory.state }
    private var now: Timestamp { inventory.now }

    init(_ inventory: MachineInventory, observation: MachineObservation) {
        self.inventory = inventory
        self.observation = observation
        histories = inventory.classes.map { inventory.state.machines.histories[$0.name] ?? ClassHistory() }
    }

    // MARK: Observations

    /// Updates a machine's power state from its provider's report and its node's liveness.
    mutating func applyObservations(of number: Int) {
        let record = inventory.records[number]
        let node = state.node(inventory.records[number].name)
        let timeSinceHeartbeat = node?.state == .active ? observation.heartbeatAges[record.name] : nil
        let isReachable = timeSinceHeartbeat.map { $0 < Self.heartbeatTimeout } ?? false
        switch (record.power, observation.reports[MachinePhaseID(record)]) {
        case (.booting, _) where isReachable && timeSinceHeartbeat ?? .zero < now - record.since:
            let classIndex = inventory.fleet.machines[number].classIndex
            histories[classIndex].vcpus = node?.vcpus
            histories[classIndex].memory = node?.memory
            histories[classIndex].gpus = node?.deviceCount
            histories[classIndex].complaint = nil
            receive(.joined, of: number, "Machine \(record.name) has joined after \((now - record.since).text).")
            restartClocks(behindGatewayOf: classIndex)
        case (.booting, .refused(let why)): fail(.refused, number, "The provider refuses \(record.name): \(why)")
        case (.booting, .failed(let why)): fail(.failed, number, "Machine \(record.name) has failed: \(why)")
        // Suspending failed. Destroy the machine rather than keep it running only to preserve its disk.
        case (.stopping, .failed(let why)) where record.suspends:
            audit(record, "Machine \(record.name) cannot be suspended: \(why)")
            apply(inventory.fleet.destroy(number, because: .failed, now: now.seconds))
        case (.stopping, .gone), (.stopping, .suspended):
            receive(
                .stopped,
                of: number,
                "Machine \(record.name) \(record.suspends ? "is suspended" : "was destroyed")."
            )
        case (.on, .suspended) where !isReachable, (.draining, .suspended) where !isReachable:
            inventory.records[number].manualOverride = .stopped
            transition(number, as: .suspended, "Machine \(record.name) was stopped at its provider, and stays stopped.")
        case (.on, let report), (.draining, let report):
            // Do not destroy a machine that an administrator cordoned, or that may still run jobs: its site is
            // partitioned, or they are those of another scheduler.
            let mayBeUnreachable =
                report != .gone
                && (inventory.isManuallyCordoned(number) || record.isClaimed(in: inventory.settings(of: number))
                    || state.sites[inventory.settings(of: number).site].cutOffSince != nil)
            guard node?.state.isLive != true, !mayBeUnreachable else { return }
            failures[record.name] = "Machine \(record.name) is lost."
            outputCopies.append(OutputCopyRecord(machine: record.name, keeper: record.name, until: now))
            if let order = inventory.fleet.receive(.lost, of: number, now: now.seconds) { apply(order) }
        case (.suspended, .gone) where inventory.settings(of: number).nodes.isEmpty:
            transition(number, as: .off, "Machine \(record.name) was removed at its provider.")
        case (.suspended, _) where isReachable,
            (.off, _) where isReachable && !inventory.settings(of: number).nodes.isEmpty:
            adopt(number, since: node?.since ?? now)
        default: break
        }
    }

    /// Adopts a machine that is running although autoscaling did not start it.
    private mutating func adopt(_ number: Int, since: Timestamp) {
        let record = inventory.records[number]
        let isKnown = state.machines[inventory.records[number].name] != nil
        // A machine that is shutting down may still renew its lease.
        guard !isKnown || since > record.since || now - record.since > inventory.settings(of: number).shutdownLimit
        else {
            return
        }
        if isKnown { inventory.records[number].manualOverride = .started }
        inventory.fleet.adopt(number, now: now.seconds)
        transition(number, as: .on, "Machine \(record.name) \(isKnown ? "was started by hand, and stays" : "is") on.")
    }

    private mutating func fail(_ event: Machine.Event, _ number: Int, _ text: String) {
        let message = text.hasSuffix(".") ? text : text + "."
        failures[inventory.records[number].name] = message
        histories[inventory.fleet.machines[number].classIndex].complaint = message
        receive(event, of: number, message)
    }

    private mutating func receive(_ event: Machine.Event, of number: Int, _ message: String) {
        let order = inventory.fleet.receive(event, of: number, now: now.seconds)
        transition(number, as: inventory.fleet.machines[number].power, message)
        if let order { apply(order) }
    }

    private mutating func transition(_ number: Int, as power: PowerState, _ message: String) {
        inventory.fleet.setPowerState(number, to: power, now: now.seconds)
        inventory.records[number].power = power
        inventory.records[number].since = now
        // Clear the token that identifies the machine at the provider. This pass may request a new machine of the same
        // name, which the provider must not mistake for the old machine.
        if power == .off { inventory.records[number].token = "" }
        // Store the message only after a failure or a manual action. Otherwise keep the reason for the start or stop,
        // which is more useful.
        if failures[inventory.records[number].name] != nil || inventory.records[number].manualOverride != nil {
            inventory.records[number].reason = message
        }
        audit(inventory.records[number], message)
    }

    private mutating func audit(_ machine: MachineRecord, _ message: String) {
        messages.append(message)
        reasons.append(Reason(.machineChanged, node: machine.name, names: ["class": machine.className]))
    }

    // MARK: Gateways

    /// Starts the gateways of the sites in which another machine runs or starts.
    ///
    /// A pause does not prevent that, because a machine without its gateway costs money and does no work.
    mutating func startGateways() {
        for classIndex in inventory.classes.indices {
            guard let user = inventory.gatewayUser(of: classIndex), inventory.fleet.classes[classIndex].isAvailable,
                !inventory.fleet.isBackingOff(classIndex, now: now.seconds)
            else { continue }
            for number in inventory.fleet.machines(of: classIndex) where inventory.fleet.isBelowMaximum(classIndex) {
                let machine = inventory.fleet.machines[number]
                guard !machine.power.isBilled, !machine.isScaleUpDisabled else { continue }
                apply(inventory.fleet.start(number, because: .gateway(for: user.rawValue), now: now.seconds))
            }
        }
    }

    /// Times the boots of the machines that have waited for a gateway from now, when they are requested.
    private mutating func restartClocks(behindGatewayOf classIndex: Int) {
        let name = inventory.classes[classIndex].name
        for (index, settings) in inventory.classes.enumerated()
        where state.machines.gatewayClass(for: settings)?.name == name && state.awaitsGateway(settings) {
            for number in inventory.fleet.machines(of: index) where inventory.records[number].power == .booting {
                inventory.fleet.setPowerState(number, to: .booting, now: now.seconds)
                inventory.records[number].since = now
            }
        }
    }

    // MARK: Actions that do not depend on demand

    /// Starts or stops a machine as an administrator, its provider, its scheduler or a renewal requires.
    mutating func applyForcedActions(_ number: Int) {
        let record = inventory.records[number]
        let machine = inventory.fleet.machines[number]
        let nowSeconds = now.seconds
        guard let reason = inventory.forcedReason(toStop: number) else {
            let settings = inventory.fleet.classes[machine.classIndex]
            if machine.power == .booting, record.isHeld == false, !record.suspends, record.manualOverride == nil {
                return apply(inventory.fleet.destroy(number, because: .released, now: nowSeconds))
            }
            guard !machine.power.isBilled, !machine.isScaleUpDisabled || record.manualOverride == .started,
                settings.isAvailable,
                !inventory.fleet.isBackingOff(machine.classIndex, now: nowSeconds),
                inventory.fleet.isBelowMaximum(machine.classIndex)
            else { return }
            if record.manualOverride == .started {
                apply(inventory.fleet.start(number, because: .asked, now: nowSeconds))
            } else if record.isHeld == true, inventory.fleet.startableCount(of: machine.classIndex) > 0 {
                apply(inventory.fleet.start(number, because: .held, now: nowSeconds))
            } else if machine.power == .suspended, !settings.isPaused, isDueForRenewal(number) {
                apply(inventory.fleet.start(number, because: .renewal, now: nowSeconds))
            }
            return
        }
        let settings = inventory.settings(of: number)
        let suspends = inventory.fleet.classes[machine.classIndex].wakeSeconds != nil
        let keepsDisk = reason == .asked && suspends || reason == .maximum && !settings.nodes.isEmpty
        switch machine.power {
        case .on, .draining:
            apply(ScalingOrder(machine: number, action: keepsDisk ? .suspend : .destroy, reason: reason))
        // A booting machine whose disk is to be kept is suspended after it has joined.
        case .booting where !(keepsDisk && record.suspends), .suspended where reason == .maximum:
            apply(inventory.fleet.destroy(number, because: reason, now: nowSeconds))
        case .booting, .suspended, .off, .stopping: break
        }
    }

    /// Whether to wake a suspended machine to renew its certificate.
    ///
    /// If the machine has been awake since the renewal became due, then the renewal has failed. The next attempt is
    /// delayed, because retrying at once would keep the machine on forever.
    private func isDueForRenewal(_ number: Int) -> Bool {
        let record = inventory.records[number]
        let settings = inventory.settings(of: number)
        guard let due = state.node(record.name)?.certificateRenewalTime, due < now,
            !state.issuers(for: settings).isEmpty
        else {
            return false
        }
        return record.since < due || state.machines[record.name] == nil
            || now - record.since >= min(.seconds(6 * 3600), settings.certificateLife / 20)
    }

    // MARK: Orders

    /// Writes an order into the machine's record; a stop order for a running machine becomes a drain first.
    mutating func apply(_ order: ScalingOrder) {
        let number = order.machine
        var record = inventory.records[number]
        var order = order
        switch order.action {
        case .undrain: return
        case .start, .wake:
            record.power = .booting
            record.since = now
            record.suspends = order.action == .wake
        case .drain, .suspend, .destroy:
            stoppingMachines.insert(number)
            if record.power == .on, order.reason != .lost {
                record.power = .draining
                record.drained = now
                order.action = .drain
                break
            }
            if record.power == .draining, order.reason != .lost, order.action == .drain || !mayStop(record) { return }
            if order.reason == .lost, state.node(record.name)?.labels.contains(NodeRecord.keptOutputLabel) == true {
                audit(record, "The output that \(record.name) could not store is lost with it.")
            }
            record.power = .stopping
            record.since = now
            record.suspends = order.action == .suspend
        }
        if case .jobs(let first, let count, let ready) = order.reason {
            let id = JobID(rawValue: String(first.prefix { $0 != "+" }))
            let name = (state.job(id) ?? state.implicitTask(id))?.specification.name ?? id.rawValue
            order.reason = .jobs(first: name, count: count, ready: ready)
        }
        if case .idle = order.reason, inventory.settings(of: number).isExternal == true { order.reason = .released }
        record.reason = inventory.fleet.message(for: order)
        if case .notJoined(let limit) = order.reason {
            let failureMessage =
                "Machine \(record.name) has not joined within \(Duration.seconds(saturating: limit).text)."
            failures[record.name] = failureMessage
            histories[inventory.fleet.machines[number].classIndex].complaint = failureMessage
        }
        audit(record, record.reason)
        inventory.records[number] = record
    }

    /// Whether a draining machine can stop without losing anything; records the blocker if not.
    private mutating func mayStop(_ record: MachineRecord) -> Bool {
        func blocked(_ condition: String) -> Bool {
            blockedStops.append("Machine \(record.name) will be stopped when \(condition).")
            return false
        }
        if let job = state.jobsLeft(on: record.name).first {
            return blocked("its jobs have migrated or ended, such as '\(job.specification.name)'")
        }
        if record.reclaimed == nil, state.machines.settings(record.className).map(record.isClaimed) == true {
            return blocked("its scheduler has released it")
        }
        let classIndex = inventory.classes.firstIndex { $0.name == record.className }
        if record.reclaimed == nil, let user = classIndex.flatMap({ inventory.gatewayUser(of: $0) }),
            !inventory.records.contains(where: { $0.className == record.className && $0.power == .on })
        {
            return blocked("the machines that it is the gateway for have stopped, such as \(user)")
        }
        if observation.voters.contains(record.name) { return blocked("it is no longer a voter") }
        if let job = state.jobs(in: .checkpointOn(record.name)).first(where: { needsCheckpoint($0, on: record.name) }) {
            return blocked("a permanent node has a copy of the checkpoint of '\(job.specification.name)'")
        }
        if state.datasetHeldOnly(by: record.name) != nil {
            return blocked("a permanent node has a copy of its datasets")
        }
        let keepsOutput = state.node(record.name)?.labels.contains(NodeRecord.keptOutputLabel) == true
        guard case .outputEvacuated(let keeper) = observation.reports[MachinePhaseID(record)] else {
            return blocked("the output of its jobs is fetched")
        }
        outputCopies.append(OutputCopyRecord(machine: record.name, keeper: keeper ?? record.name, until: now))
        if keeper == nil { audit(record, "The output of the jobs on \(record.name) could not be fetched.") }
        if keeper == nil, keepsOutput { audit(record, "That includes results which could not be stored.") }
        return true
    }

    /// Whether a node has the only safe copy of a checkpoint that a job needs.
    ///
    /// Copies on other draining machines do not count, because those may stop in the same pass.
    private func needsCheckpoint(_ job: JobRecord, on node: NodeID) -> Bool {
        guard job.keepsCheckpoint || job.state == .suspended || job.checkpoints.resumption != nil,
            let newest = job.checkpoints.newestGood
        else {
            return false
        }
        return newest.holders.contains(node)
            && !newest.holders.contains { state.node($0).map { $0.state == .active && !$0.isDraining } ?? false }
    }

    /// The changes to replicate, or nil if none is worth a write; `token` generates the token of a new machine.
    mutating func decision(warnings: [BudgetWarning], token: () throws -> String) rethrows -> MachineDecision? {
        var decision = MachineDecision(revision: state.machines.revision, time: now)
        for (number, var record) in inventory.records.enumerated() {
            if record.power == .draining, !stoppingMachines.contains(number) {
                record.power = .on
                record.reason = "Keep \(record.name): it is needed again."
                audit(record, record.reason)
            }
            if record.power.isBilled, record.token.isEmpty { record.token = try token() }
            if record != state.machines.record(record.name, of: inventory.settings(of: number), at: now) {
                decision.machines.append(record)
            }
        }
        decision.sentences = messages + warnings.map { "Class \($0.message)" }
        decision.keepers = outputCopies
        decision.reasons = reasons + warnings.map { Reason(.budgetWarning, names: ["class": $0.className]) }
        for (classIndex, settings) in inventory.classes.enumerated() {
            let isPaid =
                settings.price > 0
                && inventory.fleet.machines(of: classIndex).contains { inventory.records[$0].power.isBilled }
            let isDue = isPaid && now.seconds - (histories[classIndex].chargedUntil ?? 0) >= Self.chargePeriod
            guard isDue || !warnings.isEmpty || decision.machines.contains(where: { $0.className == settings.name })
            else { continue }
            inventory.fleet.write(classIndex, into: &histories[classIndex], now: now.seconds)
            decision.histories[settings.name] = histories[classIndex]
        }
        return decision.histories.isEmpty ? nil : decision
    }
}
