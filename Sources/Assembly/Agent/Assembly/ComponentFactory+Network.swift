import AgentConfiguration
import SubsystemCore
import Cluster
import JobModel
import Jobs
import NIOCore
import Network
import Services
import Synchronization
import Tunnels

extension ComponentFactory {
    /// Builds the service that maintains the cluster network on this node, and the subsystems that belong to it.
    func network(_ cluster: ClusterNode) -> (service: NetworkService, subsystems: [Subsystem]) {
        let context = NetworkContext(
            nodeInfo: base.settings.nodeInfo,
            replica: base.replica,
            kernel: dependencies.network.kernel,
            folder: dependencies.network.configuration.folders.runtime + "/network",
            logger: base.logger,
            now: base.now
        )
        let paths = SiteTunnelService(
            context,
            dependencies.network.configuration,
            relay: dependencies.relay,
            peers: dependencies.link,
            directory: base.directory
        )
        let configuration = dependencies.network.configuration
        let port = configuration.listen.tunnelPort
        let outside = configuration.cluster.tunnelAddress
        let vpn = VPNReconciler(
            context,
            wireGuard: dependencies.relay == nil ? InMemoryWireGuard(context.kernel) : SystemWireGuard(context.kernel),
            keyFile: configuration.folders.state + "/guests.key",
            publicEndpoint: (outside.flatMap { IPAddress($0.host) }, UInt16(outside?.port ?? port))
        )
        // The resolved address is cached with its host name, because a gateway may later advertise a different host.
        let resolved = Mutex<(host: String, address: IPAddress?)?>(nil)
        let names = DNSReconciler(
            dependencies.nameServer,
            isolated: dependencies.isolatedNameServer,
            scoped: ScopedNameServers(file: context.folder + "/name-scopes", makeServer: dependencies.scopedNameServer),
            lookup: NameLookup(directory: base.directory, peers: dependencies.link),
            domain: dependencies.userDomain
        )
        let stableAddresses = StableAddressReconciler(filter: dependencies.filter, traffic: dependencies.serviceTraffic)
        {
            [uses = dependencies.addressUses] in uses.add($0)
        }
        let firewall = FirewallReconciler(
            context,
            filter: dependencies.filter,
            names: names,
            tunnelPort: port,
            applied: base.settings.controller.firewall
        )
        let service = NetworkService(
            context,
            hub: base.hub,
            firewalls: [firewall],
            reconcilers: [
                stableAddresses, HostFirewallReconciler(dependencies.hostFirewall, tunnelPort: port), paths, vpn, names,
            ]
        ) {
            guard let host = cluster.registrar.advertised?.host else { return nil }
            if let cached = resolved.withLock(\.self), cached.host == host, cached.address != nil {
                return cached.address
            }
            let address = try underlay(of: host)
            resolved.withLock { $0 = (host, address) }
            return address
        }
        // Subsystems stop in reverse order. The tunnels (`paths`) come first so that they stop last, because this
        // gateway may hold its site's floating address until the network service has stopped.
        return (service, [.paths(paths), .network(service), .networkPolicy(replica: base.replica, now: base.now)])
    }
}

/// Resolves a node's advertised host to the physical address that other nodes send its packets to.
func underlay(of host: String) throws -> IPAddress? {
    let resolvedAddress = try SocketAddress.makeAddressResolvingHost(host, port: 0).ipAddress.flatMap { IPAddress($0) }
    // Debian's /etc/hosts maps a machine's own name to a loopback address, which other nodes cannot use.
    if IPAddress(host) == nil, let resolvedAddress,
        resolvedAddress.ipv4?.isUnicastHost == false || resolvedAddress == IPAddress("::1")
    {
        throw LoopbackAddressError(
            description: "\(host) is \(resolvedAddress) on this machine, which other nodes cannot reach"
        )
    }
    return resolvedAddress
}

private struct LoopbackAddressError: Error, CustomStringConvertible {
    var description: String
}
