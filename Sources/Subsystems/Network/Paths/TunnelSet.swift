import ClusterModel
import Overlay
import TLS
import Tunnels

/// A tunnel to another gateway, which is one peer on a WireGuard interface.
struct OpenTunnel: Sendable {
    let device: String
    let site: SiteID
    let key: [UInt8]
    /// The interface's port.
    let listenPort: UInt16
    /// The loopback socket that the interface uses as the peer's endpoint; handshakes arrive there.
    let handshakeSocket: UDPPort
    let localAddress: IPAddress
    let remoteTarget: EchoPort.Target
    var mtu: Int
}

/// A gateway's WireGuard keys and tunnels, with one tunnel for each pair of a local key and a remote gateway's key.
///
/// WireGuard allows a prefix for only one peer of an interface. Tunnels to the same site therefore use different
/// interfaces, and the routes select one. Tunnels to different sites share interfaces.
struct TunnelSet {
    /// The desired state from which the tunnels are derived.
    struct DesiredState: Equatable {
        var keys: [SiteID: [NodeID: [[UInt8]]]] = [:]
        var prefixes: [SiteID: [IPPrefix]] = [:]
        var mtu: Int
        /// The gateway's own address; without one, the reverse path filter drops asymmetrically routed packets.
        var address: IPAddress
    }

    private struct Device {
        let name: String
        let key: [UInt8]
        let port: UInt16
        let index: UInt32
    }

    private let node: NodeID
    private let kernel: any KernelNetwork
    private let wireGuard: any WireGuard
    /// The private keys by their public keys; they are never written to disk.
    private var privateKeys: [[UInt8]: [UInt8]] = [:]
    private var devices: [Device] = []
    private var deviceCount = 0
    private var applied: DesiredState?
    /// The public keys, the newest last.
    private(set) var keys: [[UInt8]] = []
    private(set) var tunnels: [TunnelID: OpenTunnel] = [:]

    init(_ node: NodeID, kernel: any KernelNetwork, wireGuard: any WireGuard) {
        self.node = node
        self.kernel = kernel
        self.wireGuard = wireGuard
    }

    var listenPorts: Set<UInt16> { Set(devices.map(\.port)) }

    /// False if an interface is missing, for example because its wireguard-go has died.
    var hasAllInterfaces: Bool { devices.allSatisfy { (try? kernel.link($0.name)?.isUp) == true } }

    mutating func addKey() throws {
        let secret = try SecureRandom.bytes(EncryptionKeyPair.byteCount)
        let key = try EncryptionKeyPair(secret: secret).publicKey
        keys.append(key)
        privateKeys[key] = secret
        applied = nil
    }

    mutating func dropOldKey() {
        privateKeys[keys.removeFirst()] = nil
        applied = nil
    }

    /// Removes all keys and interfaces, also those of an earlier run.
    mutating func clear() throws {
        let names = try devices.map(\.name) + kernel.links().map(\.name)
        keys = []
        privateKeys = [:]
        devices = []
        tunnels = [:]
        applied = nil
        for name in Set(names) where name.hasPrefix(WireGuardNames.tunnelPrefix) { try wireGuard.stop(name) }
    }

    mutating func apply(_ desired: DesiredState) throws {
        guard desired != applied else { return }
        var pairs: [TunnelID: (own: [UInt8], other: [UInt8], site: SiteID)] = [:]
        for own in keys {
            if !devices.contains(where: { $0.key == own }) { try addDevice(own, desired) }
            for (site, gateways) in desired.keys {
                for (peer, others) in gateways {
                    for other in others {
                        pairs[TunnelID(near: .init(node, own), far: .init(peer, other))] = (own, other, site)
                    }
                }
            }
        }
        tunnels = tunnels.filter { pairs[$0.key]?.site == $0.value.site }
        for (id, pair) in pairs {
            if tunnels[id] == nil { try open(id, from: pair.own, to: pair.other, at: pair.site, desired) }
            tunnels[id]?.mtu = desired.mtu
        }
        for device in devices {
            let peers = tunnels.values.filter { $0.device == device.name }.map { tunnel in
                let allowed = desired.prefixes[tunnel.site, default: []] + [IPPrefix(Self.address(of: tunnel.key))]
                return WireGuardPeer(
                    key: tunnel.key,
                    allowedIPs: allowed,
                    endpoint: .loopback(tunnel.handshakeSocket.number)
                )
            }
            guard keys.contains(device.key), !peers.isEmpty || devices.count(where: { $0.key == device.key }) == 1
            else {
                try wireGuard.stop(device.name)
                devices.removeAll { $0.name == device.name }
                continue
            }
            try kernel.claimLink(device.name, mtu: desired.mtu)
            try kernel.setAddresses([desired.address, Self.address(of: device.key)], on: device.name)
            try wireGuard.setPeers(peers, on: device.name)
        }
        applied = desired
    }

    private mutating func open(
        _ id: TunnelID,
        from own: [UInt8],
        to other: [UInt8],
        at site: SiteID,
        _ desired: DesiredState
    ) throws {
        // A gateway that advertises another gateway's key must not replace that peer, so it gets a different interface.
        let usedDevices = Set(
            tunnels.filter { $0.value.site == site || $0.key.far.key == id.far.key }.map(\.value.device)
        )
        let device = try devices.first { $0.key == own && !usedDevices.contains($0.name) } ?? addDevice(own, desired)
        tunnels[id] = OpenTunnel(
            device: device.name,
            site: site,
            key: other,
            listenPort: device.port,
            handshakeSocket: try UDPPort(.loopback(0)),
            localAddress: Self.address(of: own),
            remoteTarget: EchoPort.Target(Self.address(of: other), link: device.index),
            mtu: desired.mtu
        )
    }

    @discardableResult
    private mutating func addDevice(_ key: [UInt8], _ desired: DesiredState) throws -> Device {
        deviceCount += 1
        let name =
            WireGuardNames.tunnelPrefix + String(TunnelID.End(node, key).key >> 24 + UInt64(deviceCount), radix: 16)
        let port = try wireGuard.start(name, secret: privateKeys[key] ?? [], port: 0, mtu: desired.mtu)
        // Pings through the tunnel need a route to fe80::/64, which comes with a link-local address. A kernel WireGuard
        // interface gets such an address only in mode 3, IN6_ADDR_GEN_MODE_RANDOM.
        try kernel.setSysctl("ipv6/conf/\(name)/addr_gen_mode", to: "3")
        devices.append(Device(name: name, key: key, port: port, index: try kernel.link(name)?.index ?? 0))
        return devices[devices.count - 1]
    }

    /// The link-local address at which the gateway with this public key answers pings.
    private static func address(of key: [UInt8]) -> IPAddress {
        guard let address = IPAddress(bytes: [0xfe, 0x80, 0, 0, 0, 0, 0, 0] + key.prefix(8)) else {
            preconditionFailure("a key of \(key.count) bytes")
        }
        return address
    }
}
