import ClusterModel
internal import Glibc
package import LinuxSystem

/// One step in the configuration of an interface.
enum WireGuardChange {
    /// Sets the private key and the listening port; port 0 keeps the current port.
    case setInterface(secret: [UInt8], port: UInt16)
    /// Adds a peer, or adds prefixes to an existing peer.
    ///
    /// WireGuard removes those prefixes from all other peers.
    case add(WireGuardPeer)
    case remove([UInt8])
}

/// Reads and configures one WireGuard interface.
protocol WireGuardControl {
    func read() throws(SystemError) -> (port: UInt16, peers: [WireGuardPeer])
    func apply(_ changes: [WireGuardChange]) throws(SystemError)
}

/// Uses the kernel's WireGuard if available, and wireguard-go otherwise.
package struct SystemWireGuard: WireGuard {
    private let kernel: any KernelNetwork

    /// Uses `kernel` to create the interfaces and mark them as Godwit's.
    package init(_ kernel: any KernelNetwork) { self.kernel = kernel }

    private func control(_ name: String) throws(SystemError) -> any WireGuardControl {
        try kernel.link(name)?.kind == .wireGuard ? WireGuardNetlink(name: name) : WireGuardSocket(name: name)
    }

    package func start(_ name: String, secret: [UInt8], port: UInt16, mtu: Int) throws(SystemError) -> UInt16 {
        if try kernel.link(name)?.isManaged != true {
            do { try kernel.ensureLink(name, .wireGuard, mtu: mtu) } catch {
                guard error.code == EOPNOTSUPP else { throw error }
                try launch(name)
            }
        }
        try kernel.claimLink(name, mtu: mtu)
        let control = try control(name)
        // wireguard-go has a port only when it has noticed that the interface is up, so poll for up to 3 s.
        for _ in 0..<600 {
            let currentPort = try control.read().port
            if currentPort != 0 {
                try control.apply([.setInterface(secret: secret, port: port == currentPort ? 0 : port)])
                return port == 0 ? currentPort : port
            }
            MonotonicClock.sleepThread(for: .milliseconds(5))
        }
        throw SystemError("open the port of", name, code: ETIMEDOUT)
    }

    /// Starts wireguard-go, which daemonises once its interface and socket exist, and exits when the interface is
    /// deleted.
    private func launch(_ name: String) throws(SystemError) {
        guard let program = WireGuardProgram.path else {
            throw SystemError("make the interface", name, code: EOPNOTSUPP, remedy: WireGuardProgram.remedy)
        }
        let command = ProgramCommand(program, [name], environment: [], workingDirectory: "/", startsSession: true)
        _ = try? ProcessControl.waitForChild(ProcessRunner.spawn(command))
        guard try kernel.link(name) == nil else { return }
        throw SystemError("make an interface with", program, code: ENODEV, remedy: "It needs root and /dev/net/tun.")
    }

    package func setPeers(_ peers: [WireGuardPeer], on name: String) throws(SystemError) {
        let control = try control(name)
        var existingPeers = Dictionary(try control.read().peers.map { ($0.key, Set($0.allowedIPs)) }) { first, _ in
            first
        }
        var changes = [WireGuardChange]()
        var stalePrefixes = Set<IPPrefix>()
        for var peer in peers {
            if let existingPrefixes = existingPeers.removeValue(forKey: peer.key) {
                stalePrefixes.formUnion(existingPrefixes)
                peer = WireGuardPeer(
                    key: peer.key,
                    allowedIPs: peer.allowedIPs.filter { !existingPrefixes.contains($0.network) }
                )
                if peer.allowedIPs.isEmpty { continue }
            }
            changes.append(.add(peer))
        }
        stalePrefixes.subtract(peers.flatMap(\.allowedIPs).map(\.network))
        // Replacing a peer's prefixes would drop all of them for a moment. Instead, the stale prefixes are moved to a
        // dummy peer, which is then removed.
        let dummyPeer = [UInt8](repeating: 0x55, count: 32)
        if !stalePrefixes.isEmpty {
            changes += [.add(WireGuardPeer(key: dummyPeer, allowedIPs: Array(stalePrefixes))), .remove(dummyPeer)]
        }
        try control.apply(existingPeers.keys.map(WireGuardChange.remove) + changes)
    }

    package func peers(on name: String) throws(SystemError) -> [WireGuardPeer] { try control(name).read().peers }

    package func stop(_ name: String) throws(SystemError) {
        guard try kernel.link(name)?.isManaged != false else { return }
        try kernel.removeLink(name)
        // wireguard-go leaves its socket behind when it is killed.
        try? FileSystem.removeAll(WireGuardSocket(name: name).path)
    }
}
