import ClusterModel
internal import Glibc
import LinuxSystem
import Overlay

/// Configures the kernel's WireGuard through generic netlink.
struct WireGuardNetlink: WireGuardControl {
    /// The most prefixes that fit into one attribute.
    private static let prefixLimit = 1000

    let name: String

    @discardableResult
    private func request(
        isReading: Bool = false,
        _ fill: (inout NetlinkAttributes) -> Void
    ) throws(SystemError) -> [[UInt8]] {
        let socket = try NetlinkSocket(.generic)
        var device = NetlinkAttributes()
        device.add(WGDevice.name, name)
        fill(&device)
        return try socket.request(
            socket.family(named: "wireguard"),
            flags: isReading ? .dump : [],
            body: [isReading ? WGDevice.read : WGDevice.write, WGDevice.version, 0, 0] + device.bytes,
            doing: "configure \(name)"
        )
    }

    func read() throws(SystemError) -> (port: UInt16, peers: [WireGuardPeer]) {
        let parts = try request(isReading: true) { _ in }.map {
            NetlinkAttributes(parsing: $0.dropFirst(GENL.headerBytes))
        }
        var peers: [WireGuardPeer] = []
        for (_, bytes) in parts.flatMap({ $0.nested(WGDevice.peers).all }) {
            let attributes = NetlinkAttributes(parsing: bytes)
            // A peer with many prefixes continues in the next message.
            let key = attributes[WGPeer.key] ?? []
            var peer = peers.last?.key == key ? peers.removeLast() : WireGuardPeer(key: key, allowedIPs: [])
            if let time: Int64 = attributes.integer(WGPeer.handshake), time > 0 {
                peer.lastHandshake = .init(seconds: Double(time))
            }
            for (_, bytes) in attributes.nested(WGPeer.allowedIPs).all {
                let prefix = NetlinkAttributes(parsing: bytes)
                guard let address = IPAddress(bytes: prefix[WGPrefix.address] ?? []) else { continue }
                peer.allowedIPs.append(IPPrefix(address, length: prefix.integer(WGPrefix.length)))
            }
            peers.append(peer)
        }
        return (parts.first?.integer(WGDevice.port) ?? 0, peers)
    }

    func apply(_ changes: [WireGuardChange]) throws(SystemError) {
        for change in changes {
            switch change {
            case .setInterface(let secret, let port):
                try request {
                    $0.add(WGDevice.privateKey, secret)
                    if port != 0 { $0.add(WGDevice.port, port) }
                }
            case .remove(let key): try set(key) { $0.add(WGPeer.flags, WGPeer.removal) }
            case .add(let peer):
                for start in stride(from: 0, through: peer.allowedIPs.count, by: Self.prefixLimit) {
                    try set(peer.key) { attributes in
                        if let endpoint = peer.endpoint { attributes.add(WGPeer.endpoint, endpoint.socketAddress) }
                        attributes.nest(WGPeer.allowedIPs) {
                            Self.add(peer.allowedIPs[start...].prefix(Self.prefixLimit), to: &$0)
                        }
                    }
                }
            }
        }
    }

    private static func add(_ prefixes: ArraySlice<IPPrefix>, to list: inout NetlinkAttributes) {
        for prefix in prefixes {
            list.nest(0) {
                $0.add(WGPrefix.family, UInt16(prefix.address.isIPv6 ? AF_INET6 : AF_INET))
                $0.add(WGPrefix.address, prefix.address.bytes)
                $0.add(WGPrefix.length, UInt8(prefix.length))
            }
        }
    }

    private func set(_ key: [UInt8], _ fill: (inout NetlinkAttributes) -> Void) throws(SystemError) {
        var peer = NetlinkAttributes()
        peer.add(WGPeer.key, key)
        fill(&peer)
        try request { device in device.nest(WGDevice.peers) { list in list.nest(0) { $0 = peer } } }
    }
}
