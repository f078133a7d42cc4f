import SubsystemCore
import ClusterModel
import ClusterState
import ControlMessages
import Methods
import Peers
import Providers
import Replication
import SwiftProtobuf
import Transport

/// Routes the leader's provider requests to an agent that has the provider, and executes them there.
struct ProviderCalls: Sendable {
    enum Action: String { case start, wake, suspend, destroy, list }

    private let dependencies: ScalingDependencies

    init(_ dependencies: ScalingDependencies) { self.dependencies = dependencies }

    // MARK: On the leader

    /// Calls a machine class's provider through one of its agents, moving to the next agent with each `attempt`.
    ///
    /// `fill` sets the request fields that identify the machine.
    func call(
        _ action: Action,
        for settings: ClassSettings,
        attempt: Int,
        _ fill: (inout WireProviderRequest) -> Void = { _ in }
    ) async throws(ProviderError) -> WireProviderReply {
        var request = WireProviderRequest()
        request.provider = settings.provider
        request.action = action.rawValue
        request.className = settings.name
        fill(&request)
        let all = await dependencies.replica.state.agents(for: settings)
        let agents = all.filter { $0 == dependencies.nodeInfo.node } + all.filter { $0 != dependencies.nodeInfo.node }
        guard !agents.isEmpty else { throw ProviderError(.uncertain, "no agent with the provider is available") }
        let agent = agents[attempt % agents.count]
        let reply: WireProviderReply
        do {
            // For a pilot (an agent run as a batch job), the boot limit bounds the wait in the batch queue, so it is
            // not used as this call's timeout.
            let boots = (action == .start || action == .wake) && settings.timeLimit == nil
            let limit = boots ? settings.effectiveBootTimeout : settings.shutdownLimit
            reply =
                agent == dependencies.nodeInfo.node
                ? try await perform(request)
                : try await dependencies.link.call(
                    .providerCall,
                    request,
                    on: agent,
                    timeout: max(limit, .seconds(120))
                )
        } catch {
            throw ProviderError(.uncertain, "node \(agent): \((error as? RPCFailure)?.message ?? "\(error)")")
        }
        guard reply.refusal.isEmpty else { throw ProviderError(.refused, Self.sanitized(reply.refusal)) }
        // `doubt` is an error after which the operation may or may not have taken effect.
        guard reply.doubt.isEmpty else { throw ProviderError(.uncertain, Self.sanitized(reply.doubt)) }
        return reply
    }

    /// Shortens and escapes a provider's message, so that it can be stored in the replicated state.
    static func sanitized(_ text: String) -> String {
        escapingControls(String(text.prefix(400))).replacing("\n", with: " ")
    }

    // MARK: On an agent with the provider

    func handleCall(_ request: WireProviderRequest, _ call: RPCCall) async throws -> WireProviderReply {
        try await dependencies.replica.requireVoter(call)
        return try await perform(request)
    }

    /// Calls the provider with the class settings from this agent's own replica, never from the request.
    private func perform(_ request: WireProviderRequest) async throws -> WireProviderReply {
        guard let provider = dependencies.providers[request.provider], let action = Action(rawValue: request.action)
        else {
            throw RPCFailure(.unimplemented, "it has no provider \(request.provider) that can \(request.action)")
        }
        let name = NodeID(rawValue: request.machine)
        let machines = try await machineTable(ProviderMachinesQuery(machine: action == .list ? nil : name)) { table in
            guard let settings = table.settings(request.className) else { return false }
            let isWanted = table[name].map { $0.power == .booting && $0.token == request.token } ?? false
            return settings.provider == request.provider && settings.via.contains(dependencies.nodeInfo.node)
                && (isWanted || action != .start && action != .wake)
        }
        let machineIdentity = MachineIdentity(
            clusterID: machines.owner,
            name: request.machine,
            token: request.token
        )
        var reply = WireProviderReply.with { $0.canList = provider.canList }
        let settings = try machines.requireClass(request.className)
        do throws(ProviderError) {
            switch action {
            case .start, .wake:
                var launch = LaunchParameters(settings, seeds: request.seeds)
                launch.identity = request.identity
                launch.isResuming = action == .wake
                // User-owned machines reach the cluster through this agent.
                if launch.isUserOwned, settings.join.isEmpty { launch.seeds = dependencies.addresses() }
                try await provider.start(machineIdentity, launch)
            case .suspend: try await provider.suspend(machineIdentity)
            case .destroy: try await provider.destroy(machineIdentity)
            case .list where provider.canList:
                let own = machines.all.filter { record in
                    machines.settings(record.className).map {
                        $0.provider == settings.provider && $0.via == settings.via
                    } == true
                }
                func identities(_ powers: PowerState...) -> [MachineIdentity] {
                    own.filter { powers.contains($0.power) }.map {
                        MachineIdentity(clusterID: machineIdentity.clusterID, name: $0.name.rawValue, token: $0.token)
                    }
                }
                reply.machines = try await provider.list(
                    of: machineIdentity.clusterID,
                    starting: identities(.booting),
                    existing: identities(.on, .draining, .stopping, .suspended)
                ).map(\.wire)
            case .list: break
            }
        } catch {
            let message = error.description.isEmpty ? "it gave no reason" : error.description
            if error.kind == .refused { reply.refusal = message } else { reply.doubt = message }
        }
        return reply
    }

    /// Returns the records of classes and machines, or throws unless they confirm the leader's request.
    private func machineTable(
        _ query: ProviderMachinesQuery,
        confirming isConfirmed: (MachineTable) -> Bool
    ) async throws -> MachineTable {
        let replica = dependencies.replica
        let node = dependencies.nodeInfo.node
        guard await replica.isWorkerView else {
            return try await replica.state(on: node) { isConfirmed($0.machines) }.machines
        }
        if let table = try? await replica.answer(query, for: node, retries: false), isConfirmed(table) { return table }
        throw RPCFailure(.unavailable, "node \(node) has not learned of this from the leader yet", isSafeToRetry: true)
    }
}

extension LaunchParameters {
    init(_ settings: ClassSettings, seeds: [String]) {
        self.init(
            className: settings.name,
            options: settings.options.byKey,
            vcpus: settings.vcpus.rawValue,
            memory: settings.memory.rawValue,
            seeds: seeds
        )
        gpus = settings.gpus
        timeLimit = settings.timeLimit
        isUserOwned = settings.owner != nil
        isGateway = settings.isGateway == true
    }
}

extension ProviderMachine {
    fileprivate var wire: WireProviderReply.Found {
        var found = WireProviderReply.Found.with {
            $0.name = identity.name
            $0.token = identity.token
        }
        switch condition {
        case .running: found.condition = "running"
        case .reclaimed: found.condition = "reclaimed"
        case .stopping: found.condition = "stopping"
        case .suspended: found.condition = "suspended"
        case .failed(let why):
            found.condition = "failed"
            found.why = why
        }
        return found
    }

    init(_ found: WireProviderReply.Found, of owner: String) {
        let condition: Condition =
            switch found.condition {
            case "reclaimed": .reclaimed
            case "stopping": .stopping
            case "suspended": .suspended
            case "failed": .failed(ProviderCalls.sanitized(found.why))
            default: .running
            }
        self.init(MachineIdentity(clusterID: owner, name: found.name, token: found.token), condition)
    }
}
