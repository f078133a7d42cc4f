package import ClusterModel
package import ClusterState
package import Tunnels

// Derives a node's routes, rules and neighbour entries within its site from the plan.

extension NetworkPlan {
    /// The other nodes of this site that a VXLAN can reach from here.
    var neighbours: [NetworkMember] {
        members(of: localMember.site).filter {
            $0.node != localMember.node && $0.underlay.isIPv6 == localMember.underlay.isIPv6
        }
    }

    /// A route through another node of this site.
    package func route(_ prefix: IPPrefix, via member: NetworkMember) -> KernelRoute { route(prefix, member.address) }

    private func route(_ prefix: IPPrefix, _ via: IPv4Address?) -> KernelRoute {
        func inSameFamily(_ address: IPv4Address) -> IPAddress {
            prefix.address.isIPv6 ? settings.ipv6(address) : IPAddress(address)
        }
        let device = via == nil ? NetworkNames.bridge : NetworkNames.site
        return KernelRoute(
            prefix,
            via: via.map(inSameFamily),
            device: device,
            source: inSameFamily(localMember.address)
        )
    }

    var siteRoutes: [KernelRoute] {
        guard let site = site(localMember.site) else { return [] }
        let addresses = Dictionary(uniqueKeysWithValues: neighbours.map { ($0.node, $0.address) })
        var routes = addresses.values.flatMap { address in settings.dualStack(address).map { route($0, address) } }
        for container in containers where container.node == localMember.node || addresses[container.node] != nil {
            routes += settings.dualStack(container.address).map { route($0, addresses[container.node]) }
        }
        // This route takes a packet as far as the filter, which translates, holds or refuses it.
        if !services.isEmpty { routes.append(route(IPPrefix(settings.stableAddressBlock), nil)) }
        guard localMember.isGateway else {
            return routes + (containerNetworks + sites.flatMap(\.lans)).map { route($0, site.router) }
        }
        // Silently drop packets for containers that have left the site. The tunnels learn of a migration a moment
        // later, and peers must not get "unreachable" meanwhile.
        let routed = Set(routes.map(\.prefix))
        let subnetContainers = containers.map(\.address).filter(site.subnet.contains).flatMap { settings.dualStack($0) }
        routes += subnetContainers.filter { !routed.contains($0) }.map { KernelRoute($0, device: nil) }
        // Packets without a tunnel must not leave unencrypted through the machine's default route.
        let remoteLANs = sites.filter { $0.site != localMember.site }.flatMap(\.lans)
        return routes + (containerNetworks + remoteLANs).map { KernelRoute($0, device: nil) }
    }

    /// The policy routing rules.
    ///
    /// They do not match packets that the machine itself sends to a LAN, such as agent and tunnel traffic.
    var rules: Set<KernelRule> {
        let forwarded: [KernelRule] =
            localMember.isGateway ? [.forwarded(isIPv6: false), .forwarded(isIPv6: true)] : []
        return Set(containerNetworks.flatMap { [KernelRule.to($0), .from($0)] } + forwarded)
    }

    var siteNeighbours: Set<Neighbour> { Set(neighbours.flatMap { neighbourEntries($0.address, $0.hardwareAddress) }) }

    /// The static neighbour entries for local containers.
    ///
    /// A container that is migrating here gets no entry, so that the kernel queues its packets while it tries to
    /// resolve the address.
    var bridgeNeighbours: Set<Neighbour> {
        let here = containers.filter { $0.node == localMember.node && !$0.isMigratingIn }.map(\.address)
        return Set(
            here.flatMap { neighbourEntries($0, ContainerNetwork(address: IPv4Prefix($0, length: 32)).hardwareAddress) }
        )
    }

    private func neighbourEntries(_ address: IPv4Address, _ hardware: [UInt8]) -> [Neighbour] {
        settings.dualStack(address).map { Neighbour($0.address, hardware) }
    }

    /// The VXLAN's forwarding entries.
    ///
    /// Workers send no broadcasts to each other, because broadcasts are needed only for the gateways' floating address.
    var forwardingEntries: Set<Neighbour> {
        let flooded = neighbours.filter { localMember.isGateway || $0.isGateway }
        return Set(
            neighbours.map { Neighbour($0.underlay, $0.hardwareAddress) }
                + flooded.map { Neighbour($0.underlay, [0, 0, 0, 0, 0, 0]) }
        )
    }

    /// Returns the machine's networks that overlap with the cluster's, each with a message.
    ///
    /// Two kinds of route through a router do not count, because that is how packets reach the gateways: a route that
    /// is wider than the cluster's network, and a route to another site's LAN.
    func collisions(with routes: [KernelRoute]) -> [(prefix: IPPrefix, sentence: String)] {
        let clusterClaims = sites.map { $0.claims[0] } + settings.claims
        let lans = sites.filter { $0.site != localMember.site }.flatMap { $0.claims.dropFirst() }
        let gateways = (site(localMember.site)?.gatewayAddresses ?? []) + gateways(of: localMember.site).map(\.underlay)
        return routes.compactMap { route in
            guard let device = route.device, route.prefix.length >= 8, route.via.map(gateways.contains) != true else {
                return nil
            }
            let claim =
                route.via == nil
                ? (clusterClaims + lans).first { $0.prefix.overlaps(route.prefix) }
                : clusterClaims.first { $0.prefix.contains(route.prefix) }
            guard let claim else { return nil }
            return (
                route.prefix,
                "\(route.prefix) on its interface \(device) collides with \(claim.prefix), \(claim.owner). The machine's "
                    + "route wins. Remove it, or choose other addresses (`godwit network --help`)."
            )
        }
    }
}
