package import ClusterModel

// Maintains the WireGuard tunnels that end at this gateway, and chooses a tunnel for each site. A claim asks the
// gateways on a path to forward a tunnel's packets. An echo is a ping through the tunnel; large echoes test its MTU.

extension Gateway {
    /// The tunnel that currently carries the packets for a site.
    struct SiteEgress {
        var tunnel: TunnelID?
        var hysteresis = Hysteresis()
        /// The path from this gateway to the site; empty without a tunnel.
        var path: [NodeID] = []
        var since: Duration
        /// The number of path changes, which starts at -1 because the first path does not count as a change.
        var changeCount = -1
    }

    /// Opens a tunnel; call it after WireGuard has been configured with the keys of both ends.
    package mutating func open(_ id: TunnelID, now: Duration) {
        guard tunnels[id] == nil, let position = peerIndices[id.far.node] else { return }
        tunnels[id] = Tunnel()
        peers[position].tunnels.append(id)
        markActive(position)
        restart(id, now: now)
        routeUpdateAt = .zero
    }

    /// Ends a tunnel.
    package mutating func close(_ id: TunnelID) {
        guard let tunnel = tunnels.removeValue(forKey: id), let position = peerIndices[id.far.node] else { return }
        replaceForwardingRules([], of: id, nil, for: tunnel.claimedIndices)
        peers[position].tunnels.removeAll { $0 == id }
        routeUpdateAt = .zero
    }

    /// Sends a local WireGuard handshake to the far end.
    package mutating func sendHandshake(_ handshake: [UInt8], through id: TunnelID, now: Duration) {
        guard let position = peerIndices[id.far.node], tunnels[id]?.recordSentHandshake(handshake, now: now) == true
        else { return }
        renewClaim(id)
        sendDueMessages(id, of: position, now: now)
    }

    /// Records the reply to an echo, which proves that the tunnel carries packets.
    package mutating func receiveEchoReply(_ id: TunnelID, isLarge: Bool, now: Duration) {
        guard var tunnel = tunnels[id] else { return }
        if tunnel.readySince == nil {
            tunnel.readySince = now
            routeUpdateAt = .zero
        }
        tunnel.unansweredEchoes = (0, isLarge ? 0 : tunnel.unansweredEchoes.large)
        tunnel.nextEchoAt = now + .milliseconds(250)
        tunnel.echoCount += 1
        if !isLarge, tunnel.echoCount % 4 == 0 || (1..<8).contains(tunnel.unansweredEchoes.large) {
            tunnel.unansweredEchoes.large += 1
            effects.append(.echo(id, isLarge: true))
        }
        tunnels[id] = tunnel
    }

    /// Traces the path of a site's packets, like traceroute.
    package mutating func trace(to site: SiteID, number: UInt64) {
        guard let id = egresses[site]?.tunnel, let next = grants[id.reversed]?.nextHop else { return }
        send(.trace(id, number: number, path: [node]), to: next)
    }

    /// Whether all peers have had time to switch to this gateway's new key.
    package func hasFinishedKeyRotation(now: Duration) -> Bool {
        peers.allSatisfy { peer in
            guard let id = readyTunnel(to: peer), let since = tunnels[id]?.readySince else { return true }
            return id == preferredTunnels(to: peer).first && now - since > .seconds(2)
        }
    }

    private func preferredTunnels(to peer: Peer) -> [TunnelID] {
        advert.keys.reversed().flatMap { own in
            peer.advert.keys.reversed().map { TunnelID(near: .init(node, own), far: .init(peer.node, $0)) }
        }
    }

    func readyTunnel(to peer: Peer) -> TunnelID? {
        peer.path.isEmpty ? nil : preferredTunnels(to: peer).first { tunnels[$0]?.readySince != nil }
    }

    private mutating func renewClaim(_ id: TunnelID) {
        guard var tunnel = tunnels[id] else { return }
        version += 1
        tunnel.version = version
        tunnel.nextClaimAt = .zero
        tunnel.claimCount = 0
        let old = exchange(&tunnel.claimedIndices, with: tunnel.indices)
        if old != tunnel.claimedIndices {
            replaceForwardingRules(tunnel.claimedIndices, of: id, .deliverLocally(id), for: old)
        }
        tunnels[id] = tunnel
    }

    /// Resets a tunnel's claim and echo counters for a new path.
    private mutating func restart(_ id: TunnelID, now: Duration) {
        renewClaim(id)
        // The first echo triggers a WireGuard handshake, which only one end should initiate.
        let waits = node > id.far.node && tunnels[id]?.sessions.isEmpty == true
        tunnels[id]?.nextEchoAt = waits ? now + .seconds(2) : now
        tunnels[id]?.unansweredEchoes = (0, 0)
    }

