import JobModel
import ClusterState
import Elasticity
import Queueing

/// The stored machine records, loaded into a `Fleet` for one autoscaling pass.
///
/// A machine that is draining because it is idle or over budget appears to the fleet as on. Each pass must therefore
/// decide again to stop it, and the drain ends as soon as a job needs the machine.
struct MachineInventory {
    private static let networkTimeout = Duration.seconds(30)

    @Boxed private(set) var state: ClusterState
    let now: Timestamp
    /// The settings of each class, in the fleet's order.
    let classes: [ClassSettings]
    var fleet: Fleet
    /// The record of each machine, in the fleet's order.
    var records: [MachineRecord]

    init(
        _ state: ClusterState,
        observation: MachineObservation = MachineObservation(),
        lastUsed: [NodeID: Timestamp] = [:],
        now: Timestamp
    ) {
        let table = state.machines
        self.state = state
        self.now = now
        classes = table.classes
        fleet = Fleet(
            classes.map { MachineClass($0, in: state, mayFreeze: !observation.ignoresPauses) },
            now: now.seconds
        )
        records = fleet.machines.map {
            table.record(NodeID(rawValue: $0.name), of: table.classes[$0.classIndex], at: now)
        }
        for classIndex in classes.indices {
            fleet.restore(table.histories[classes[classIndex].name] ?? ClassHistory(), of: classIndex)
        }
        let gatewayUsers = classes.indices.map(gatewayUser)
        for (number, record) in records.enumerated() {
            let isRelaying = gatewayUsers[fleet.machines[number].classIndex] != nil
            let node = state.node(record.name)
            let mustStop = forcedReason(toStop: number) != nil
            var effectiveRecord = record
            if record.power == .on || record.power == .draining { effectiveRecord.power = mustStop ? .draining : .on }
            let isRenewing =
                node?.certificateRenewalTime.map {
                    $0 <= now && now < record.since + settings(of: number).effectiveBootTimeout
                } ?? false
            let isNameInUse = record.power == .off && settings(of: number).nodes.isEmpty && node?.state.isLive == true
            fleet.restore(
                effectiveRecord,
                as: number,
                lastUsed: (isRelaying ? now : lastUsed[record.name] ?? now).seconds,
                isScaleDownDisabled: mustStop || record.manualOverride == .started || isManuallyCordoned(number)
                    || isRenewing || isRelaying || record.isClaimed(in: settings(of: number))
                    || observation.voters.contains(record.name),
                isScaleUpDisabled: record.manualOverride == .stopped || isSurplus(number) || isNameInUse
            )
            // A node may get jobs before a pass notices that its machine is on.
            guard node?.state.isLive == true else { continue }
            for job in state.jobsLeft(on: record.name) where !state.runsOnEveryNode(job) {
                fleet.recordAllocation(ResourceVector(job.demand), on: number, now: now.seconds)
            }
        }
        fleet.charge(until: now.seconds)
    }

    func settings(of number: Int) -> ClassSettings { classes[fleet.machines[number].classIndex] }

    /// A machine that needs the gateways of a class, because it is not off; nil if there is none.
    func gatewayUser(of classIndex: Int) -> NodeID? {
        guard classes[classIndex].isGateway == true else { return nil }
        let dependents = classes.indices.filter {
            state.machines.gatewayClass(for: classes[$0])?.name == classes[classIndex].name
        }
        return dependents.flatMap { fleet.machines(of: $0) }.first { records[$0].power.isBilled }.map {
            records[$0].name
        }
    }

    /// Why a machine must stop regardless of demand, or nil if it need not.
    func forcedReason(toStop number: Int) -> ScalingOrder.Reason? {
        if records[number].reclaimed != nil { return .reclaimed }
        // Report `maximum` even if the machine was also stopped manually. A manual stop may only suspend the machine,
        // and a suspended machine would keep its class in use.
        return isSurplus(number) ? .maximum : records[number].manualOverride == .stopped ? .asked : nil
    }

