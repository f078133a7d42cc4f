package import ClusterModel
package import LinuxSystem
package import Overlay
import Synchronization

/// Names and numbers of WireGuard's interfaces that several parts of the agent rely on.
package enum WireGuardNames {
    /// The name prefix of the interfaces between gateways.
    package static let tunnelPrefix = "gwt"
    /// The local port of the interface for VPN clients, to which nftables redirects their packets from the shared
    /// WireGuard port.
    package static let vpnClientPort: UInt16 = 7423
}

/// A peer of a WireGuard interface.
package struct WireGuardPeer: Sendable, Equatable {
    /// The peer's public key.
    package var key: [UInt8]
    /// WireGuard's `AllowedIPs`: the destinations routed to the peer, and the sources accepted from it.
    package var allowedIPs: [IPPrefix]
    /// The peer's initial address; it is written but never read back.
    package var endpoint: UDPEndpoint?
    /// The time of the last handshake, as reported by WireGuard.
    ///
    /// It is ignored when peers are set.
    package var lastHandshake: Timestamp?

    package init(key: [UInt8], allowedIPs: [IPPrefix], endpoint: UDPEndpoint? = nil) {
        self.key = key
        self.allowedIPs = allowedIPs
        self.endpoint = endpoint
    }
}

/// A machine's WireGuard interfaces.
///
/// Their names must differ even between network namespaces.
package protocol WireGuard: Sendable {
    /// Creates an interface or adopts Godwit's existing one, and returns its port; 0 lets the system choose.
    @discardableResult
    func start(_ name: String, secret: [UInt8], port: UInt16, mtu: Int) throws(SystemError) -> UInt16
    /// Sets an interface's peers; unchanged peers and prefixes lose no packets.
    func setPeers(_ peers: [WireGuardPeer], on name: String) throws(SystemError)
    /// Returns an interface's current peers.
    func peers(on name: String) throws(SystemError) -> [WireGuardPeer]
    /// Removes an interface, if it exists.
    func stop(_ name: String) throws(SystemError)
}

/// Records interfaces and peers without carrying packets, for tests.
package final class InMemoryWireGuard: WireGuard {
    private let kernel: any KernelNetwork
    private let devices = Mutex<[String: [WireGuardPeer]]>([:])

    /// The interfaces are created in `kernel`.
    package init(_ kernel: any KernelNetwork) { self.kernel = kernel }

    package func start(_ name: String, secret: [UInt8], port: UInt16, mtu: Int) throws(SystemError) -> UInt16 {
        try kernel.ensureLink(name, .wireGuard, mtu: mtu)
        return try port == 0 ? UInt16(40_000 + (kernel.link(name)?.index ?? 0)) : port
    }

    package func setPeers(_ peers: [WireGuardPeer], on name: String) { devices.withLock { $0[name] = peers } }
    package func peers(on name: String) -> [WireGuardPeer] { devices.withLock { $0[name] ?? [] } }

    package func stop(_ name: String) throws(SystemError) {
        devices.withLock { $0[name] = nil }
        try kernel.removeLink(name)
    }
}
