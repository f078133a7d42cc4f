package import ClusterModel

/// A gateway's routing of packets between sites, without any I/O.
///
/// The gateway probes its links and publishes them in a link-state advertisement (advert). It computes shortest paths
/// from the adverts of all gateways, and sets up each WireGuard tunnel along its path.
package struct Gateway: Sendable {
    /// The forwarding rule for WireGuard packets with a given receiver index.
    package enum ForwardingRule: Sendable, Equatable {
        case forward(Hop)
        case deliverLocally(TunnelID)
    }

    /// An action for the caller to perform.
    ///
    /// All `setForwardingRule` effects must be applied before anything is sent, which keeps paths free of loops.
    package enum Effect: Sendable, Equatable {
        case setForwardingRule(UInt32, ForwardingRule?)
        case send(PathMessage, to: NodeID, over: Hop)
        /// Pass a handshake message from the far end to the local WireGuard interface.
        case deliver([UInt8], TunnelID)
        /// Send a ping through the tunnel, which the far end's kernel answers.
        case echo(TunnelID, isLarge: Bool)
        case advertise(GatewayAdvert)
        /// Send each site's packets into this tunnel.
        case route([SiteID: TunnelID])
        case traced(number: UInt64, path: [NodeID])
    }

    struct Peer {
        let node: NodeID
        let site: SiteID
        var advert: GatewayAdvert
        var link: ProbedLink
        var tunnels: [TunnelID] = []
        /// The path from this gateway to the peer, which the peer's packets follow in reverse.
        var path: [NodeID] = []
        var hysteresis = Hysteresis()
        var penalizedUntil = Duration.zero
        /// Links to avoid for a while, because their path delivered probes but dropped tunnel packets.
        var avoided: (links: Set<[NodeID]>, until: Duration) = ([], .zero)
        var avoidanceTime = Duration.zero
    }

    /// How often `tick` is to be called.
    package static let tickInterval = Duration.milliseconds(10)

    package let node: NodeID
    package let site: SiteID
    /// This gateway's latest advert.
    package private(set) var advert: GatewayAdvert
    /// The other gateways, sorted by name.
    var peers: [Peer] = []
    var peerIndices: [NodeID: Int] = [:]
    var map = PathMap()
    /// The cached shortest paths; nil after the map has changed.
    var shortestPaths: [NodeID: [NodeID]]?
    var tunnels: [TunnelID: Tunnel] = [:]
    var egresses: [SiteID: SiteEgress] = [:]
    var version: UInt64 = 0
    /// The accepted forwarding requests (claims) of tunnels that pass through or end at this gateway.
    var grants: [TunnelID: Grant] = [:]
    /// The tunnel that each WireGuard receiver index belongs to.
    var indexOwners: [UInt32: TunnelID] = [:]
    var effects: [Effect] = []
    var routeUpdateAt = Duration.zero

    /// The indices of the peers that have sent probes or have tunnels; only these peers are checked at each tick.
    var activePeers: [Int] = []
    private var lastTickAt: Duration?
    private var nextProbeAt = Duration.zero
    private var nextDiscoveryAt = Duration.zero
    private var nextMaintenanceAt = Duration.zero
    private var isAdvertDue = true

    package init(_ node: NodeID, site: SiteID, advert: GatewayAdvert) {
        self.node = node
        self.site = site
        self.advert = advert
    }

    /// Returns and clears the pending effects.
    package mutating func drainEffects() -> [Effect] { exchange(&effects, with: []) }

    /// Updates this gateway's advert.
    package mutating func set(keys: [[UInt8]], isDraining: Bool) {
        guard keys != advert.keys || isDraining != advert.isDraining else { return }
        advert.keys = keys
        advert.isDraining = isDraining
        isAdvertDue = true
    }

    /// Applies another gateway's verified advert.
    package mutating func applyAdvert(_ advert: GatewayAdvert, of other: NodeID, site: SiteID, now: Duration) {
        guard other != node else { return }
        if let position = peerIndices[other], peers[position].site == site {
            if peers[position].advert.probeKey != advert.probeKey {
                peers[position].link = ProbedLink(now: now)
                isAdvertDue = true
                nextDiscoveryAt = .zero
            }
            if !advert.keys.contains(where: peers[position].advert.keys.contains) { peers[position].avoided.links = [] }
            peers[position].advert = advert
        } else {
            forget(other)
            let position = peers.lastIndex { $0.node < other }.map { $0 + 1 } ?? 0
            peers.insert(Peer(node: other, site: site, advert: advert, link: ProbedLink(now: now)), at: position)
            renumber(from: position)
        }
        updateMap(advert, of: other)
    }

    /// Removes another gateway, the tunnels to it, and the forwarding rules that involve it.
    package mutating func forget(_ other: NodeID) {
        guard let position = peerIndices[other] else { return }
        for id in peers[position].tunnels { close(id) }
        removeGrants { $0.nextHop == other || $0.claim.tunnel.near.node == other || $0.claim.tunnel.far.node == other }
        peers.remove(at: position)
        peerIndices[other] = nil
        isAdvertDue = true
        renumber(from: position)
        updateMap(nil, of: other)
    }

    private mutating func renumber(from first: Int) {
        for position in first..<peers.count { peerIndices[peers[position].node] = position }
        activePeers = []
        nextDiscoveryAt = .zero
    }

    mutating func markActive(_ position: Int) { if !activePeers.contains(position) { activePeers.append(position) } }

    private mutating func updateMap(_ advert: GatewayAdvert?, of node: NodeID) {
        map.applyAdvert(advert, of: node)
        shortestPaths = nil
        routeUpdateAt = .zero
    }

    /// Handles an authenticated message, which must be newer than all earlier ones from `sender`.
    package mutating func receive(_ message: PathMessage, from sender: NodeID, over hop: Hop, now: Duration) {
        guard let position = peerIndices[sender] else { return }
        guard case .probe(let probe) = message else { return handleRelayMessage(message, from: sender, now: now) }
        let state = peers[position].link.state
        let before = peers[position].link.hop
        peers[position].link.receive(probe, over: hop, winsTies: node < sender, now: now)
        if state == .silent { markActive(position) }
        if (state == .up) != (peers[position].link.state == .up) { isAdvertDue = true }
        guard peers[position].link.hop != before else { return }
        for index in grants.values.filter({ $0.nextHop == sender }).flatMap(\.claim.indices).sorted() {
            effects.append(.setForwardingRule(index, .forward(hop)))
        }
    }

    /// Sends the probes, adverts and claims that are due.
    package mutating func tick(now: Duration) {
        let stallTime = max(.zero, now - (lastTickAt ?? now) - Self.tickInterval * 2)
        lastTickAt = now
        if now >= nextDiscoveryAt { discoverPeers(now: now) }
        let isDue = now >= nextProbeAt
        if isDue { nextProbeAt = now + .milliseconds(Int(probeMilliseconds) - 5) }
        for position in activePeers {
            let wasUp = peers[position].link.state == .up
            peers[position].link.tick(now: now, stallTime: stallTime)
            let link = peers[position].link
            if wasUp, link.state != .up { isAdvertDue = true }
            // Keep probing a silent link for 3 s, so that the other end learns that its own probes do not arrive.
            guard isDue, let hop = link.hop, link.state != .silent || now - link.since < .seconds(3) else { continue }
            probe(position, over: [hop], now: now)
        }
        if now >= nextMaintenanceAt {
            nextMaintenanceAt = now + .seconds(1)
            removeGrants { now > $0.expiresAt }
            if zip(advert.links, measuredLinks).contains(where: Self.differSignificantly) { isAdvertDue = true }
        }
        if exchange(&isAdvertDue, with: false) {
            advert.links = measuredLinks
            updateMap(advert, of: node)
            effects.append(.advertise(advert))
        }
        if now >= routeUpdateAt { updateRoutes(now: now) }
        for position in activePeers {
            for id in peers[position].tunnels { sendDueMessages(id, of: position, now: now) }
        }
    }

    /// The probe interval, which grows with the number of links but still detects a failure within 0.35 s.
    private var probeMilliseconds: UInt8 { UInt8(min(50, max(20, advert.links.count / 10 * 10))) }

    private mutating func probe(_ position: Int, over hops: [Hop], now: Duration) {
        let probe = peers[position].link.makeProbe(periodMilliseconds: probeMilliseconds, now: now)
        for hop in hops { effects.append(.send(probe, to: peers[position].node, over: hop)) }
    }

    /// Probes every known address of the peers that have no link.
    ///
    /// The peers probe this gateway at the same time, which opens most NATs (UDP hole punching).
    private mutating func discoverPeers(now: Duration) {
        nextDiscoveryAt = now + .milliseconds(200)
        activePeers = []
        for position in peers.indices {
            let link = peers[position].link
            if link.hop != nil || !peers[position].tunnels.isEmpty { activePeers.append(position) }
            guard link.state != .up, now >= link.nextDiscoveryAt else { continue }
            peers[position].link.nextDiscoveryAt = now + min(.milliseconds(900), now - link.since)
            var hops = link.hop.map { [$0] } ?? []
            for endpoint in peers[position].advert.endpoints.prefix(8) + map.endpoints(of: peers[position].node) {
                if hops.count < 12, !hops.contains(Hop(to: endpoint)) { hops.append(Hop(to: endpoint)) }
            }
            probe(position, over: hops, now: now)
        }
    }

    private var measuredLinks: [GatewayAdvert.Link] {
        activePeers.sorted().compactMap { position in
            let link = peers[position].link
            guard link.state == .up, let hop = link.hop, let time = link.roundTrip else { return nil }
            return GatewayAdvert.Link(
                node: peers[position].node,
                microseconds: UInt32(clamping: time.nanoseconds / 1000),
                lostPerMille: UInt16(link.loss * 1000),
                endpoint: hop.endpoint
            )
        }
    }

    /// Whether a link has changed enough to be advertised again.
    private static func differSignificantly(_ advertised: GatewayAdvert.Link, _ new: GatewayAdvert.Link) -> Bool {
        let losses = [advertised, new].map { max(0, Int($0.lostPerMille) - PathMap.toleratedPerMille) }
        return abs(Int(advertised.microseconds) - Int(new.microseconds)) > max(300, new.microseconds / 20)
            || abs(losses[0] - losses[1]) > losses[1] / 4 || advertised.endpoint != new.endpoint
    }
}
