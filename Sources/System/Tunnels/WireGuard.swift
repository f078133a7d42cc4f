package import ClusterModel
package import LinuxSystem
package import Overlay
import Synchronization

/// Names and numbers of WireGuard's interfaces that several parts of the agent rely on.
package enum WireGuardNames {
    /// Those between gateways begin so.
    package static let tunnelPrefix = "gwt"
    /// Where the one for guests listens, behind the tunnel port.
    package static let guestPort: UInt16 = 7423
}

/// Whom an interface of WireGuard talks to.
package struct WireGuardPeer: Sendable, Equatable {
    /// The public one.
    package var key: [UInt8]
    /// What is sent to it, and what it may send from.
    package var allowed: [IPPrefix]
    /// Where it is looked for until it is heard; never read back.
    package var endpoint: UDPEndpoint?
    /// Only ever read.
    package var lastHandshake: Timestamp?

    package init(key: [UInt8], allowed: [IPPrefix], endpoint: UDPEndpoint? = nil) {
        self.key = key
        self.allowed = allowed
        self.endpoint = endpoint
    }
}

/// A machine's interfaces of WireGuard.
///
/// Their names must differ even between network namespaces.
package protocol WireGuard: Sendable {
    /// Makes an interface, or takes over Godwit's of that name; returns its port, which is any for 0.
    @discardableResult
    func start(_ name: String, secret: [UInt8], port: UInt16, mtu: Int) throws(SystemError) -> UInt16
    /// Makes these its peers; what stays loses no packet.
    func setPeers(_ peers: [WireGuardPeer], on name: String) throws(SystemError)
    /// Its peers now.
    func peers(on name: String) throws(SystemError) -> [WireGuardPeer]
    /// Removes it, if it is there.
    func stop(_ name: String) throws(SystemError)
}

/// Interfaces that only remember, for tests.
package final class InMemoryWireGuard: WireGuard {
    private let kernel: any KernelNetwork
    private let devices = Mutex<[String: [WireGuardPeer]]>([:])

    /// They appear in `kernel`.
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
