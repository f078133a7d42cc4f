import JobModel
import ClusterState
import Elasticity
import Placement
import Queueing

/// The machines of a ``LeaderReplay``, numbered class by class, with their provider and the plan that scales them.
struct ReplayedMachines {
    /// The leader, which calls the provider and takes no jobs.
    static let leader = NodeID(rawValue: "leader")
    static let site = SiteID(rawValue: "here")

    let classes: [ClassSettings]
    private(set) var names: [NodeID] = []
    private(set) var classIndices: [Int] = []
    private(set) var numbers: [NodeID: Int] = [:]
    var provider: SimulatedProvider
    var plan = ScalingPlan()
    var observation = MachineObservation()
    /// For each machine, the latest power transition that was passed on to the provider.
    var requestedTransitions: [Int: MachinePhaseID] = [:]
    /// Machines that were destroyed rather than suspended, and so need a full start.
    var destroyed: Set<Int> = []
    /// Machines that were requested from the provider and have not joined the cluster yet.
    var pendingJoins: Set<Int> = []
    var tokenCount = 0
    var lastPass = -Double.infinity
    var nextPass = 0.0

    /// `pools` are the sets of classes that jobs may use.
    init(_ simulated: [SimulatedClass], pools: [[Int]], seed: UInt64) {
        classes = simulated.enumerated().map { classIndex, simulated in
            var settings = ClassSettings(simulated.settings)
            settings.labels = pools.indices.filter { pools[$0].contains(classIndex) }.map(Self.label).sorted {
                $0.key < $1.key
            }
            return settings
        }
        for (classIndex, settings) in classes.enumerated() {
            names += (0..<settings.maximum).map(settings.machineName)
            classIndices += Array(repeating: classIndex, count: settings.maximum)
        }
        for (number, name) in names.enumerated() { numbers[name] = number }
        provider = SimulatedProvider(simulated, machineCount: names.count, seed: seed)
    }

    static func label(pool: Int) -> Label { .init(key: "pool-\(pool)", value: "yes") }

    /// Schedules an autoscaling pass, at most one per second.
    mutating func requestPass(at time: Double) { nextPass = min(nextPass, max(time, lastPass + 1)) }
}

extension ClassSettings {
    /// Converts a row of the class table to the settings that an administrator would configure.
    fileprivate init(_ machineClass: MachineClass) {
        self.init(
            name: String(machineClass.name.lowercased().map { $0 == "_" ? "-" : $0 }),
            site: ReplayedMachines.site
        )
        provider = "simulated"
        via = [ReplayedMachines.leader]
        gpus = machineClass.capacity.wholeGPUs
        gpuKind.memory = machineClass.gpuMemory
        vcpus = VCPUCount(Double(machineClass.capacity.milliCPUs) / 1000)
        memory = .init(rawValue: min(machineClass.capacity.memoryBytes, 1 << 50))
        minimum = machineClass.minimum
        maximum = machineClass.maximum
        spare = machineClass.spareMachines
        spareVCPUs = VCPUCount(Double(machineClass.spareMilliCPUs) / 1000)
        idle = machineClass.idleTimeout.map { .seconds($0) }
        boot = .seconds(max(1, machineClass.wakeSeconds ?? machineClass.bootSeconds))
        suspends = machineClass.wakeSeconds != nil
        bootLimit = .seconds(machineClass.effectiveBootTimeout)
        shutdownLimit = .seconds(machineClass.shutdownTimeout)
        pause = .seconds(max(1, machineClass.initialBackoff))
        price = machineClass.price
        for budget in machineClass.budgets where price > 0 {
            if budget.period == 86400 { dayBudget = budget.amount } else { monthBudget = budget.amount }
        }
    }
}

// Models the leader, the provider and the agents in autoscaling.
extension LeaderReplay {
    /// Whether any machine remains that scale-down will stop.
    var hasSurplus: Bool {
        machines.classes.indices.contains { machines.provider.hasSurplus($0, keepsSpare: true) }
            || state.machines.all.contains { $0.power == .stopping }
    }

    /// Bootstraps the cluster with the machines that are on at the start.
    mutating func bootstrap() throws(Refusal) {
        let labels = [NodeRecord.issuerLabel, NodeRecord.label(provider: "simulated")]
        try register(ReplayedMachines.leader, vcpus: 1, memory: .gibibytes(1)) {
            $0.takesJobs = false
            $0.labels = labels
        }
        let cluster = ClusterID(rawValue: "replay")
        let user = UserID(rawValue: "root")
        for settings in machines.classes {
            try apply(.machine(.setClass(settings, cluster: cluster, draw: "0", by: user, time: now)))
        }
        guard Set(machines.classes.map(\.name)).count == machines.classes.count else {
            throw Refusal(.conflict, "The names of two classes differ only in case, or in - and _.")
        }
        var decision = MachineDecision(revision: state.machines.revision, time: now)
        for (classIndex, simulated) in machines.provider.classes.enumerated() {
            let settings = machines.classes[classIndex]
            let wanted = max(simulated.initialCount, simulated.settings.minimum)
            for name in (0..<min(wanted, simulated.quota, settings.maximum)).map(settings.machineName) {
                var record = state.machines.record(name, of: settings, at: now)
                record.power = .on
                record.token = "first"
                decision.machines.append(record)
            }
        }
        try apply(.machine(.decideMachines(decision)))
        for number in decision.machines.compactMap({ machines.numbers[$0.name] }) {
            machines.provider.startBilling(number, classIndex: machines.classIndices[number], now: 0)
            statistics.recordMachineCount(machines.provider, classIndex: machines.classIndices[number])
            try join(number)
        }
    }

