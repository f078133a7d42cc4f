package import ClusterModel
package import ClusterState
import LinuxSystem
import Synchronization
package import Tunnels

/// Leads this node's connections from the stable addresses of services to their instances, and reports their use.
package actor StableAddressReconciler: NetworkReconciler {
    private static let name = "services"

    private let filter: any PacketFilter
    private let traffic: any ServiceTraffic
    private let onUse: @Sendable (IPv4Address) -> Void
    private let waiting = WaitingConnections()
    private var isWatching = false
    /// Whether the kernel may have the table, also from an earlier agent.
    private var mayHaveTable = true
    private var lastApplied: (balancer: LoadBalancer, table: FilterTable)?
    /// The services to whose instances the kernel's UDP flows may lead; nil if they are unknown.
    private var flowServices: [StableAddress]?

    /// `onUse` is called when a client waits at a stable address, or uses one whose service may go to sleep.
    package init(
        filter: any PacketFilter,
        traffic: any ServiceTraffic,
        onUse: @escaping @Sendable (IPv4Address) -> Void
    ) {
        self.filter = filter
        self.traffic = traffic
        self.onUse = onUse
    }

    package func reconcile(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        guard !plan.services.isEmpty else {
            if mayHaveTable, !plan.mayBeOutdated { await remove() }
            return
        }
        do {
            let keepsTable = plan.mayBeOutdated ? await filter.has(Self.name) : false
            if !keepsTable { try await apply(plan, state) }
            try await watch()
            if !keepsTable { try await forgetFlowsOfFormerInstances(plan) }
        } catch { throw NetworkProblem("The stable addresses of services may not work: \(error)") }
    }

    private func apply(_ plan: NetworkPlan, _ state: ClusterState) async throws {
        let balancer = LoadBalancer(plan, hosted: state.hostedInstances(on: plan.localMember.node))
        if lastApplied?.balancer != balancer {
            let (body, elements) = balancer.table
            lastApplied = (balancer, FilterTable(Self.name, body, elements: elements))
        }
        mayHaveTable = true
        if let lastApplied { try await filter.replace(lastApplied.table) }
        let released = waiting.take { address in plan.services.contains { $0.address == address && !$0.targets.isEmpty }
        }
        if !released.isEmpty { try await traffic.resend(released) }
    }

    private func forgetFlowsOfFormerInstances(_ plan: NetworkPlan) async throws {
        guard flowServices != plan.services else { return }
        func pairs(_ services: [StableAddress]) -> Set<[IPv4Address]> {
            Set(services.flatMap { service in service.targets.map { [service.address, $0.address] } })
        }
        let current = pairs(plan.services)
        if flowServices.map(pairs)?.isSubset(of: current) != true {
            try await traffic.forgetDatagramFlows { [range = plan.settings.stableAddresses] flow in
                range.contains(flow.original.destination) && flow.original.source != flow.reply.source
                    && !current.contains([flow.original.destination, flow.reply.source])
            }
        }
        flowServices = plan.services
    }

    private func watch() async throws {
        guard !isWatching else { return }
        try await traffic.watch(group: LoadBalancer.logGroup) { [waiting, onUse] packet in
            if waiting.add(packet) { onUse(packet.destination) }
        }
        isWatching = true
    }

    package func remove() async {
        lastApplied = nil
        await bestEffort("remove the stable addresses") {
            try await filter.remove(Self.name)
            mayHaveTable = false
        }
    }
}

/// The first packets of the TCP connections that wait for an instance.
private final class WaitingConnections: Sendable {
    /// The most connections that are kept for one address; the clients of the others retransmit by themselves.
    private static let limit = 512
    /// Longer than a client waits between two attempts.
    private static let lifetime = Duration.seconds(70)
    /// The shortest time between two reports of the same address.
    private static let reportInterval = Duration.milliseconds(250)

    private struct Address {
        var packets: [ConnectionEnds: LoggedPacket] = [:]
        var reported: ContinuousClock.Instant?
    }

    private let addresses = Mutex<[IPv4Address: Address]>([:])

    /// Keeps a packet if it opens a connection, and returns whether the use of its address is to be reported.
    func add(_ packet: LoggedPacket) -> Bool {
        addresses.withLock { addresses in
            var address = addresses.removeValue(forKey: packet.destination) ?? Address()
            defer { addresses[packet.destination] = address }
            if let ends = packet.openedConnection, address.packets.count < Self.limit { address.packets[ends] = packet }
            if let last = address.reported, .now - last < Self.reportInterval { return false }
            address.reported = .now
            return true
        }
    }

    /// Removes and returns the packets for addresses that have an instance now, and drops those that nobody repeats.
    func take(where isServed: (IPv4Address) -> Bool) -> [LoggedPacket] {
        addresses.withLock { addresses in
            addresses = addresses.filter { $0.value.reported.map { .now - $0 < Self.lifetime } ?? false }
            var packets: [LoggedPacket] = []
            for (address, entry) in addresses where !entry.packets.isEmpty && isServed(address) {
                packets += entry.packets.values
                addresses[address] = nil
            }
            return packets
        }
    }
}
