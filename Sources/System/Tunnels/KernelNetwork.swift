package import ClusterModel
internal import Glibc
package import LinuxSystem

/// A machine's network interfaces, addresses and routes.
///
/// Every object created here is marked as Godwit's (by its interface group or routing protocol number), and unmarked
/// objects are never changed. Each `setSysctl` method takes the complete desired state and applies only the difference.
package protocol KernelNetwork: Sendable {
    /// All interfaces.
    func links() throws(SystemError) -> [KernelLink]
    /// Returns the interface with this name, if it exists.
    func link(_ name: String) throws(SystemError) -> KernelLink?
    /// Creates an interface that is marked as Godwit's, and leaves it down.
    func addLink(_ name: String, _ kind: LinkKind, hardwareAddress: [UInt8]?) throws(SystemError)
    /// Marks an interface as Godwit's, and brings it up.
    func bringUpLink(_ name: String, mtu: Int, alias: String?) throws(SystemError)
    /// Removes an interface if it exists and is Godwit's.
    func removeLink(_ name: String) throws(SystemError)
    /// Sets the permanent host addresses of an interface; it adds no routes and leaves floating addresses alone.
    func setAddresses(_ addresses: [IPAddress], on link: String) throws(SystemError)
    /// Returns the floating addresses that an interface has now; these fail over between gateways.
    func floatingAddresses(on link: String) throws(SystemError) -> [IPAddress]
    /// Sets the floating addresses of an interface; the kernel removes them after `lifetime`.
    func setFloatingAddresses(_ addresses: [IPAddress], on link: String, lifetime: Duration?) throws(SystemError)
    /// Sets one owner's routes in Godwit's table.
    ///
    /// If one route fails, the others are still added.
    func setRoutes(_ routes: [KernelRoute], of owner: RouteOwner) throws(SystemError)
    /// The routes of the machine's main table.
    func machineRoutes() throws(SystemError) -> [KernelRoute]
    /// Sets the policy routing rules that direct packets to Godwit's table.
    func setRules(_ rules: Set<KernelRule>) throws(SystemError)
    /// Sets the static ARP and NDP entries of an interface.
    func setNeighbours(_ neighbours: Set<Neighbour>, on link: String) throws(SystemError)
    /// Sets a VXLAN's remote endpoint for each MAC address.
    ///
    /// The all-zero MAC address matches broadcasts.
    func setVXLANEndpoints(_ remotes: Set<Neighbour>, on link: String) throws(SystemError)
    /// Reads a sysctl below /proc/sys/net, such as `ipv4/ip_forward`; nil if it does not exist.
    func sysctl(_ path: String) -> String?
    /// Writes a sysctl below /proc/sys/net, if it exists.
    func setSysctl(_ path: String, to value: String) throws(SystemError)
    /// Opens a socket for the Ethernet frames of one EtherType.
    func openFramePort(ofType type: UInt16) throws(SystemError) -> any FramePort
}

extension KernelNetwork {
    /// Creates or recreates an interface as specified, and brings it up; throws if another program owns the name.
    package func ensureLink(
        _ name: String,
        _ kind: LinkKind,
        mtu: Int,
        hardwareAddress: [UInt8]? = nil
    ) throws(SystemError) {
        let found = try link(name)
        guard found?.isManaged != false else {
            let remedy = "Godwit did not make the one that has this name: rename or remove it."
            throw SystemError("make the interface", name, code: EEXIST, remedy: remedy)
        }
        if found?.kind != kind || (hardwareAddress != nil && found?.hardwareAddress != hardwareAddress) {
            try removeLink(name)
            try addLink(name, kind, hardwareAddress: hardwareAddress)
        }
        try claimLink(name, mtu: mtu)
    }

