package import ClusterModel
package import ClusterState
import LinuxSystem
import Replication
import TLS
package import Tunnels

/// Serves a gateway's VPN clients on a WireGuard interface, which exists only while the gateway has clients.
///
/// In the stored state, a VPN client is called a guest, and a gateway's VPN endpoint an entrance.
package actor VPNReconciler: NetworkReconciler {
    static let prefix = "gwg"

    private struct Layout: Equatable {
        var peers: [WireGuardPeer] = []
        var routes: [KernelRoute] = []
    }

    private let context: NetworkContext
    private let wireGuard: any WireGuard
    private let keyFile: String
    private let publicEndpoint: (address: IPAddress?, port: UInt16)
    private var keys: (secret: [UInt8], publicKey: [UInt8])?
    private var lastApplied: (layout: Layout, at: ContinuousClock.Instant)?
    private var isReporting = false

    /// Clients connect to the public endpoint, which is by default at the node's address within its site.
    package init(
        _ context: NetworkContext,
        wireGuard: any WireGuard,
        keyFile: String,
        publicEndpoint: (address: IPAddress?, port: UInt16)
    ) {
        self.context = context
        self.wireGuard = wireGuard
        self.keyFile = keyFile
        self.publicEndpoint = publicEndpoint
    }

    package func reconcile(_ plan: NetworkPlan, _ state: ClusterState) throws {
        guard plan.localMember.isGateway else {
            if lastApplied?.layout != Layout() { remove() }
            return lastApplied = (Layout(), .now)
        }
        let keys = try keys ?? readKeys()
        self.keys = keys
        let entrance = VPNEndpoint(
            node: plan.localMember.node,
            key: keys.publicKey,
            address: publicEndpoint.address ?? plan.localMember.underlay,
            port: publicEndpoint.port
        )
        if state.networkPolicy.vpnEndpoint(at: entrance.node) != entrance { report(entrance) }

        let name = Self.prefix + keys.publicKey.prefix(5).map { String($0, radix: 16) }.joined()
        let layout = layout(plan, on: name)
        // An unchanged layout is still applied periodically, because wireguard-go may have been killed.
        if let lastApplied, lastApplied.layout == layout,
            layout == Layout() || lastApplied.at.duration(to: .now) < .seconds(5)
        {
            return
        }
        try stop(except: layout.peers.isEmpty ? nil : name)
        if !layout.peers.isEmpty {
            try wireGuard.start(name, secret: keys.secret, port: WireGuardNames.vpnClientPort, mtu: plan.settings.mtu)
            try wireGuard.setPeers(layout.peers, on: name)
            try context.kernel.setAddresses([IPAddress(plan.localMember.address)], on: name)
        }
        try context.kernel.setRoutes(layout.routes, of: .vpnClients)
        lastApplied = (layout, .now)
    }

    package func remove() {
        bestEffort("remove the VPN interface") { try stop(except: nil) }
        bestEffort("remove the VPN routes") { try context.kernel.setRoutes([], of: .vpnClients) }
        lastApplied = nil
    }

    /// Lists peers and routes; expiry uses the local clock, so it also works while the site is partitioned.
    private func layout(_ plan: NetworkPlan, on name: String) -> Layout {
        let gateways = plan.gateways(of: plan.localMember.site)
        let now = context.now()
        var layout = Layout()
        for guest in plan.vpnClients where !guest.isExpired(at: now) {
            let prefixes = plan.settings.dualStack(guest.address)
            if guest.entrance.node == plan.localMember.node {
                layout.peers.append(WireGuardPeer(key: guest.key, allowedIPs: prefixes))
                layout.routes += zip(prefixes, plan.settings.dualStack(plan.localMember.address)).map {
                    KernelRoute($0, device: name, source: $1.address)
                }
            } else if let sibling = gateways.first(where: { $0.node == guest.entrance.node }) {
                layout.routes += prefixes.map { plan.route($0, via: sibling) }
            }
        }
        return layout
    }

    private func stop(except kept: String?) throws {
        for link in try context.kernel.links()
        where link.isManaged && link.name.hasPrefix(Self.prefix) && link.name != kept {
            try wireGuard.stop(link.name)
        }
    }

    private func readKeys() throws -> (secret: [UInt8], publicKey: [UInt8]) {
        if !FileSystem.exists(keyFile) {
            try SecretStore.replace(keyFile, with: SecureRandom.bytes(EncryptionKeyPair.byteCount))
        }
        let secret = try SecretStore.read(keyFile, missingHint: "start the agent again")
        guard let pair = try? EncryptionKeyPair(secret: secret) else {
            throw NetworkProblem(
                "\(keyFile) is damaged. Delete it, then remove this gateway's VPN clients and add them again."
            )
        }
        return (secret, pair.publicKey)
    }

    /// Proposes the endpoint in the background, because reconciliation must not wait for a leader.
    private func report(_ entrance: VPNEndpoint) {
        guard !exchange(&isReporting, with: true) else { return }
        Task(name: "network.entrance") {
            // Errors are ignored, because later passes propose the endpoint again until it is in the state.
            _ = try? await context.replica.propose(.networkPolicy(.reportVPNEndpoint(entrance)))
            try? await Task.sleep(for: .seconds(1))
            isReporting = false
        }
    }
}