    /// Runs an autoscaling pass if one is due or 10 s have passed, and sends its orders to the provider.
    mutating func scale() throws(Refusal) {
        guard seconds >= min(machines.nextPass, machines.lastPass + 10) else { return }
        machines.observation.heartbeatAges = Dictionary(
            uniqueKeysWithValues: nodes.keys.map { (machines.names[$0], .zero) }
        )
        var count = machines.tokenCount
        let outcome = machines.plan.reconcile(at: state, machines.observation, now: now) {
            count += 1
            return "t\(count)"
        }
        machines.tokenCount = count
        machines.lastPass = seconds
        machines.nextPass = .infinity
        machines.requestPass(at: outcome.commands.isEmpty ? outcome.nextPass - Self.origin.seconds : seconds)
        for command in outcome.commands {
            try apply(command)
            guard case .machine(.decideMachines(let decision)) = command else { continue }
            for message in decision.sentences { log?(seconds, message) }
        }
        for record in state.machines.all { try sendProviderOrder(record) }
    }

    private mutating func sendProviderOrder(_ record: MachineRecord) throws(Refusal) {
        guard let number = machines.numbers[record.name] else { return }
        let step = MachinePhaseID(record)
        let classIndex = machines.classIndices[number]
        if let old = machines.requestedTransitions[number], old != step { machines.observation.reports[old] = nil }
        if record.power == .draining, machines.observation.reports[step] == nil, state.jobsLeft(on: record.name).isEmpty
        {
            machines.observation.reports[step] = .outputEvacuated(keeper: ReplayedMachines.leader)
            machines.requestPass(at: seconds)
        }
        guard machines.requestedTransitions.updateValue(step, forKey: number) != step else { return }
        let action: ScalingOrder.Action
        switch record.power {
        case .booting:
            action = machines.classes[classIndex].suspends && machines.destroyed.remove(number) == nil ? .wake : .start
            statistics.report.classes[classIndex].starts += 1
        case .stopping:
            action = record.suspends ? .suspend : .destroy
            if action == .destroy { machines.destroyed.insert(number) }
            if machines.pendingJoins.remove(number) != nil { statistics.report.classes[classIndex].failures += 1 }
            try stopAgent(number)
        case .off, .suspended, .on, .draining: return
        }
        if record.power == .booting { machines.pendingJoins.insert(number) }
        let order = ScalingOrder(machine: number, action: action, reason: .asked)
        if let (answer, time) = machines.provider.execute(order, classIndex: classIndex, now: seconds) {
            push(.providerEvent(answer), at: time)
        }
        statistics.recordMachineCount(machines.provider, classIndex: classIndex)
    }

    mutating func handleProviderEvent(_ answer: SimulatedProvider.ProviderEvent) throws(Refusal) {
        let number = answer.machine
        let classIndex = machines.classIndices[answer.machine]
        let since = machines.provider.paidSince[number]
        // Ignore failures after the last job, or permanent machines would fail and restart forever.
        guard !(isDone && answer.event == .lost), let record = state.machines[machines.names[number]],
            machines.provider.deliver(answer, classIndex: classIndex, now: seconds)
        else { return }
        switch (answer.event, record.power) {
        case (.joined, .booting): try join(number)
        case (.refused, .booting):
            machines.observation.reports[MachinePhaseID(record)] = .refused("its quota is used up")
            machines.pendingJoins.remove(number)
            statistics.report.classes[classIndex].failures += 1
        case (.stopped, .stopping):
            machines.observation.reports[MachinePhaseID(record)] = record.suspends ? .suspended : .gone
            if isDone { statistics.recordLateStop(classIndex: classIndex, paidSince: since, now: seconds) }
        case (.lost, _) where nodes[number] != nil:
            statistics.report.classes[classIndex].failures += 1
            try stopAgent(number)
        default: return
        }
        machines.requestPass(at: seconds)
    }

    private mutating func join(_ number: Int) throws(Refusal) {
        let name = machines.names[number]
        let classIndex = machines.classIndices[number]
        let settings = machines.classes[classIndex]
        if let record = state.machines[name], record.power == .booting, !record.suspends {
            try apply(.machine(.enrol(name, token: record.token, key: record.token, time: now)))
        }
        try register(name, vcpus: settings.vcpus, memory: settings.memory) {
            $0.deviceCount = settings.gpus
            if settings.gpus > 0 { $0.gpuDevices = GPUDevice.planned(settings.gpus, of: settings.gpuKind) }
        }
        nodes[number] = ReplayedNode(vcpus: settings.vcpus.rawValue)
        machines.pendingJoins.remove(number)
        if let (answer, time) = machines.provider.randomFailure(of: number, classIndex: classIndex, now: seconds) {
            push(.providerEvent(answer), at: time)
        }
    }

    private mutating func register(
        _ name: NodeID,
        vcpus: VCPUCount,
        memory: ByteCount,
        _ change: (inout NodeRegistration) -> Void
    ) throws(Refusal) {
        var node = NodeRegistration(
            node: name,
            member: state.node(name).flatMap { $0.state == .left ? nil : $0.member } ?? state.nextMember,
            site: ReplayedMachines.site,
            address: "\(name):7420",
            vcpus: vcpus,
            memory: memory,
            time: now
        )
        change(&node)
        try apply(.node(.registerNode(node)))
    }

    /// Stops a machine's agent, and declares its node lost without waiting for a timeout.
    private mutating func stopAgent(_ number: Int) throws(Refusal) {
        loseJobs(on: number)
        nodes[number] = nil
        guard state.node(machines.names[number])?.state.isLive == true else { return }
        try apply(.node(.nodeLost(node: machines.names[number], reason: "It is silent.", time: now)))
    }
}
