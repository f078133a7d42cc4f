/// Starts and stops the machines of an autoscaling class.
///
/// Every call is idempotent, even from two agents at once. No call waits for a machine to boot or stop; ``list(of:)``
/// reports the progress.
package protocol Provider: Sendable {
    /// Makes a machine, or wakes it if it is suspended; one that runs is left as it is.
    func start(_ machine: MachineMark, _ launch: Launch) async throws(ProviderError)

    /// Stops a machine and keeps its disk; one that is not there is no error.
    func suspend(_ machine: MachineMark) async throws(ProviderError)

    /// Removes a machine; one that is not there, or has another token, is no error and is left alone.
    func destroy(_ machine: MachineMark) async throws(ProviderError)

    /// All machines that carry this owner's mark and are not gone; a new one may be missing for a while.
    func list(of owner: String) async throws(ProviderError) -> [FoundMachine]

    /// Those of these machines, which were told to start and do not run, whose start has failed; each as `failed`.
    ///
    /// For providers whose list shows such a machine as gone or suspended.
    func failedStarts(among machines: [MachineMark]) async throws(ProviderError) -> [FoundMachine]

    /// Throws when ``list(of:)`` may leave out machines that exist; asked before an absence is believed.
    func requireCompleteList() async throws(ProviderError)

    /// Whether ``list(of:)`` can be asked; if not, a stop that succeeds counts as finished and no orphans are found.
    var canList: Bool { get }
}

extension Provider {
    /// True by default.
    package var canList: Bool { true }

    /// Empty by default, since most providers list failed machines.
    package func failedStarts(among machines: [MachineMark]) async throws(ProviderError) -> [FoundMachine] { [] }

    /// Does nothing by default, since most listings are complete or fail.
    package func requireCompleteList() async throws(ProviderError) {}

    /// The list, checked against what the cluster expects: `starting` machines should run, `existing` ones be there.
    package func list(
        of owner: String,
        starting: [MachineMark],
        existing: [MachineMark]
    ) async throws(ProviderError) -> [FoundMachine] {
        let found = try await list(of: owner)
        if !Set(found.map(\.mark)).isSuperset(of: existing) { try await requireCompleteList() }
        let running = Set(found.filter { $0.condition == .running }.map(\.mark))
        let doubtful = starting.filter { !running.contains($0) }
        let failed = doubtful.isEmpty ? [] : try await failedStarts(among: doubtful)
        let replaced = Set(failed.map(\.mark))
        return found.filter { !replaced.contains($0.mark) } + failed
    }
}

/// A machine's identity at its provider; it is chosen before the machine is requested.
package struct MachineMark: Sendable, Hashable {
    /// Tells this cluster from all others, also from one of the same name: at most 50 of a-z, 0-9 and `-`.
    package var owner: String
    /// The node's name, a DNS label.
    package var name: String
    /// Tells this machine from earlier and later ones of its name: 16 hexadecimal digits.
    ///
    /// Empty in what a provider lists that keeps no marks; such a machine is never taken for an orphan.
    package var token: String

    package init(owner: String, name: String, token: String) {
        self.owner = owner
        self.name = name
        self.token = token
    }
}

/// The parameters for launching a machine.
package struct Launch: Sendable, Equatable {
    /// The name of its class.
    package var className: String
    /// The provider-specific options of its class.
    package var options: [String: String]
    /// The vCPUs that its class declares.
    package var vcpus: Double
    /// The bytes of memory that its class declares.
    package var memory: Int64
    /// Agents to join through, as `HOST:PORT`.
    package var seeds: [String]
    /// PEM with a private key: the identity file that its agent begins with; empty when it has its own.
    package var identity: String
    /// Whether it is known to exist and only to be woken; then none is made.
    package var isWaking: Bool
    /// The GPUs that its class declares.
    package var gpus = 0
    /// How long the allocation of a pilot lasts; nil for other machines.
    package var timeLimit: Duration?
    /// Whether it is a user's own node, which only dials out.
    package var isOwned = false

    package init(
        className: String,
        options: [String: String] = [:],
        vcpus: Double = 1,
        memory: Int64 = 1 << 30,
        seeds: [String] = [],
        identity: String = "",
        isWaking: Bool = false
    ) {
        self.className = className
        self.options = options
        self.vcpus = vcpus
        self.memory = memory
        self.seeds = seeds
        self.identity = identity
        self.isWaking = isWaking
    }
}

/// A machine as its provider sees it.
package struct FoundMachine: Sendable, Equatable {
    /// The machine's lifecycle state.
    package enum Condition: Sendable, Equatable {
        /// It boots or runs.
        case running
        /// It runs, and its provider has announced its end.
        case reclaimed
        /// It is on its way to being suspended or gone, and may still cost money.
        case stopping
        case suspended
        /// It will never run, for the provider's given reason; it exists until it is destroyed.
        case failed(String)
    }

    package var mark: MachineMark
    package var condition: Condition

    package init(_ mark: MachineMark, _ condition: Condition) {
        self.mark = mark
        self.condition = condition
    }
}

/// A failed provider call.
package struct ProviderError: Error, Sendable, Equatable, CustomStringConvertible {
    /// Whether the call may have had an effect.
    package enum Kind: Sendable, Equatable {
        /// Nothing was done, and asking again at once would not help: quota, capacity, price, a wrong option.
        case refused
        /// It may have been done or not; the same call is made again later.
        case uncertain
    }

    package var kind: Kind
    /// One line with the remedy, where there is one; never a secret.
    package var description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
