package import ClusterModel
internal import Glibc
package import LinuxSystem
internal import Synchronization

/// An in-memory replacement for ``SystemNetwork``, which records the configuration and carries no packets.
package final class InMemoryNetwork: KernelNetwork, FramePort {
    /// The recorded configuration; most dictionaries are keyed by interface name.
    package struct Content: Sendable, Equatable {
        package var links: [String: KernelLink] = [:]
        /// The permanent addresses.
        package var addresses: [String: [IPAddress]] = [:]
        /// The floating (failover) addresses; this fake ignores their lifetimes.
        package var floating: [String: [IPAddress]] = [:]
        /// The static neighbour entries.
        package var neighbours: [String: Set<Neighbour>] = [:]
        /// The forwarding entries of VXLAN interfaces.
        package var vxlanEndpoints: [String: Set<Neighbour>] = [:]
        /// The routes in Godwit's routing table.
        package var routes: [RouteOwner: [KernelRoute]] = [:]
        package var machineRoutes: [KernelRoute] = []
        /// Godwit's routing rules.
        package var rules: Set<KernelRule> = []
        /// The sysctls; only those listed here exist.
        package var sysctls = ["ipv4/ip_forward": "0", "ipv6/conf/all/forwarding": "0"]
        /// Whether interfaces may be made.
        package var isPermitted = true
    }

    private let state = Mutex(Content())

    /// A machine without interfaces.
    package init() {}

    /// The current configuration.
    package var content: Content { state.withLock { $0 } }

    /// Changes the configuration, as another program would.
    package func change(_ body: (inout Content) -> Void) { state.withLock { body(&$0) } }

    package func links() -> [KernelLink] { content.links.values.sorted { $0.index < $1.index } }
    package func link(_ name: String) -> KernelLink? { content.links[name] }

    package func addLink(_ name: String, _ kind: LinkKind, hardwareAddress: [UInt8]?) throws(SystemError) {
        guard content.isPermitted else { throw SystemError("make the interface", name, code: EPERM) }
        let index = (links().last?.index ?? 0) + 1
        let address = hardwareAddress ?? [2, 0, 0, 0, 0, 0]
        change {
            $0.links[name] = KernelLink(name: name, index: index, kind: kind, hardwareAddress: address, isManaged: true)
        }
    }

    package func bringUpLink(_ name: String, mtu: Int, alias: String?) throws(SystemError) {
        guard var link = link(name) else { throw SystemError("find the interface", name, code: ENODEV) }
        link.isManaged = true
        link.isUp = true
        link.mtu = mtu
        link.alias = alias ?? link.alias
        change { $0.links[name] = link }
    }

    package func removeLink(_ name: String) {
        guard link(name)?.isManaged == true else { return }
        change {
            $0.links[name] = nil
            $0.addresses[name] = nil
            $0.floating[name] = nil
            $0.neighbours[name] = nil
            $0.vxlanEndpoints[name] = nil
            $0.routes = $0.routes.mapValues { $0.filter { $0.device != name } }
        }
    }

    package func setAddresses(_ addresses: [IPAddress], on link: String) { change { $0.addresses[link] = addresses } }
    package func floatingAddresses(on link: String) -> [IPAddress] { content.floating[link] ?? [] }

    package func setFloatingAddresses(_ addresses: [IPAddress], on link: String, lifetime: Duration?) {
        change { if $0.links[link] != nil { $0.floating[link] = addresses } }
    }

    package func setRoutes(_ routes: [KernelRoute], of owner: RouteOwner) {
        change { $0.routes[owner] = routes.isEmpty ? nil : routes }
    }

    package func machineRoutes() -> [KernelRoute] { content.machineRoutes }
    package func setRules(_ rules: Set<KernelRule>) { change { $0.rules = rules } }
    package func setNeighbours(_ all: Set<Neighbour>, on link: String) { change { $0.neighbours[link] = all } }
    package func setVXLANEndpoints(_ all: Set<Neighbour>, on link: String) { change { $0.vxlanEndpoints[link] = all } }
    package func sysctl(_ path: String) -> String? { content.sysctls[path] }
    package func setSysctl(_ path: String, to value: String) { change { $0.sysctls[path]? = value } }
    package func openFramePort(ofType type: UInt16) -> any FramePort { self }
    package func send(_ frame: [UInt8], through link: String) {}

    package func receive(from link: String, within limit: Duration) -> [[UInt8]] {
        usleep(UInt32(max(0, limit / .microseconds(1))))
        return []
    }
}