    /// Marks an interface as Godwit's, configures it for asymmetric routing, and brings it up.
    package func claimLink(_ name: String, mtu: Int) throws(SystemError) {
        for (key, value) in [
            ("rp_filter", "2"), ("accept_redirects", "0"), ("send_redirects", "0"), ("arp_ignore", "1"),
        ] {
            try setSysctl("ipv4/conf/\(name)/\(key)", to: value)
        }
        for key in ["accept_dad", "accept_ra", "disable_ipv6"] { try setSysctl("ipv6/conf/\(name)/\(key)", to: "0") }
        if let found = try link(name), found.isManaged, found.isUp, found.mtu == mtu { return }
        try bringUpLink(name, mtu: mtu, alias: nil)
    }

    /// Removes every rule, route and interface that is marked as Godwit's.
    package func removeAll() throws(SystemError) {
        try setRules([])
        for owner in RouteOwner.allCases { try setRoutes([], of: owner) }
        for link in try links() where link.isManaged { try removeLink(link.name) }
    }
}

/// The type of a network interface.
package enum LinkKind: Sendable, Equatable {
    case bridge, wireGuard
    /// A VXLAN interface with its local address and UDP port.
    case vxlan(local: IPAddress, port: UInt16)
    /// A second hardware address on the interface with this index.
    case macvlan(parent: UInt32)
}

/// A network interface.
package struct KernelLink: Sendable, Equatable {
    /// The interface's name, of at most 15 characters.
    package var name: String
    /// The kernel's interface index.
    package var index: UInt32
    /// The interface's type; nil for types that ``LinkKind`` does not list.
    package var kind: LinkKind?
    /// The MAC address.
    package var hardwareAddress: [UInt8]
    /// Whether the interface is marked as Godwit's.
    package var isManaged: Bool
    /// Whether the interface is administratively up, regardless of its carrier.
    package var isUp = false
    /// The maximum packet size, in bytes.
    package var mtu = 1500
    /// A note that `ip link` shows.
    package var alias: String?
}

/// The part of the agent that maintains a route.
///
/// The raw value is the route's metric, so the lowest wins among equal prefixes.
package enum RouteOwner: UInt32, Sendable, CaseIterable {
    /// Routes to VPN clients.
    case vpnClients = 10
    /// Routes through the tunnels to other sites.
    case tunnels = 20
    /// Routes within this site.
    case site = 30
}

/// An entry of a routing table.
package struct KernelRoute: Sendable, Hashable {
    package var prefix: IPPrefix
    /// The next hop, which is assumed to be directly reachable (`onlink`).
    package var via: IPAddress?
    /// The outgoing interface; nil makes a blackhole route for one address, or an unreachable route for a network.
    package var device: String?
    /// The preferred source address for the machine's own packets.
    package var source: IPAddress?

    /// Creates a route.
    ///
    /// All addresses must have the same IP version as the prefix.
    package init(_ prefix: IPPrefix, via: IPAddress? = nil, device: String?, source: IPAddress? = nil) {
        self.prefix = prefix
        self.via = via
        self.device = device
        self.source = source
    }
}

/// A policy routing rule, which selects packets that use Godwit's table before the main table.
package enum KernelRule: Sendable, Hashable {
    case to(IPPrefix)
    case from(IPPrefix)
    /// All packets that the machine did not send itself.
    case forwarded(isIPv6: Bool)
    /// Packets to this network use the main table, whatever the other rules say.
    case except(IPPrefix)
}

/// An IP address and its MAC address.
package struct Neighbour: Sendable, Hashable {
    package var address: IPAddress
    /// The MAC address.
    package var hardwareAddress: [UInt8]

    package init(_ address: IPAddress, _ hardwareAddress: [UInt8]) {
        self.address = address
        self.hardwareAddress = hardwareAddress
    }
}

/// Sends and receives whole Ethernet frames.
package protocol FramePort: Sendable {
    /// Sends a frame; a frame that cannot be sent counts as lost in the network.
    func send(_ frame: [UInt8], through link: String)
    /// Returns the frames that have arrived on an interface; blocks until there is one or the time is up.
    func receive(from link: String, within limit: Duration) -> [[UInt8]]
}
