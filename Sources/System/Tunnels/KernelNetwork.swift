package import ClusterModel
internal import Glibc
package import LinuxSystem

/// A machine's interfaces and routes.
///
/// What is made here carries a mark, and nothing else is changed. Each `set` takes all that is wanted of its kind, and
/// leaves alone what is so already.
package protocol KernelNetwork: Sendable {
    /// All interfaces.
    func links() throws(SystemError) -> [KernelLink]
    /// Nil when there is none of that name.
    func link(_ name: String) throws(SystemError) -> KernelLink?
    /// Makes an interface, marked and down.
    func addLink(_ name: String, _ kind: LinkKind, hardwareAddress: [UInt8]?) throws(SystemError)
    /// Marks an interface and sets it up.
    func raiseLink(_ name: String, mtu: Int, alias: String?) throws(SystemError)
    /// Removes an interface, if it is there and marked.
    func removeLink(_ name: String) throws(SystemError)
    /// Gives an interface single addresses, without routes; those that move stay.
    func setAddresses(_ addresses: [IPAddress], on link: String) throws(SystemError)
    /// The addresses that move, as far as an interface has them now.
    func movingAddresses(on link: String) throws(SystemError) -> [IPAddress]
    /// Sets them; after `lifetime` the kernel takes them away.
    func setMovingAddresses(_ addresses: [IPAddress], on link: String, lifetime: Duration?) throws(SystemError)
    /// Sets one owner's routes in Godwit's table; one that fails does not keep the others from being made.
    func setRoutes(_ routes: [KernelRoute], of owner: RouteOwner) throws(SystemError)
    /// The routes of the machine's main table.
    func machineRoutes() throws(SystemError) -> [KernelRoute]
    /// Sets which packets look into Godwit's table.
    func setRules(_ rules: Set<KernelRule>) throws(SystemError)
    /// Sets the hardware addresses that an interface need not ask for.
    func setNeighbours(_ neighbours: Set<Neighbour>, on link: String) throws(SystemError)
    /// Sets where a VXLAN sends the frames for each hardware address; all zeros stands for broadcasts.
    func setRemotes(_ remotes: Set<Neighbour>, on link: String) throws(SystemError)
    /// A value below /proc/sys/net, such as `ipv4/ip_forward`; nil when there is none.
    func setting(_ path: String) -> String?
    /// Changes such a value, if there is one.
    func set(_ path: String, to value: String) throws(SystemError)
    /// Opens a port for the Ethernet frames of one type.
    func frames(ofType type: UInt16) throws(SystemError) -> any FramePort
}

extension KernelNetwork {
    /// Makes an interface unless it is there as wanted, and claims it; refuses one that somebody else made.
    package func ensureLink(
        _ name: String,
        _ kind: LinkKind,
        mtu: Int,
        hardwareAddress: [UInt8]? = nil
    ) throws(SystemError) {
        let found = try link(name)
        guard found?.isOurs != false else {
            let remedy = "Godwit did not make the one that has this name: rename or remove it."
            throw SystemError("make the interface", name, code: EEXIST, remedy: remedy)
        }
        if found?.kind != kind || (hardwareAddress != nil && found?.hardwareAddress != hardwareAddress) {
            try removeLink(name)
            try addLink(name, kind, hardwareAddress: hardwareAddress)
        }
        try claimLink(name, mtu: mtu)
    }

    /// Marks an interface that was made for Godwit, fits it for ways that differ by direction, and sets it up.
    package func claimLink(_ name: String, mtu: Int) throws(SystemError) {
        for (key, value) in [
            ("rp_filter", "2"), ("accept_redirects", "0"), ("send_redirects", "0"), ("arp_ignore", "1"),
        ] {
            try set("ipv4/conf/\(name)/\(key)", to: value)
        }
        for key in ["accept_dad", "accept_ra", "disable_ipv6"] { try set("ipv6/conf/\(name)/\(key)", to: "0") }
        if let found = try link(name), found.isOurs, found.isUp, found.mtu == mtu { return }
        try raiseLink(name, mtu: mtu, alias: nil)
    }

    /// Removes every rule, route and interface that carries the mark.
    package func removeAll() throws(SystemError) {
        try setRules([])
        for owner in RouteOwner.allCases { try setRoutes([], of: owner) }
        for link in try links() where link.isOurs { try removeLink(link.name) }
    }
}

/// What an interface is.
package enum LinkKind: Sendable, Equatable {
    case bridge, wireGuard
    /// Ethernet in UDP, from an address of this machine.
    case vxlan(local: IPAddress, port: UInt16)
    /// A second hardware address on the interface with this index.
    case macvlan(parent: UInt32)
}

/// An interface.
package struct KernelLink: Sendable, Equatable {
    /// At most fifteen characters.
    package var name: String
    /// The kernel's number for it.
    package var index: UInt32
    /// Nil for all other kinds.
    package var kind: LinkKind?
    /// Six bytes on Ethernet.
    package var hardwareAddress: [UInt8]
    /// Whether it carries Godwit's mark.
    package var isOurs: Bool
    /// Whether it was set up, with a carrier or without.
    package var isUp = false
    /// The longest packet, in bytes.
    package var mtu = 1500
    /// A note that `ip link` shows.
    package var alias: String?
}

/// The part of the agent that keeps a route; it is the route's metric, so the first wins among equal prefixes.
package enum RouteOwner: UInt32, Sendable, CaseIterable {
    case guests = 10
    case paths = 20
    case site = 30
}

/// Where packets for a network go.
package struct KernelRoute: Sendable, Hashable {
    package var prefix: IPPrefix
    /// The next hop, which is taken to be on the link.
    package var via: IPAddress?
    /// Nil means that they are dropped: in silence for one address, with "unreachable" for a network.
    package var device: String?
    /// The sender of the machine's own packets.
    package var source: IPAddress?

    /// All addresses are of the prefix's family.
    package init(_ prefix: IPPrefix, via: IPAddress? = nil, device: String?, source: IPAddress? = nil) {
        self.prefix = prefix
        self.via = via
        self.device = device
        self.source = source
    }
}

/// Packets that look into Godwit's table before the machine's own.
package enum KernelRule: Sendable, Hashable {
    case to(IPPrefix)
    case from(IPPrefix)
    /// All that the machine did not send itself.
    case forwarded(isIPv6: Bool)
    /// Not those to this network, whatever the other rules say.
    case except(IPPrefix)
}

/// An address, and the hardware address that goes with it.
package struct Neighbour: Sendable, Hashable {
    package var address: IPAddress
    /// Six bytes on Ethernet.
    package var hardwareAddress: [UInt8]

    /// Takes the values as they are.
    package init(_ address: IPAddress, _ hardwareAddress: [UInt8]) {
        self.address = address
        self.hardwareAddress = hardwareAddress
    }
}

/// Sends and receives whole Ethernet frames.
package protocol FramePort: Sendable {
    /// A frame that cannot be sent is as good as lost on the wire.
    func send(_ frame: [UInt8], through link: String)
    /// What has come through an interface; blocks until something has, or the time is over.
    func receive(from link: String, within limit: Duration) -> [[UInt8]]
}
