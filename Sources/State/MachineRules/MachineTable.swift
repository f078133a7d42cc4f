package import ClusterModel
package import StateCore

/// The machine classes and the autoscaled machines of a cluster.
package struct MachineTable: Sendable, Codable, Equatable {
    /// The maximum number of machines in one class, and before state format 11 in all classes together.
    package static let machineLimit = 1000
    /// The maximum number of machines in all classes together, which stays below the limit of nodes.
    package static let totalMachineLimit = 10_000
    /// The maximum number of classes.
    package static let classLimit = 64
    /// The author of autoscaling decisions in the audit log.
    package static let author = "scaling"
    /// The label by which a node is known as a machine of a class.
    package static let classLabel = "godwit-class"

    /// The random tag that marks this cluster's machines at their providers; empty until the first class is created.
    package private(set) var owner = ""
    /// The cluster's name in certificates.
    package private(set) var cluster = ClusterID(rawValue: "")
    /// A counter that increases with each change.
    package private(set) var revision: UInt64 = 0
    /// The machine classes, sorted by name.
    package private(set) var classes: [ClassSettings] = []
    /// The history of each class, by class name.
    package private(set) var histories: [String: ClassHistory] = [:]
    /// The machine records, sorted by name.
    ///
    /// A machine that has never been on needs no record.
    package private(set) var all: [MachineRecord] = []
    /// The locations of stopped machines' job output, oldest first.
    private var keepers: [OutputCopyRecord] = []

    package init() {}

    /// A table with only these classes and machines, which must be in the order of their names.
    package func excerpt(classes: [ClassSettings], machines: [MachineRecord]) -> MachineTable {
        var table = MachineTable()
        table.owner = owner
        table.cluster = cluster
        table.classes = classes
        table.all = machines
        return table
    }

    /// The record of a machine.
    package subscript(name: NodeID) -> MachineRecord? {
        let position = all.firstSortedIndex { $0.name >= name }
        return position < all.count && all[position].name == name ? all[position] : nil
    }

    /// The classes and machines of one owner.
    package func restricted(to user: UserID) -> MachineTable {
        var table = MachineTable()
        table.owner = owner
        table.cluster = cluster
        table.classes = classes.filter { $0.owner == user }
        let names = Set(table.classes.map(\.name))
        table.histories = histories.filter { names.contains($0.key) }
        table.all = names.isEmpty ? [] : all.filter { names.contains($0.className) }
        return table
    }

    /// The class with this name.
    package func settings(_ name: String) -> ClassSettings? { classes.first { $0.name == name } }

    /// The names of the machines that were added, removed or changed, sorted.
    package func changed(since before: MachineTable) -> [NodeID] {
        var old = 0
        var new = 0
        var names = [NodeID]()
        while old < before.all.count, new < all.count {
            let oldName = before.all[old].name
            let newName = all[new].name
            if before.all[old] != all[new] { names.append(min(oldName, newName)) }
            if oldName <= newName { old += 1 }
            if newName <= oldName { new += 1 }
        }
        return names + (before.all[old...] + all[new...]).map(\.name)
    }

    /// The class of a node; nil for a permanent node.
    package func settings(of node: NodeID) -> ClassSettings? { self[node].flatMap { settings($0.className) } }

    /// The class of the gateways that the machines of a class depend on; nil if they depend on none.
    package func gatewayClass(for settings: ClassSettings) -> ClassSettings? {
        guard settings.isGateway == nil, settings.owner == nil else { return nil }
        return classes.first { $0.isGateway == true && $0.site == settings.site }
    }

    /// The names of all machines that a class may have or still has.
    package func machineNames(of settings: ClassSettings) -> [NodeID] {
        guard settings.nodes.isEmpty else { return settings.nodes }
        let existingMachines = all.lazy.filter { $0.className == settings.name && $0.power != .off }
        let count = existingMachines.compactMap { settings.number(of: $0.name) }.reduce(settings.maximum) {
            max($0, $1 + 1)
        }
        return (0..<count).map(settings.machineName)
    }

    /// The placement order of a machine among all machines, with the cheapest vCPUs first.
    package func rank(of node: NodeID, in settings: ClassSettings) -> Int {
        func key(_ one: ClassSettings) -> (Double, String) { (one.price / one.vcpus.rawValue, one.name) }
        return classes.count { key($0) < key(settings) } * Self.machineLimit + (settings.number(of: node) ?? 0)
    }

    /// The node with a copy of the output of a job that was placed on `machine` at `moment`; nil if none is recorded.
    package func outputCopyNode(of machine: NodeID, since moment: Timestamp) -> NodeID? {
        keepers.first { $0.machine == machine && moment < $0.until }?.keeper
    }

    /// The latest record of where a machine's job output was copied.
    package func lastOutputCopy(of machine: NodeID) -> OutputCopyRecord? { keepers.last { $0.machine == machine } }

    // MARK: Classes

    /// Makes or changes a class; `nodes` are the cluster's nodes.
    package mutating func set(
        _ new: ClassSettings,
        cluster: ClusterID,
        draw: String,
        beside nodes: [NodeID],
        limit: Int = totalMachineLimit
    ) throws(Refusal) {
        try new.check()
        let old = settings(new.name)
        let others = classes.filter { $0.name != new.name }
        let available = limit - others.reduce(0) { $0 + machineNames(of: $1).count }
        guard others.count < Self.classLimit, max(new.maximum, new.nodes.count) <= available else {
            throw Refusal(
                .exhausted,
                "A cluster has at most \(Self.classLimit) classes with \(limit) machines in all, of which "
                    + "\(available) are left. Lower a maximum, or remove a class."
            )
        }
        try requireUniqueNames(new, beside: others, nodes)
        if new.isGateway == true, let other = others.first(where: { $0.isGateway == true && $0.site == new.site }) {
            throw Refusal(
                .conflict,
                "Site \(new.site) has the gateway class \(other.name). Raise its --maximum instead."
            )
        }
        if let old {
            let isSame =
                old.provider == new.provider && old.site == new.site && old.nodes.isEmpty == new.nodes.isEmpty
                && old.isGateway == new.isGateway
            try removeRecords(old) { !isSame || old.isExternal != new.isExternal || new.number(of: $0) == nil }
            // Drop the manual starts of machines whose index is beyond the new maximum. They would use up the allowance
            // of other machines, and would start unexpectedly if the maximum were raised later.
            for position in all.indices where new.nodes.isEmpty && all[position].manualOverride == .started {
                if new.number(of: all[position].name) ?? -1 >= new.maximum { all[position].manualOverride = nil }
            }
            for position in all.indices where new.nodes.isEmpty && !all[position].power.isBilled {
                if new.number(of: all[position].name) ?? -1 >= new.maximum { all[position].isHeld = nil }
            }
            var history = histories[new.name] ?? ClassHistory()
            if old.boot != new.boot {
                history.boot = nil
                history.wake = nil
            }
            history.vcpus = nil
            history.memory = nil
            history.gpus = nil
            // The new settings may fix the last failure, so the backoff ends.
            history.pausedUntil = 0
            if (old.dayBudget, old.monthBudget) != (new.dayBudget, new.monthBudget) {
                for index in history.spendings.indices { history.spendings[index].hasWarned = false }
            }
            histories[new.name] = history
        }
        var new = new
        new.isPaused = old?.isPaused ?? false
        classes = (others + [new]).sorted { $0.name < $1.name }
        if owner.isEmpty {
            self.cluster = cluster
            owner = "\(cluster.rawValue.prefix(30))-\(draw.prefix(16))"
        }
        revision += 1
    }

    private func requireUniqueNames(
        _ new: ClassSettings,
        beside others: [ClassSettings],
        _ nodes: [NodeID]
    ) throws(Refusal) {
        for other in others {
            let shared =
                new.nodes.first { other.number(of: $0) != nil } ?? other.nodes.first { new.number(of: $0) != nil }
            if let shared {
                throw Refusal(.conflict, "Node \(shared) is a machine of class \(other.name). Choose another name.")
            }
            if let agent = new.via.first(where: { other.number(of: $0) != nil })
                ?? other.via.first(where: { new.number(of: $0) != nil })
            {
                throw Refusal(
                    .conflict,
                    "Node \(agent) cannot both call a provider and be an autoscaled machine. Change --via."
                )
            }
        }
        guard new.nodes.isEmpty, let taken = nodes.first(where: { new.number(of: $0) != nil && self[$0] == nil }) else {
            return
        }
        throw Refusal(.conflict, "Node \(taken) has the name of a machine of this class. Give the class another name.")
    }

    /// Charges core hours that were used outside a class's machines to the class's daily and monthly spending.
    package mutating func charge(coreHours: Double, to settings: ClassSettings, at time: Timestamp) {
        let amount = coreHours * settings.price / max(1, settings.vcpus.rawValue.rounded(.up))
        let ends = [Double(time.day + 1) * 86400, time.calendarMonth.upperBound.seconds]
        var history = histories[settings.name] ?? ClassHistory()
        history.spendings = ends.enumerated().map { index, end in
            let currentPeriod = history.spendings.dropFirst(index).first.flatMap { time.seconds < $0.end ? $0 : nil }
            return .init(
                amount: (currentPeriod?.amount ?? 0) + amount,
                end: currentPeriod?.end ?? end,
                hasWarned: currentPeriod?.hasWarned ?? false
            )
        }
        histories[settings.name] = history
        revision += 1
    }

    /// Removes a class that has no machine any more.
    package mutating func remove(_ name: String) throws(Refusal) {
        try removeRecords(requireClass(name)) { _ in true }
        classes.removeAll { $0.name == name }
        histories[name] = nil
        revision += 1
    }

    /// Deletes machine records, unless that would leave a machine at its provider that nothing manages any more.
    private mutating func removeRecords(_ settings: ClassSettings, where isSelected: (NodeID) -> Bool) throws(Refusal) {
        let selected = all.filter { $0.className == settings.name && isSelected($0.name) }
        let hasFixedNodes = !settings.nodes.isEmpty
        if let remaining = selected.first(where: {
            hasFixedNodes ? [.booting, .stopping].contains($0.power) : $0.power != .off
        }) {
            let options = settings.minimum > 0 ? "--minimum 0 --maximum 0" : "--maximum 0"
            let remedy =
                hasFixedNodes
                ? "Try again when that has finished" : "`godwit scale set \(settings.name) \(options)` first"
            throw Refusal(.conflict, "Machine \(remaining.name) is \(remaining.power.rawValue). \(remedy).")
        }
        all.removeAll { $0.className == settings.name && isSelected($0.name) }
    }

    /// The class with this name; throws a refusal that suggests a similar name if there is none.
    package func requireClass(_ name: String) throws(Refusal) -> ClassSettings {
        if let settings = settings(name) { return settings }
        let name = String(name.prefix(70))
        let names = classes.map(\.name) + all.map(\.name.rawValue)
        let hint = closestText(to: name, among: names).map { " Did you mean '\($0)'?" } ?? ""
        throw Refusal(.notFound, "There is no class or machine '\(name)'.\(hint) `godwit scale status` shows all.")
    }

    // MARK: Manual scaling

    /// Records a manual operation for the leader to carry out, and returns the message for the audit log.
    package mutating func scale(
        _ verb: ScaleVerb,
        _ name: String,
        count: Int,
        at time: Timestamp
    ) throws(Refusal) -> String {
        let node = NodeID(rawValue: name)
        let machineClass = settings(name) == nil ? classes.first { machineNames(of: $0).contains(node) } : nil
        let selectedClasses =
            if let machineClass { [machineClass] } else if name.isEmpty { classes } else { [try requireClass(name)] }
        defer { revision += 1 }
        switch (verb, machineClass) {
        case (.start, _) where !name.isEmpty:
            let names = try startableMachines(count, of: selectedClasses[0], only: machineClass.map { _ in node })
            for name in names { setOverride(.started, on: name, of: selectedClasses[0], at: time) }
            return "Asked to start \(names.map(\.rawValue).joined(separator: ", "))."
        case (.stop, let machineClass?):
            setOverride(.stopped, on: node, of: machineClass, at: time)
            return "Asked to stop \(node)."
        case (.resume, let machineClass?):
            setOverride(nil, on: node, of: machineClass, at: time)
            return "Returned \(node) to autoscaling."
        case (.pause, nil), (.resume, nil):
            for index in classes.indices where selectedClasses.contains(classes[index]) {
                classes[index].isPaused = verb == .pause
                guard verb == .resume else { continue }
                histories[classes[index].name]?.pausedUntil = 0
                for position in all.indices where all[position].className == classes[index].name {
                    all[position].manualOverride = nil
                }
            }
            return "\(verb == .pause ? "Paused" : "Resumed") the scaling of \(name.isEmpty ? "all classes" : name)."
        default:
            let wanted = verb == .stop ? "a machine" : verb == .pause ? "a class" : "a class or a machine"
            throw Refusal(.invalid, "Name \(wanted) to \(verb.rawValue); `godwit scale status` shows all.")
        }
    }

    /// Records that an external scheduler needs machines or has finished with them, and returns the audit message.
    package mutating func hold(_ names: [NodeID], isHeld: Bool, at time: Timestamp) throws(Refusal) -> String {
        guard (1...Self.machineLimit).contains(names.count) else {
            throw Refusal(.invalid, "Name 1 to \(Self.machineLimit) machines.")
        }
        var records: [MachineRecord] = []
        for name in names {
            guard let settings = classes.first(where: { $0.number(of: name) != nil }), settings.isExternal == true
            else {
                throw Refusal(
                    .notFound,
                    "'\(name.rawValue.prefix(70))' is not a machine of a class with --external. `godwit scale status` "
                        + "shows all classes."
                )
            }
            let isSurplus = settings.nodes.isEmpty && settings.number(of: name) ?? 0 >= settings.maximum
            guard !isHeld || !isSurplus || self[name]?.power.isBilled == true else {
                throw Refusal(
                    .exhausted,
                    "Class \(settings.name) has no machine \(name), since its maximum is \(settings.maximum). Raise "
                        + "that with `godwit scale set \(settings.name) --maximum`."
                )
            }
            var changed = record(name, of: settings, at: time)
            changed.isHeld = isHeld
            records.append(changed)
        }
        for changed in records { upsert(changed) }
        revision += 1
        let rest = names.count > 20 ? " and \(names.count - 20) more" : ""
        return "\(isHeld ? "Held" : "Released") \(names.prefix(20).map(\.rawValue).joined(separator: ", "))\(rest)."
    }

    private func startableMachines(_ count: Int, of settings: ClassSettings, only: NodeID?) throws(Refusal) -> [NodeID]
    {
        if let only, let record = self[only], record.power.isBilled || record.manualOverride == .started,
            !settings.nodes.isEmpty || settings.number(of: only) ?? 0 < settings.maximum
        {
            return [only]
        }
        let taken = all.filter { $0.className == settings.name && ($0.power.isBilled || $0.manualOverride == .started) }
            .map(\.name)
        let usable = settings.nodes.isEmpty ? (0..<settings.maximum).map(settings.machineName) : settings.nodes
        let free = usable.filter { !taken.contains($0) && (only ?? $0) == $0 }
        let available = min(free.count, settings.maximum - taken.count)
        guard (1...max(1, available)).contains(count), available > 0 else {
            throw Refusal(
                .exhausted,
                "Class \(settings.name) can start \(max(0, available)) more of at most \(settings.maximum) machines. Ask "
                    + "for at most that many, or raise its maximum with `godwit scale set \(settings.name) --maximum`."
            )
        }
        // Suspended machines start faster.
        let asleep = free.filter { self[$0]?.power == .suspended }
        let off = free.filter { self[$0]?.power != .suspended }
        return Array((asleep + off).prefix(count))
    }

    private mutating func setOverride(
        _ manualOverride: MachineRecord.ManualOverride?,
        on name: NodeID,
        of settings: ClassSettings,
        at time: Timestamp
    ) {
        var record = record(name, of: settings, at: time)
        record.manualOverride = manualOverride
        upsert(record)
    }

    /// The record of a machine, or a default one if it has never run.
    package func record(_ name: NodeID, of settings: ClassSettings, at time: Timestamp) -> MachineRecord {
        if let record = self[name] { return record }
        var record = MachineRecord(name, of: settings.name, at: time)
        if !settings.nodes.isEmpty { record.power = .suspended }
        return record
    }

    // MARK: Autoscaling and machine reports

    /// Applies a decision of the autoscaler, unless the table has changed since it was read.
    package mutating func applyDecision(_ decision: MachineDecision) throws(Refusal) {
        guard decision.revision == revision else { throw Refusal(.stale, "The machines have changed meanwhile.") }
        for var record in decision.machines {
            if record.power == .off { record.token = "" }
            // One autoscaler pass may both destroy a machine and request a new machine of the same name, which must not
            // inherit the old key.
            if record.token != self[record.name]?.token { record.key = nil }
            if record.power != .draining {
                record.drained = nil
                record.reclaimed = nil
            }
            upsert(record)
        }
        histories.merge(decision.histories) { $1 }
        for new in decision.keepers {
            let machineEntries = keepers.indices.filter { keepers[$0].machine == new.machine }
            // At most eight records are kept per machine. Output goes to a different node only after a leader change,
            // so the oldest of eight is far older than any retained job.
            if let surplus = machineEntries.last.flatMap({
                keepers[$0].keeper == new.keeper ? $0 : machineEntries.count >= 8 ? machineEntries[0] : nil
            }) {
                keepers.remove(at: surplus)
            }
            keepers.append(new)
        }
        revision += 1
    }

    /// Binds a booting machine to the public key in its certificate request, and returns whether anything changed.
    package mutating func enrol(_ name: NodeID, token: String, key: String) throws(Refusal) -> Bool {
        guard var record = self[name], record.power == .booting, record.token == token else {
            throw Refusal(.conflict, "The cluster does not expect this machine \(name). Stop it.")
        }
        guard record.key ?? key == key, key.utf8.count <= 4096 else {
            throw Refusal(
                .conflict,
                "Machine \(name) already has a certificate for another key. Tell an administrator."
            )
        }
        guard record.key == nil else { return false }
        record.key = key
        upsert(record)
        revision += 1
        return true
    }

    /// Records that a provider takes a machine back, and returns whether anything changed.
    package mutating func reclaim(_ name: NodeID, at time: Timestamp) -> Bool {
        guard var record = self[name], [.on, .draining].contains(record.power), record.reclaimed == nil else {
            return false
        }
        record.power = .draining
        record.drained = record.drained ?? time
        record.reclaimed = time
        let isPilot = settings(record.className)?.timeLimit != nil
        record.reason = "Drain \(name): \(isPilot ? "its allocation ends" : "its provider reclaims it")."
        upsert(record)
        revision += 1
        return true
    }

    private mutating func upsert(_ record: MachineRecord) {
        let position = all.firstSortedIndex { $0.name >= record.name }
        if self[record.name] == nil { all.insert(record, at: position) } else { all[position] = record }
    }
}