    /// Whether a machine exceeds its class's maximum, which happens when the maximum is lowered.
    func isSurplus(_ number: Int) -> Bool {
        let classIndex = fleet.machines[number].classIndex
        let numbers = fleet.machines(of: classIndex)
        let maximum = classes[classIndex].maximum
        guard !classes[classIndex].nodes.isEmpty else { return number - numbers.lowerBound >= maximum }
        // If a class lists its nodes by name, any of them may be running. Keep manually started machines first, then
        // those with the lowest indices.
        func runs(_ machine: Int) -> Bool {
            [.on, .draining].contains(records[machine].power) && records[machine].manualOverride != .stopped
        }
        guard numbers.count > maximum, runs(number), records[number].manualOverride == nil else { return false }
        return numbers.count { runs($0) && ($0 < number || records[$0].manualOverride == .started) } >= maximum
    }

    /// Whether an administrator has cordoned a machine, which is then kept for inspection until its node is removed.
    func isManuallyCordoned(_ number: Int) -> Bool {
        guard let node = state.node(records[number].name), node.state != .left else { return false }
        return records[number].power == .on && node.isCordoned
    }

    /// Whether a machine lacks a schedulable node in the state, so that planning needs a hypothetical one.
    func isHypothetical(_ number: Int) -> Bool {
        guard let node = state.node(records[number].name), node.state != .left else { return true }
        // Use the stored power state: the node of a machine that woke in this pass is still drained.
        let isOn = state.machines[node.node]?.power == .on && node.machineRank != nil
        return fleet.machines[number].power != .draining && (!isOn || awaitsNetwork(node, since: records[number].since))
    }

    /// Whether a node that has just joined is still setting up the cluster network.
    ///
    /// Until it finishes, it cannot take jobs that need an IP address.
    private func awaitsNetwork(_ node: NodeRecord, since joined: Timestamp) -> Bool {
        guard state.network.settings != nil, node.network == nil, node.state == .active, !node.isCordoned else {
            return false
        }
        let problems = state.network.attachment(of: node.node)?.report.problems ?? []
        return problems.isEmpty && now - joined < Self.networkTimeout
    }

    /// The network that a new machine will offer: that of its site's nodes, or else the one that the site will get.
    private func expectedNetwork(of settings: ClassSettings) -> NodeNetwork? {
        let nodes = state.nodes(in: settings.site).filter { $0.state == .active }
        if let network = nodes.lazy.compactMap(\.network).first { return network }
        // Pilots and users' own machines may lack root, which the network needs.
        guard settings.timeLimit == nil, settings.owner == nil else { return nil }
        let isNew = nodes.allSatisfy { node in
            state.machines[node.node].map { $0.power != .on || awaitsNetwork(node, since: $0.since) } ?? false
        }
        return isNew ? state.network.offer(at: settings.site) : nil
    }

    /// A hypothetical state in which every machine that could be started has joined as a node.
    func stateWithAllMachines() -> ClusterState {
        let networks = classes.map(expectedNetwork)
        let templates = classes.indices.map(lastNode)
        let hypothetical = records.indices.filter(isHypothetical).map { number in
            let classIndex = fleet.machines[number].classIndex
            let settings = classes[classIndex]
            let capacity = fleet.classes[classIndex].capacity
            // A machine that has run before has reported its real resources.
            let previousNode = state.node(records[number].name).flatMap { $0.state == .left ? nil : $0 }
            let template = previousNode ?? templates[classIndex]
            var node = NodeRegistration(
                node: records[number].name,
                member: .max,
                site: previousNode?.site ?? settings.site,
                address: "",
                vcpus: VCPUCount(Double(capacity.milliCPUs) / 1000),
                memory: ByteCount(rawValue: min(capacity.memoryBytes, previousNode?.memory.rawValue ?? .max)),
                deviceCount: min(capacity.wholeGPUs, previousNode?.deviceCount ?? .max),
                takesJobs: settings.isGateway == nil && template?.takesJobs ?? true,
                network: previousNode?.network ?? networks[classIndex],
                platform: template?.platform,
                labels: previousNode?.labels ?? template?.labels.filter {
                    [LinuxCapability.labelKey, HostAccess.labelKey, NodeFeature.labelKey].contains($0.key)
                } ?? [],
                time: .epoch
            )
            if previousNode == nil, let limit = settings.timeLimit {
                node.labels.append(PilotAllocation.label(planned: limit))
            }
            if let owner = settings.owner { node = node.owned(by: state.owner(owner), through: settings.via[0]) }
            node.gpus =
                template?.gpus
                ?? (capacity.gpus > 0 ? Array(repeating: settings.gpuKind, count: capacity.wholeGPUs) : nil)
            if node.deviceCount > 0 {
                // A node joins with the number of its GPUs, and lists them a moment later.
                let isPlanned = template == nil || (template?.gpuDevices == nil && records[number].power == .booting)
                let devices =
                    isPlanned ? GPUDevice.planned(node.deviceCount, of: settings.gpuKind) : template?.gpuDevices
                node.gpuDevices = devices?.prefix(node.deviceCount).map { device in
                    var device = device
                    // Do not copy another machine's GPU fault to a new machine.
                    if previousNode == nil { device.fault = nil }
                    return device
                }
            }
            return (node, settings)
        }
        return state.withPlannedNodes(hypothetical)
    }

