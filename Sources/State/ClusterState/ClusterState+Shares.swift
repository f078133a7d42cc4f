import JobModel

// Applies commands for accounts, queues, reservations and labels, and updates the affected nodes.
extension ClusterState {
    /// The current and past resource usage of each account.
    package var usage: UsageLedger { jobTable.usage }

    /// Checks a job control operation without applying it.
    package func check(_ control: JobControl, for record: JobRecord) throws(Refusal) {
        try jobTable.check(control, for: record, shares: shares, in: context)
    }

    mutating func accept(_ command: ShareCommand) throws(Refusal) -> Acceptance {
        switch command {
        case .removeQueue(let name, _, _):
            try requireUnused("queue", name) { $0.specification.scheduling.queue == name }
        case .removeAccountShare(let name, _, _):
            try requireUnused("account", name) { $0.shareAccount == name && $0.submitter.rawValue != name.rawValue }
        // Refuse to reuse the name of an ended reservation while jobs still name it, because they could then use the
        // new reservation regardless of their account.
        case .reserve(let new, _, let time) where shares.reservation(new.name).map({ $0.end > time }) != true:
            try requireUnused("reservation", new.name) { $0.specification.scheduling.reservation == new.name }
        case .setLicence(let name, .none, _, _): try requireUnused(licence: name)
        default: break
        }
        if command.needsSchedulingNames, !has(.schedulingNames) {
            throw upgradeNeeded(to: StateFeature.schedulingNames.version)
        }
        try shares.apply(recordingMembers(of: command), usage: &jobTable.usage, audit: &auditLog)
        var acceptance = Acceptance()
        acceptance.changedNodes = syncLabelsAndQueues()
        return acceptance
    }

    /// Updates the records of all nodes, and returns those that changed.
    mutating func syncLabelsAndQueues() -> [NodeID] { nodes.map(\.node).filter { syncLabelsAndQueues($0) } }

    /// Writes a node's labels and queues into its record, and returns whether anything changed.
    mutating func syncLabelsAndQueues(_ node: NodeID, to plannedClass: ClassSettings? = nil) -> Bool {
        let settings = plannedClass ?? machines.settings(of: node)
        var classLabels = settings.map { $0.labels + [.init(key: MachineTable.classLabel, value: $0.name)] } ?? []
        if settings?.isExternal == true { classLabels.append(NodeRecord.externalLabel) }
        let user = nodeTable[node]?.owner?.user ?? plannedClass?.owner
        let ownerLabels = user.map { [Label(key: NodeOwner.labelKey, value: $0.rawValue)] } ?? []
        let assignedLabels = shares.labels(of: node) + classLabels + ownerLabels
        let all = assignedLabels + (nodeTable[node]?.labels ?? [])
        let hasNewOwner = user.map { nodeTable.setOwner(node, to: owner($0)) }
        let isChanged = nodeTable.setPlacementAttributes(
            node,
            labels: assignedLabels,
            queues: shares.queues.filter { $0.isServed(by: all) }.map(\.name),
            rank: settings.map { machines.rank(of: node, in: $0) }
        )
        return isChanged || hasNewOwner == true
    }

    private func requireUnused(_ noun: String, _ name: some Identifier, by uses: (JobRecord) -> Bool) throws(Refusal) {
        guard let job = jobs(in: .live).first(where: uses)?.specification.name else { return }
        throw Refusal(
            .conflict,
            "Job '\(job)' uses \(noun) '\(name)'. Let it end, or if it waits give `godwit job update \(job)` the option `--\(noun) none`."
        )
    }
}
