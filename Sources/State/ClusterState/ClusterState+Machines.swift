package import JobModel

// Applies autoscaling commands, and keeps each node in step with the power state of its machine: a stopping machine is
// drained, and a destroyed one leaves the cluster and loses its certificate.
extension ClusterState {
    /// A copy of the state with these nodes added or replaced, to simulate placement on planned machines.
    package func withPlannedNodes(_ plannedNodes: [(node: NodeRegistration, settings: ClassSettings)]) -> ClusterState {
        var copy = self
        copy.nodeTable.replace(plannedNodes.map { NodeRecord($0.node) })
        for (registration, settings) in plannedNodes { _ = copy.syncLabelsAndQueues(registration.node, to: settings) }
        return copy
    }

    /// Whether a node is an autoscaled machine that is off, booting or stopping.
    package func isExpectedOffline(_ node: NodeID) -> Bool {
        machines[node].map { $0.power != .on && $0.power != .draining } ?? false
    }

    mutating func accept(_ command: MachineCommand) throws(Refusal) -> Acceptance {
        // Works on a copy, because a refusal may follow the first change.
        var next = self
        let acceptance = try next.execute(command)
        self = next
        return acceptance
    }

    private mutating func execute(_ command: MachineCommand) throws(Refusal) -> Acceptance {
        var acceptance = Acceptance()
        let before = machines
        switch command {
        case .setClass(let settings, let cluster, let draw, let user, let time):
            let existingNodes = nodes.filter { $0.state != .left }.map(\.node)
            let limit = has(.workerViews) ? MachineTable.totalMachineLimit : MachineTable.machineLimit
            try machines.set(settings, cluster: cluster, draw: draw, beside: existingNodes, limit: limit)
            auditLog.add(
                "Class \(settings.name) is set: \(settings.minimum) to \(settings.maximum) machines of provider "
                    + "\(settings.provider) at site \(settings.site), \(settings.formatMoney(settings.price)) an hour.",
                by: user.rawValue,
                at: time
            )
        case .removeClass(let name, let user, let time):
            try machines.remove(name)
            auditLog.add("Class \(name) is removed.", by: user.rawValue, at: time)
        case .scale(let verb, let name, let count, let user, let time):
            auditLog.add(try machines.scale(verb, name, count: count, at: time), by: user.rawValue, at: time)
        case .holdMachines(let names, let isHeld, let user, let time):
            auditLog.add(try machines.hold(names, isHeld: isHeld, at: time), by: user.rawValue, at: time)
        case .decideMachines(let decision):
            try machines.applyDecision(decision)
            for (index, text) in decision.sentences.enumerated() {
                let reason = decision.reasons?.dropFirst(index).first
                auditLog.add(text, reason: reason, by: MachineTable.author, at: decision.time)
            }
        case .enrol(let name, let token, let key, let time):
            guard try machines.enrol(name, token: token, key: key) else { break }
            auditLog.add(machine: name, "Machine \(name) gets its certificate.", at: time)
        case .reclaim(let name, let time):
            guard machines.reclaim(name, at: time) else { break }
            auditLog.add(machine: name, machines[name]?.reason ?? "", at: time)
        case .withdrawGuarantee(let job, let text, let end, let time):
            return try jobTable.withdrawAdmission(of: job, text, end: end, at: time, in: context)
        case .admitDeadline(let job, let text, let end, let time):
            return try jobTable.admitDeadline(of: job, text, end: end, at: time, in: context)
        }
        let changed = machines.changed(since: before)
        for name in changed {
            try applyPowerChange(name, from: before[name], at: command.time ?? .epoch, into: &acceptance)
        }
        // Update only the changed nodes, unless a class has changed. Every agent applies several commands for each
        // machine that starts, so visiting every node each time would be too slow.
        let affectedNodes = before.classes == machines.classes ? changed.filter { node($0) != nil } : nodes.map(\.node)
        acceptance.changedNodes = Set(acceptance.changedNodes + affectedNodes.filter { syncLabelsAndQueues($0) })
            .sorted()
        assert(
            areNodeRecordsCurrent,
            "earlier releases bind every node here, and all members must come to the same state"
        )
        acceptance.changed = Set(acceptance.changed).sorted()
        return acceptance
    }

    /// Whether every node's labels, queues and machine class rank are up to date.
    private var areNodeRecordsCurrent: Bool {
        var copy = self
        return !nodes.contains { copy.syncLabelsAndQueues($0.node) }
    }

    private mutating func applyPowerChange(
        _ name: NodeID,
        from old: MachineRecord?,
        at time: Timestamp,
        into acceptance: inout Acceptance
    ) throws(Refusal) {
        let new = machines[name]
        let author = UserID(rawValue: "leader")
        guard old?.power != new?.power || old?.suspends != new?.suspends else { return }
        let isRegistered = node(name).map { $0.state != .left } ?? false
        if new?.power == .stopping, node(name)?.state == .active, !jobsLeft(on: name).isEmpty {
            throw Refusal(.stale, "Machine \(name) has a job again.")
        }
        let isGone = new?.token != old?.token || new?.power == .stopping && new?.suspends == false
        if isGone, old?.key != nil, let settings = machines.settings(of: name) {
            guard old?.power != .stopping || old?.suspends == true else { return }
            if isRegistered {
                let departure = NodeDeparture(node: name, by: author, abandonsCheckpoints: true, time: time)
                acceptance.append(try accept(.nodeLeft(departure)))
            }
            let identity = "spiffe://\(machines.cluster)/site/\(settings.site)/node/\(name)"
            let revocation = Revocation(
                .identity(identity),
                by: author,
                time: time,
                reason: "its machine was destroyed"
            )
            do {
                acceptance.append(
                    try trustRecords.apply(.revoke(revocation), keys: &keys, neededKeys: { [] }, audit: &auditLog)
                )
            } catch {
                // A full revocation list must not prevent machines from stopping.
                auditLog.add(machine: name, "The certificate of \(name) is not revoked. \(error)", at: time)
            }
            return
        }
        guard isRegistered else { return }
        switch new?.power {
        case .draining, .stopping:
            acceptance.append(try accept(.drain(node: name, restartsJobs: false, by: author, time: time)))
        // Only a power change uncordons the node, so an administrator's cordon otherwise stays.
        case .on where old != nil, nil where old?.power != .on:
            acceptance.append(try accept(.undrain(node: name, by: author, time: time)))
        default: break
        }
    }
}

extension AuditLog {
    fileprivate mutating func add(machine name: NodeID, _ message: String, at time: Timestamp) {
        add(message, reason: Reason(.machineChanged, node: name), by: MachineTable.author, at: time)
    }
}
