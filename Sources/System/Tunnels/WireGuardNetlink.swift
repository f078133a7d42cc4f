import ClusterModel
internal import Glibc
import LinuxSystem
import Overlay

/// Speaks to the kernel's WireGuard; the numbers are those of linux/wireguard.h.
struct WireGuardNetlink: WireGuardControl {
    private enum Device { static let name: UInt16 = 2, secret: UInt16 = 3, port: UInt16 = 6, peers: UInt16 = 8 }
    private enum Prefix { static let family: UInt16 = 1, address: UInt16 = 2, length: UInt16 = 3 }
    private enum Peer {
        static let key: UInt16 = 1, flags: UInt16 = 3, endpoint: UInt16 = 4, handshake: UInt16 = 6, allowed: UInt16 = 9
        static let removal: UInt32 = 1
    }

    /// So many fit into one attribute.
    private static let prefixLimit = 1000

    let name: String

    @discardableResult
    private func request(
        isReading: Bool = false,
        _ fill: (inout NetlinkAttributes) -> Void
    ) throws(SystemError) -> [[UInt8]] {
        let socket = try NetlinkSocket(.generic)
        var device = NetlinkAttributes()
        device.add(Device.name, name)
        fill(&device)
        return try socket.request(
            socket.family(named: "wireguard"),
            flags: isReading ? .dump : [],
            body: [isReading ? 0 : 1, 1, 0, 0] + device.bytes,
            doing: "configure \(name)"
        )
    }

    func read() throws(SystemError) -> (port: UInt16, peers: [WireGuardPeer]) {
        let parts = try request(isReading: true) { _ in }.map { NetlinkAttributes(parsing: $0.dropFirst(4)) }
        var peers: [WireGuardPeer] = []
        for (_, bytes) in parts.flatMap({ $0.nested(Device.peers).all }) {
            let told = NetlinkAttributes(parsing: bytes)
            // A peer with many prefixes goes on in the next part.
            let key = told[Peer.key] ?? []
            var peer = peers.last?.key == key ? peers.removeLast() : WireGuardPeer(key: key, allowed: [])
            if let time: Int64 = told.integer(Peer.handshake), time > 0 {
                peer.lastHandshake = .init(seconds: Double(time))
            }
            for (_, bytes) in told.nested(Peer.allowed).all {
                let prefix = NetlinkAttributes(parsing: bytes)
                guard let address = IPAddress(bytes: prefix[Prefix.address] ?? []) else { continue }
                peer.allowed.append(IPPrefix(address, length: prefix.integer(Prefix.length)))
            }
            peers.append(peer)
        }
        return (parts.first?.integer(Device.port) ?? 0, peers)
    }

    func apply(_ changes: [WireGuardChange]) throws(SystemError) {
        for change in changes {
            switch change {
            case .identify(let secret, let port):
                try request {
                    $0.add(Device.secret, secret)
                    if port != 0 { $0.add(Device.port, port) }
                }
            case .remove(let key): try set(key) { $0.add(Peer.flags, Peer.removal) }
            case .add(let peer):
                for start in stride(from: 0, through: peer.allowed.count, by: Self.prefixLimit) {
                    try set(peer.key) { told in
                        if let endpoint = peer.endpoint { told.add(Peer.endpoint, endpoint.socketAddress) }
                        told.nest(Peer.allowed) { Self.add(peer.allowed[start...].prefix(Self.prefixLimit), to: &$0) }
                    }
                }
            }
        }
    }

    private static func add(_ prefixes: ArraySlice<IPPrefix>, to list: inout NetlinkAttributes) {
        for prefix in prefixes {
            list.nest(0) {
                $0.add(Prefix.family, UInt16(prefix.address.isIPv6 ? AF_INET6 : AF_INET))
                $0.add(Prefix.address, prefix.address.bytes)
                $0.add(Prefix.length, UInt8(prefix.length))
            }
        }
    }

    private func set(_ key: [UInt8], _ fill: (inout NetlinkAttributes) -> Void) throws(SystemError) {
        var peer = NetlinkAttributes()
        peer.add(Peer.key, key)
        fill(&peer)
        try request { device in device.nest(Device.peers) { list in list.nest(0) { $0 = peer } } }
    }
}