    /// Sends the claim and the echo that are due.
    mutating func sendDueMessages(_ id: TunnelID, of position: Int, now: Duration) {
        let path = peers[position].path
        guard path.count > 1, var tunnel = tunnels[id], now >= min(tunnel.nextClaimAt, tunnel.nextEchoAt) else {
            return
        }
        let time = map.measure(path).roundTrip
        if now >= tunnel.nextClaimAt {
            var claim = PathMessage.Claim(
                tunnel: id,
                version: tunnel.version,
                path: path,
                indices: tunnel.claimedIndices
            )
            if let (bytes, at) = tunnel.handshake, now - at < Tunnel.handshakeLifetime { claim.handshake = bytes }
            send(.claim(claim), to: path[1])
            tunnel.claimCount += 1
            tunnel.nextClaimAt = now + time + .milliseconds(15) * min(tunnel.claimCount, 60)
        }
        if now >= tunnel.nextEchoAt {
            effects.append(.echo(id, isLarge: false))
            if !tunnel.sessions.isEmpty { tunnel.unansweredEchoes.small += 1 }
            let count = tunnel.unansweredEchoes.small
            tunnel.nextEchoAt = now + time / 2 + .milliseconds(count > Tunnel.unansweredEchoLimit ? 250 : 50)
            // Resend the claim after four unanswered echoes, because a relay may have restarted and lost it.
            if count == 4 { tunnel.nextClaimAt = now }
            if count == Tunnel.unansweredEchoLimit {
                tunnel.readySince = nil
                routeUpdateAt = .zero
            }
        }
        tunnels[id] = tunnel
    }

    func dropsPackets(_ peer: Peer) -> Bool {
        !peer.path.isEmpty && !peer.tunnels.isEmpty
            && peer.tunnels.allSatisfy { tunnels[$0]?.unansweredEchoes.small ?? 0 >= Tunnel.unansweredEchoLimit }
    }

    mutating func updateRoutes(now: Duration) {
        routeUpdateAt = now + .milliseconds(500)
        var candidates: [SiteID: [(tunnel: TunnelID, cost: Int)]] = egresses.mapValues { _ in [] }
        var broken: Set<NodeID> = []
        for position in activePeers where !peers[position].tunnels.isEmpty {
            if !choosePath(to: position, now: now) { broken.insert(peers[position].node) }
            let peer = peers[position]
            guard let id = readyTunnel(to: peer), let cost = map.cost(peer.path) else { continue }
            candidates[peer.site, default: []].append((id, cost + (now < peer.penalizedUntil ? cost / 2 : 0)))
        }
        let before = egresses.compactMapValues(\.tunnel)
        for (site, candidates) in candidates {
            var exit = egresses[site] ?? SiteEgress(since: now)
            var chosen = candidates.first { $0.tunnel.far.node == exit.tunnel?.far.node }
            if chosen.map({ broken.contains($0.tunnel.far.node) }) == true { chosen = nil }
            if let best = candidates.min(by: { $0.cost < $1.cost }),
                exit.hysteresis.shouldSwitch(chosen?.cost, to: best.cost, now: now)
            {
                chosen = best
            }
            exit.tunnel = chosen?.tunnel
            let path: [NodeID] = exit.tunnel.flatMap { grants[$0.reversed] }?.claim.path.reversed() ?? []
            if path != exit.path {
                exit.path = path
                exit.since = now
                exit.changeCount += 1
            }
            egresses[site] = exit
        }
        let after = egresses.compactMapValues(\.tunnel)
        if after != before { effects.append(.route(after)) }
    }

    /// Updates the path to a peer, and returns false if its previous path has failed.
    private mutating func choosePath(to position: Int, now: Duration) -> Bool {
        var peer = peers[position]
        defer { peers[position] = peer }
        if now > peer.avoided.until { peer.avoided.links = [] }
        if dropsPackets(peer) {
            let links = zip(peer.path, peer.path.dropFirst()).map { [$0, $1] }
            // Avoid these links with exponential backoff. The first period is short because a fault such as a firewall
            // reload ends soon. It grows because each retry of a path that is still broken drops packets for a second.
            if peer.avoided.links.isEmpty {
                let isRecurring = now - peer.avoided.until < .seconds(60)
                peer.avoidanceTime = min(max(.seconds(15), isRecurring ? peer.avoidanceTime * 4 : .zero), .seconds(900))
            }
            peer.avoided = (peer.avoided.links.union(links), now + peer.avoidanceTime)
        }
        if shortestPaths == nil { shortestPaths = map.paths(from: node) }
        let avoided = peer.avoided.links
        let best = (avoided.isEmpty ? shortestPaths : map.paths(from: node, avoiding: avoided))?[peer.node] ?? []
        let currentCost = map.cost(peer.path, avoiding: avoided)
        guard peer.hysteresis.shouldSwitch(currentCost, to: map.cost(best, avoiding: avoided) ?? 0, now: now),
            best != peer.path
        else { return true }
        let hasBroken = currentCost == nil && !peer.path.isEmpty
        // Penalize the peer briefly: it may have died, and the adverts that withdraw its other links may not have
        // arrived yet.
        if hasBroken { peer.penalizedUntil = now + .seconds(1) }
        peer.path = best
        for id in peer.tunnels {
            restart(id, now: now)
            if best.isEmpty { tunnels[id]?.readySince = nil }
        }
        return !hasBroken
    }
}
