import SubsystemCore
import ClusterModel
import ClusterState
import LinuxSystem
import Logging
import Overlay
import Sites
import Synchronization
import Tunnels

/// Does a gateway's blocking work on a dedicated thread: interfaces, key rotation and routes.
///
/// A new key gets its own WireGuard interfaces. The old key stays until pings succeed through all new tunnels or
/// `overlapLimit` expires, so there are at most two keys and a rotation does not interrupt traffic.
struct TunnelReconciler {
    /// An old key is dropped after this time, even if a peer has not switched to the new one.
    private static let overlapLimit = Duration.seconds(60)

    private let context: NetworkContext
    private let loop: ProbeLoop
    private let keyPeriod: Duration
    private var tunnelSet: TunnelSet
    private var peerAdverts: [NodeID: (attachment: Attachment, keys: [[UInt8]])] = [:]
    private var plan: NetworkPlan?
    private var prefixes: [SiteID: [IPPrefix]] = [:]
    /// The tunnel in use for each site.
    ///
    /// A site with no working path keeps its last tunnel, which still carries packets while the agent there restarts.
    private var egressTunnels: [SiteID: TunnelID] = [:]
    private var appliedRoutes: (routes: Set<KernelRoute>, at: Duration)?
    private var keyCreatedAt = Duration.zero
    private var failure: (text: String, at: Duration)?

    init(_ context: NetworkContext, loop: ProbeLoop, wireGuard: any WireGuard, keyPeriod: Duration) {
        self.context = context
        self.loop = loop
        self.keyPeriod = keyPeriod
        tunnelSet = TunnelSet(context.nodeInfo.node, kernel: context.kernel, wireGuard: wireGuard)
    }

    /// Runs one pass, and returns a problem if there is one.
    mutating func reconcile(_ new: NetworkPlan, _ attachments: [NodeID: Attachment], isStopping: Bool) -> String? {
        if new != plan {
            let others = new.sites.map(\.site).filter { $0 != new.localMember.site }
            plan = new
            prefixes = Dictionary(uniqueKeysWithValues: others.map { ($0, new.prefixes(of: $0)) })
        }
        acceptAdverts(attachments, new)
        // Routes come first, because a failover waits for them.
        var problem: String?
        do { try applyRoutes(new) } catch { problem = "\(error)" }
        if failure.map({ ProbeLoop.now - $0.at > .seconds(1) }) ?? true {
            do {
                try makeTunnels(new)
                failure = nil
            } catch {
                try? tunnelSet.clear()
                failure = (
                    "\(error) Meanwhile it carries no packets to other sites; `godwit forward` works.", ProbeLoop.now
                )
            }
        }
        loop.updateTunnels(tunnelSet, isDraining: new.localMember.isDraining || isStopping)
        return failure?.text ?? problem
    }

    /// Accepts each gateway's advertised keys and endpoints, if its certificate and the state agree on its site.
    private mutating func acceptAdverts(_ attachments: [NodeID: Attachment], _ plan: NetworkPlan) {
        var removedPeers = Set(peerAdverts.keys)
        for member in plan.members where member.isGateway {
            guard let attachment = attachments[member.node], attachment.site == member.site else { continue }
            if attachment != peerAdverts[member.node]?.attachment {
                guard var advert = GatewayAdvert(attachment.bytes) else { continue }
                let inner = plan.containerNetworks
                let hosts = attachment.hosts.filter { host in !inner.contains { $0.contains(IPAddress(host)) } }
                advert.endpoints += hosts.map { [port = advert.port] in UDPEndpoint($0, port: port) }
                peerAdverts[member.node] = (attachment, advert.keys)
                loop.state.withLock { [advert] in
                    $0.cipher.setPublicKey(advert.probeKey, of: member.node)
                    $0.core.applyAdvert(advert, of: member.node, site: member.site, now: ProbeLoop.now)
                }
            }
            removedPeers.remove(member.node)
        }
        for node in removedPeers {
            peerAdverts[node] = nil
            loop.state.withLock {
                $0.cipher.setPublicKey(nil, of: node)
                $0.core.forget(node)
            }
            context.logger.notice("tunnel.peer.removed", metadata: ["node": "\(node)"])
        }
    }

    private mutating func makeTunnels(_ plan: NetworkPlan) throws {
        let now = ProbeLoop.now
        if tunnelSet.keys.isEmpty || !tunnelSet.hasAllInterfaces { try tunnelSet.clear() }
        if tunnelSet.keys.isEmpty || tunnelSet.keys.count == 1 && now - keyCreatedAt > keyPeriod {
            try tunnelSet.addKey()
            keyCreatedAt = now
        } else if tunnelSet.keys.count > 1,
            now - keyCreatedAt > Self.overlapLimit || loop.state.withLock({ $0.core.hasFinishedKeyRotation(now: now) })
        {
            tunnelSet.dropOldKey()
            context.logger.info("tunnel.key.replaced")
        }
        var desired = TunnelSet.DesiredState(
            prefixes: prefixes,
            mtu: plan.settings.mtu,
            address: IPAddress(plan.localMember.address)
        )
        for (node, known) in peerAdverts where known.attachment.site != plan.localMember.site {
            desired.keys[known.attachment.site, default: [:]][node] = known.keys
        }
        try tunnelSet.apply(desired)
    }

    private mutating func applyRoutes(_ plan: NetworkPlan) throws {
        let workingExits = loop.state.withLock { $0.egressTunnels }
        defer { context.gatewayHealth.set(!workingExits.isEmpty) }
        for (site, id) in workingExits where egressTunnels.updateValue(id, forKey: site)?.far.node != id.far.node {
            context.logger.info("tunnel.chosen", metadata: ["site": "\(site)", "node": "\(id.far.node)"])
        }
        let ipv4Source = IPAddress(plan.localMember.address)
        let ipv6Source = plan.settings.ipv6(plan.localMember.address)
        var routes: Set<KernelRoute> = []
        for (site, prefixes) in prefixes {
            guard let device = egressTunnels[site].flatMap({ tunnelSet.tunnels[$0] })?.device else { continue }
            routes.formUnion(
                prefixes.map { KernelRoute($0, device: device, source: $0.address.isIPv6 ? ipv6Source : ipv4Source) }
            )
        }
        if let appliedRoutes, appliedRoutes.routes == routes, ProbeLoop.now - appliedRoutes.at < .seconds(5) { return }
        appliedRoutes = nil
        try context.kernel.setRoutes(Array(routes), of: .tunnels)
        appliedRoutes = (routes, ProbeLoop.now)
    }
}
