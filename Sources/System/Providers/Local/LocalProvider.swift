internal import HTTPClient
package import ClusterModel
internal import LinuxSystem

/// An autoscaling provider for demos and tests, which runs real agents in network namespaces of this machine.
///
/// All its state is in its folder, so its machines outlive the agent that started them.
package struct LocalProvider: Provider {
    /// The machine class option that sets a simulated boot time.
    package static let bootDelayOption = "bootDelay"
    /// The default subnet, in the benchmarking range of RFC 2544, which no real machine uses.
    package static let defaultSubnet = IPv4Prefix(IPv4Address(rawValue: 0xC613_FF00), length: 24)

    /// The path of the running program.
    package static var ownProgram: String {
        let path = FileSystem.linkTarget("/proc/self/exe") ?? "/proc/self/exe"
        // The kernel appends this to the path of a file that an upgrade has replaced.
        let suffix = " (deleted)"
        return path.hasSuffix(suffix) ? String(path.dropLast(suffix.count)) : path
    }

    private let folder: String
    private let subnet: IPv4Prefix
    private let range: IPv4Range
    private let bridge: String?
    private let program: String
    private let settings: [String]

    /// Creates the provider without touching the machine.
    ///
    /// Providers must not share a folder, or each would treat the other's machines as its own.
    package init(
        folder: String,
        subnet: IPv4Prefix = defaultSubnet,
        range: IPv4Range? = nil,
        bridge: String? = nil,
        program: String = ownProgram,
        settings: [String] = []
    ) {
        self.folder = folder
        self.subnet = subnet.network
        self.bridge = bridge
        self.range = range ?? IPv4Range(subnet.network.address, subnet.last)
        self.program = program
        self.settings = settings
    }

    package func start(_ machine: MachineIdentity, _ launch: LaunchParameters) async throws(ProviderError) {
        let delay = try Self.bootDelay(of: launch)
        // The agent's own program needs no check: whoever can change it already controls the agent.
        if program != Self.ownProgram, let problem = Programs.securityProblem(ofProgram: program) {
            throw ProviderError(.refused, problem)
        }
        try await withLockedMachine(machine) { existing, folder in
            if let existing {
                guard existing.identity == machine, existing.record.phase != .removing else {
                    throw ProviderError(.refused, "another machine \(machine.name) still exists; destroy it first")
                }
                if existing.record.phase == .running {
                    guard case .failed(let reason) = existing.condition else { return }
                    throw ProviderError(.refused, reason)
                }
            } else if launch.isResuming {
                throw ProviderError(.refused, "machine \(machine.name) cannot be resumed because it does not exist")
            }
            var local = if let existing { existing } else { try await make(machine, in: folder) }
            do {
                if existing != nil { try await local.powerOff() }
                try await boot(&local, launch, after: delay, in: folder)
            } catch {
                // Undo the failed start. If that fails as well, the caller gets an `uncertain` error.
                if existing == nil { try await remove(local, from: folder) } else { try await suspend(local) }
                throw ProviderError(.refused, "\(error)")
            }
        }
    }

    package func suspend(_ machine: MachineIdentity) async throws(ProviderError) {
        try await withLockedMachine(machine) { existing, _ in
            guard let existing, existing.identity == machine, ![.suspended, .removing].contains(existing.record.phase)
            else {
                return
            }
            try await suspend(existing)
        }
    }

    package func destroy(_ machine: MachineIdentity) async throws(ProviderError) {
        try await withLockedMachine(machine) { existing, folder in
            if let existing, existing.identity == machine { try await remove(existing, from: folder) }
        }
    }

    package func list(of clusterID: String) async throws(ProviderError) -> [ProviderMachine] {
        guard FileSystem.exists(folder) else { return [] }
        do {
            return try LocalMachine.all(in: folder).filter { $0.identity.clusterID == clusterID }.map {
                ProviderMachine($0.identity, $0.condition)
            }
        } catch {
            throw ProviderError(.uncertain, "\(error)")
        }
    }

    /// Destroys all machines in the provider's folder, regardless of their cluster.
    package func destroyAll() async throws {
        guard FileSystem.exists(folder) else { return }
        for machine in try LocalMachine.all(in: folder) { try await destroy(machine.identity) }
    }

    // MARK: Steps

    /// Runs `body` under the machine's lock, passing the machine (if it exists) and the provider's folder.
    private func withLockedMachine(
        _ machine: MachineIdentity,
        _ body: @escaping @Sendable (LocalMachine?, _ folder: String) async throws -> Void
    ) async throws(ProviderError) {
        try machine.requireName()
        let folder = try Programs.makeFolder(folder)
        // Use a separate task, so that cancellation cannot interrupt the change. Each of its steps has a timeout.
        let task = Task {
            try await LocalLock.withLock(machine.name, in: folder) {
                try await body(LocalMachine(at: "\(folder)/\(machine.name)"), folder)
            }
        }
        do { try await task.value } catch { throw error as? ProviderError ?? ProviderError(.uncertain, "\(error)") }
    }

    private func network(in folder: String) -> LocalNetwork {
        LocalNetwork(subnet: subnet, existingBridge: bridge, folder: folder)
    }

    /// Gives a new machine its address and its folder.
    private func make(_ machine: MachineIdentity, in folder: String) async throws -> LocalMachine {
        try await LocalLock.withLock(LocalLock.network, in: folder) {
            let used = try LocalMachine.all(in: folder).map(\.record.address) + network(in: folder).reserved
            guard let address = NodeNetwork(subnet: subnet, range: range).lowestFree(except: Set(used)) else {
                throw ProviderError(.refused, "no address of \(range) is free; give the provider a larger `subnet`")
            }
            return try LocalMachine.make(machine, address: address, in: folder)
        }
    }

    private func boot(
        _ machine: inout LocalMachine,
        _ launch: LaunchParameters,
        after delay: Duration,
        in folder: String
    ) async throws {
        try machine.enter(.starting, process: .current)
        let network = network(in: folder)
        try await LocalLock.withLock(LocalLock.network, in: folder) { try await network.makeBridge() }
        try await network.connect(machine)
        try machine.startAgent(program, launch, settings: settings, after: delay)
    }

    private func suspend(_ machine: LocalMachine) async throws {
        var machine = machine
        try machine.enter(.stopping, process: machine.agent)
        try await machine.powerOff()
        try machine.enter(.suspended, process: nil)
    }

    private func remove(_ machine: LocalMachine, from folder: String) async throws {
        var machine = machine
        try machine.enter(.removing, process: machine.agent)
        try await machine.powerOff()
        try await machine.removeContents()
        try await LocalLock.withLock(LocalLock.network, in: folder) {
            // Remove the record last, so that a partly removed machine is still listed and the removal is retried.
            if try LocalMachine.all(in: folder).count == 1 { try await network(in: folder).removeBridge() }
            try FileSystem.removeAll(machine.folder)
        }
    }

    private static func bootDelay(of launch: LaunchParameters) throws(ProviderError) -> Duration {
        if let key = launch.options.keys.sorted().first(where: { $0 != bootDelayOption }) {
            let key = printable(key)
            throw ProviderError(.refused, "a local machine has no option '\(key)'; the only one is \(bootDelayOption)")
        }
        guard let text = launch.options[bootDelayOption] else { return .zero }
        do { return try Duration(text: text) } catch {
            throw ProviderError(.refused, "option \(bootDelayOption): \(printable(error.description))")
        }
    }
}
