package import ClusterModel
import StateCore

/// The settings of a machine class (node pool): identical machines, and the rules for scaling them.
package struct ClassSettings: Sendable, Codable, Equatable {
    /// A DNS label; its machines are `NAME-1`, `NAME-2`, and so on, unless it has ``nodes``.
    package let name: String
    /// The user who owns the machines of this class; nil if they are ordinary cluster members.
    package var owner: UserID?
    /// The provider's name in the configuration of the agents in ``via``.
    package var provider = ""
    /// The agents that may call the provider, sorted.
    package var via: [NodeID] = []
    /// Options for the provider, sorted by key.
    package var options: [Label] = []
    package var site: SiteID
    /// The labels of its machines, sorted by key.
    package var labels: [Label] = []
    /// The allocatable vCPUs of one machine.
    package var vcpus = VCPUCount.zero
    /// The allocatable memory of one machine.
    package var memory = ByteCount.zero
    /// The number of GPUs of one machine.
    package var gpus = 0
    /// The model and memory of those GPUs.
    package var gpuKind = GPUKind()
    /// The number of machines that are always on, regardless of the budget.
    package var minimum = 0
    /// The maximum number of machines that are paid for at once.
    package var maximum = 0
    /// The number of machines that are kept on beyond the jobs' demand.
    package var spare = 0
    /// The vCPUs that are kept available beyond the jobs' demand.
    package var spareVCPUs = VCPUCount.zero
    /// The idle time before a scale-down; nil means as long as a machine takes to start, and at least a minute.
    package var idle: Duration?
    /// The estimated time from a machine's start until it takes jobs, used until a real start has been measured.
    package var boot = Duration.seconds(120)
    /// Whether machines are suspended with their disks instead of being destroyed.
    package var suspends = false
    /// The timeout for a machine to join; nil means three times `boot`, and at least ten minutes.
    package var bootLimit: Duration?
    /// The time after which a request to stop a machine is repeated.
    package var shutdownLimit = Duration.seconds(300)
    /// The backoff after a failed start, which doubles with each further failure.
    package var pause = Duration.seconds(30)
    /// The hourly price of one machine.
    package var price = 0.0
    /// The currency that is shown after amounts; nothing is converted.
    package var currency = ""
    /// The budget for all machines of the class in one UTC day.
    package var dayBudget: Double?
    /// The budget for one month.
    package var monthBudget: Double?
    /// Existing machines with their own agent and certificate that form the class, in the order in which they are used.
    package var nodes: [NodeID] = []
    /// The `HOST:PORT` addresses at which new machines join.
    ///
    /// If empty, they join at the agents of their site.
    package var join: [String] = []
    /// The lifetime of the machines' certificates.
    package var certificateLife = Duration.seconds(30 * 86400)
    /// If set, the machines are *pilots*: allocations of a batch system that end after this time.
    package var timeLimit: Duration?
    /// How long before its end a pilot is drained; nil means a quarter of the time limit, at most five minutes.
    package var drainTime: Duration?
    /// True if another scheduler runs jobs on the machines, and holds and releases them; otherwise nil.
    package var isExternal: Bool?
    /// True if the machines are their site's gateways, which run while its other machines do; otherwise nil.
    package var isGateway: Bool?
    /// Whether automatic scaling is paused.
    package internal(set) var isPaused = false

    package init(name: String, site: SiteID) {
        self.name = name
        self.site = site
    }

    /// How long a machine may take to join.
    ///
    /// The default is a week for pilots, because a cancelled pilot loses its place in the batch queue.
    package var effectiveBootTimeout: Duration {
        bootLimit ?? max(.seconds(timeLimit == nil ? 600 : 7 * 86400), boot * 3)
    }

    /// How long before its allocation ends a pilot is drained; nil unless the machines are pilots.
    package var effectiveDrainTime: Duration? { timeLimit.map { drainTime ?? min($0 / 4, .seconds(300)) } }

    /// Formats an amount of money with the class's currency.
    package func formatMoney(_ amount: Double) -> String {
        amount.text(decimals: 2) + (currency.isEmpty ? "" : " \(currency)")
    }

    /// The index of a node in this class, from 0 and regardless of the maximum; nil for other nodes.
    package func number(of node: NodeID) -> Int? {
        guard nodes.isEmpty else { return nodes.firstIndex(of: node) }
        guard node.rawValue.hasPrefix(name + "-"), let number = Int(node.rawValue.dropFirst(name.count + 1)),
            (1...MachineTable.machineLimit).contains(number), machineName(number - 1) == node
        else { return nil }
        return number - 1
    }

    /// The name of one of its machines, counted from 0.
    package func machineName(_ number: Int) -> NodeID {
        nodes.isEmpty ? NodeID(rawValue: "\(name)-\(number + 1)") : nodes[number]
    }

    func check() throws(Refusal) {
        func require(_ condition: Bool, _ remedy: String) throws(Refusal) {
            guard condition else { throw Refusal(.invalid, "Class '\(name.prefix(70))' cannot be set: \(remedy).") }
        }
        try require(isDNSLabel(name) && name.count <= 50, "name it with up to 50 of a-z, 0-9 and -")
        if let owner {
            try require(machineName(0).owner == owner && nodes.isEmpty, "name it \(owner)--NAME, and give no --nodes")
        }
        try require(isDNSLabel(provider), "say which provider has its machines, with --provider")
        try require(isDNSLabel(site.rawValue), "give --site as it appears in that site's certificates")
        try require((1...16).contains(via.count), "name 1 to 16 agents with --via")
        try require((0.1...65_536).contains(vcpus.rawValue), "give a machine's --cpus, 0.1 to 65536")
        try require((1 << 20...1 << 50).contains(memory.rawValue), "give a machine's --memory, such as 16GiB")
        try require((0...64).contains(gpus) && gpuKind.model?.utf8.count ?? 0 <= 256, "give --gpus 0 to 64")
        let machineLimit = nodes.isEmpty ? MachineTable.machineLimit : nodes.count
        try require((0...machineLimit).contains(maximum), "give --maximum 0 to \(machineLimit)")
        try require((0...maximum).contains(minimum), "give --minimum 0 to the maximum, \(maximum)")
        try require((0...machineLimit).contains(spare), "give --spare 0 to \(machineLimit)")
        try require((0...1e6).contains(spareVCPUs.rawValue), "give --spare-cpus 0 to 1000000")
        let week = Duration.seconds(7 * 86400)
        try require((.zero...week).contains(idle ?? .zero), "give --idle up to 7d")
        for (option, time) in [("boot", boot), ("boot-limit", bootLimit ?? boot), ("shutdown-limit", shutdownLimit)]
            + [("pause", pause)]
        {
            try require((.seconds(1)...week).contains(time), "give --\(option) 1s to 7d")
        }
        try require((.seconds(30)...week * 520).contains(certificateLife), "give --certificate-life 30s to 3640d")
        if let timeLimit {
            try require((.seconds(20)...week * 52).contains(timeLimit), "give --time-limit 20s to 364d")
            try require(
                (.seconds(1)...timeLimit / 2).contains(drainTime ?? .seconds(1)),
                "give --drain-time 1s to half the time limit"
            )
            try require(!suspends, "pilots are never suspended, so give neither --suspend nor --nodes")
        }
        if isExternal == true {
            try require(owner == nil && timeLimit == nil, "pilots and users' own machines cannot be --external")
            try require(
                minimum == 0 && spare == 0 && spareVCPUs == .zero && idle == nil,
                "its scheduler decides which machines run, so give no --minimum, --spare, --spare-cpus or --idle"
            )
        }
        if isGateway == true {
            try require(
                owner == nil && timeLimit == nil && isExternal == nil && nodes.isEmpty,
                "pilots, users' own machines, --external machines and --nodes cannot be gateways"
            )
            try require(
                spare == 0 && spareVCPUs == .zero && dayBudget == nil && monthBudget == nil,
                "gateways run whenever their site's other machines do, so give those the spare capacity and budgets"
            )
        }
        try require(timeLimit != nil || drainTime == nil, "--drain-time needs a --time-limit")
        for amount in [price, dayBudget ?? 0, monthBudget ?? 0] {
            try require((0...1e9).contains(amount), "give prices and budgets of 0 to 1000000000")
        }
        try require(price > 0 || dayBudget == nil && monthBudget == nil, "a budget needs a --price")
        try require(currency.count <= 8 && isPrintable(currency), "give a --currency such as EUR")
        try require(
            Set(nodes).count == nodes.count && nodes.allSatisfy { isDNSLabel($0.rawValue) },
            "name each node once"
        )
        try require(nodes.isEmpty || suspends, "nodes with agents of their own are suspended, never destroyed")
        try require(!via.contains { number(of: $0) != nil }, "name --via agents that are not machines of this class")
        try require(join.count <= 16 && join.allSatisfy { $0.count <= 300 && isPrintable($0) }, "give --join HOST:PORT")
        let areShort = (labels + options).allSatisfy {
            (1...63).contains($0.key.utf8.count) && $0.value.utf8.count <= 1024 && isPrintable($0.key + $0.value)
        }
        try require(
            areShort && labels.count + options.count <= 60,
            "give up to 60 labels and options, each on one line"
        )
        try require(!labels.contains { $0.key.hasPrefix("godwit-") }, "choose labels that do not begin with godwit-")
    }

    private func isPrintable(_ text: String) -> Bool { !text.unicodeScalars.contains(where: \.isControl) }
}