    /// The class's most recently joined node, as a template for new machines.
    ///
    /// Without this template, a job that fits the class's settings but not its real nodes would start one machine after
    /// another. Nodes from before the class was last configured do not count.
    private func lastNode(of classIndex: Int) -> NodeRecord? {
        guard classes[classIndex].nodes.isEmpty, state.machines.histories[classes[classIndex].name]?.vcpus != nil else {
            return nil
        }
        return fleet.machines(of: classIndex).compactMap { state.node(records[$0].name) }.max { $0.member < $1.member }
    }
}

extension MachineClass {
    /// Converts the settings, capping the capacity at what the last machine reported.
    ///
    /// A job that fits only the configured size would otherwise start machines forever.
    fileprivate init(_ settings: ClassSettings, in state: ClusterState, mayFreeze: Bool) {
        let history = state.machines.histories[settings.name]
        let amounts = Amounts(
            vcpus: max(0.1, min(settings.vcpus, history?.vcpus ?? settings.vcpus).rawValue),
            memory: Double(min(settings.memory, history?.memory ?? settings.memory).rawValue),
            gpus: Double(min(settings.gpus, history?.gpus ?? .max))
        )
        self.init(
            name: settings.name,
            capacity: ResourceVector(amounts),
            maximum: settings.maximum,
            bootSeconds: settings.boot.inSeconds
        )
        names = state.machines.machineNames(of: settings).map(\.rawValue)
        isAvailable = state.blocker(to: settings) == nil
        isPaused = settings.isPaused && mayFreeze
        minimum = settings.minimum
        spareMachines = settings.spare
        spareMilliCPUs = Int64(saturating: settings.spareVCPUs.rawValue * 1000)
        // An external scheduler has applied its own idle time before it releases a machine.
        idleTimeout = settings.isExternal == true ? 0 : settings.idle?.inSeconds
        // Suspended machines remember their gateway's address, so the gateway must keep it.
        let keepsAddress =
            settings.isGateway == true && state.machines.classes.contains { $0.site == settings.site && $0.suspends }
        wakeSeconds = settings.suspends || keepsAddress ? bootSeconds : nil
        if state.awaitsGateway(settings), let gateways = state.machines.gatewayClass(for: settings) {
            startDelay = state.machines.histories[gateways.name]?.boot ?? gateways.boot.inSeconds
        }
        bootTimeout = settings.effectiveBootTimeout.inSeconds
        shutdownTimeout = settings.shutdownLimit.inSeconds
        hasPilots = settings.timeLimit != nil
        initialBackoff = settings.pause.inSeconds
        price = settings.price
        currency = settings.currency.isEmpty ? "" : " \(settings.currency)"
        budgets = [
            Budget(amount: settings.dayBudget ?? .infinity, period: 86400),
            Budget(amount: settings.monthBudget ?? .infinity, period: nil),
        ]
    }
}
