/// Starts and stops the machines of an autoscaled machine class (node pool).
///
/// Every call is idempotent, even from two agents at once. No call waits for a machine to boot or stop; ``list(of:)``
/// reports the progress.
package protocol Provider: Sendable {
    /// Creates a machine, or resumes a suspended one.
    ///
    /// A running machine is left unchanged.
    func start(_ machine: MachineIdentity, _ launch: LaunchParameters) async throws(ProviderError)

    /// Stops a machine and keeps its disk.
    ///
    /// A missing machine is not an error.
    func suspend(_ machine: MachineIdentity) async throws(ProviderError)

    /// Destroys a machine.
    ///
    /// It succeeds without effect if the machine is missing or has a different token.
    func destroy(_ machine: MachineIdentity) async throws(ProviderError)

    /// Lists the existing machines of one cluster (`clusterID`).
    ///
    /// A new machine may take a while to appear.
    func list(of clusterID: String) async throws(ProviderError) -> [ProviderMachine]

    /// Returns the machines whose start has failed, among those that were started but are not running.
    ///
    /// Each has the condition `failed`. This is needed for providers that list such a machine as gone or suspended.
    func failedStarts(among machines: [MachineIdentity]) async throws(ProviderError) -> [ProviderMachine]

    /// Throws if ``list(of:)`` may currently omit existing machines.
    ///
    /// It is called before a missing machine is treated as gone.
    func requireCompleteList() async throws(ProviderError)

    /// Whether the provider supports ``list(of:)``.
    ///
    /// Without it, a successful stop counts as finished, and orphaned machines are not detected.
    var canList: Bool { get }
}

extension Provider {
    /// True by default.
    package var canList: Bool { true }

    /// Empty by default, since most providers list failed machines.
    package func failedStarts(among machines: [MachineIdentity]) async throws(ProviderError) -> [ProviderMachine] { [] }

    /// Does nothing by default, because most providers fail instead of returning an incomplete list.
    package func requireCompleteList() async throws(ProviderError) {}

    /// Lists the machines, and checks unexpected results with the provider.
    ///
    /// If a machine in `starting` is not running, it asks whether the start has failed. If a machine in `existing` is
    /// missing, it throws unless the list is known to be complete.
    package func list(
        of clusterID: String,
        starting: [MachineIdentity],
        existing: [MachineIdentity]
    ) async throws(ProviderError) -> [ProviderMachine] {
        let found = try await list(of: clusterID)
        if !Set(found.map(\.identity)).isSuperset(of: existing) { try await requireCompleteList() }
        let running = Set(found.filter { $0.condition == .running }.map(\.identity))
        let notRunning = starting.filter { !running.contains($0) }
        let failed = notRunning.isEmpty ? [] : try await failedStarts(among: notRunning)
        let replaced = Set(failed.map(\.identity))
        return found.filter { !replaced.contains($0.identity) } + failed
    }
}

/// A machine's identity at its provider; it is chosen before the machine is requested.
package struct MachineIdentity: Sendable, Hashable {
    /// The cluster's ID, unique even among clusters of the same name.
    ///
    /// It has at most 50 characters from a-z, 0-9 and `-`.
    package var clusterID: String
    /// The node's name, a DNS label.
    package var name: String
    /// Sixteen hexadecimal digits that distinguish this machine from earlier and later ones of the same name.
    ///
    /// It is empty in the listings of a provider that stores no tokens. Such a machine is never treated as an orphan.
    package var token: String

    /// Stands for any machine in a request that is only checked.
    static let example = MachineIdentity(clusterID: "cluster", name: "machine", token: "")

    package init(clusterID: String, name: String, token: String) {
        self.clusterID = clusterID
        self.name = name
        self.token = token
    }
}

/// The parameters for launching a machine.
package struct LaunchParameters: Sendable, Equatable {
    /// The name of the machine class; if it is empty, errors name none.
    package var className: String
    /// The provider-specific options of the machine class.
    package var options: [String: String]
    /// The number of vCPUs that the class declares.
    package var vcpus: Double
    /// The memory that the class declares, in bytes.
    package var memory: Int64
    /// Agents to join through, as `HOST:PORT`.
    package var seeds: [String]
    /// The agent's initial identity file in PEM, including a private key; empty if the agent already has an identity.
    package var identity: String
    /// Whether to only resume an existing machine, and never create one.
    package var isResuming: Bool
    /// The number of GPUs that the class declares.
    package var gpus = 0
    /// The time limit of a pilot (an agent that runs as a Slurm job); nil for other machines.
    package var timeLimit: Duration?
    /// Whether the machine is a user's personal node, which makes only outbound connections.
    package var isUserOwned = false
    /// Whether the machine is its site's gateway.
    package var isGateway = false
    /// The secret user data of a machine that is set up over ssh, in place of that which starts an agent.
    package var userData: String?

    package init(
        className: String,
        options: [String: String] = [:],
        vcpus: Double = 1,
        memory: Int64 = 1 << 30,
        seeds: [String] = [],
        identity: String = "",
        isResuming: Bool = false
    ) {
        self.className = className
        self.options = options
        self.vcpus = vcpus
        self.memory = memory
        self.seeds = seeds
        self.identity = identity
        self.isResuming = isResuming
    }
}

/// A machine as its provider sees it.
package struct ProviderMachine: Sendable, Equatable {
    /// The machine's lifecycle state.
    package enum Condition: Sendable, Equatable {
        /// The machine is booting or running.
        case running
        /// The machine is running, but the provider has announced that it will be preempted or ended.
        case reclaimed
        /// The machine is being suspended or destroyed, and may still be billed.
        case stopping
        case suspended
        /// The machine will never run, for the given reason.
        ///
        /// It exists until it is destroyed.
        case failed(String)
    }

    package var identity: MachineIdentity
    package var condition: Condition

    package init(_ identity: MachineIdentity, _ condition: Condition) {
        self.identity = identity
        self.condition = condition
    }
}

/// A failed provider call.
package struct ProviderError: Error, Sendable, Equatable, CustomStringConvertible {
    /// Whether the call may have had an effect.
    package enum Kind: Sendable, Equatable {
        /// The call had no effect, and an immediate retry would not help.
        ///
        /// Typical causes are quota, capacity, price or an invalid option.
        case refused
        /// The call may have taken effect, and is retried later.
        case uncertain
    }

    package var kind: Kind
    /// A one-line message, with a remedy if there is one.
    ///
    /// It never contains a secret.
    package var description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
