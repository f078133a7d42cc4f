import AgentConfiguration
import AgentMessages
import ClusterModel
import ControlMessages
import Logging
import NIO
import Overlay
import SwiftProtobuf
import TLS

// Maintains established links. Both ends send heartbeats that echo the peer's last timestamp, which yields the
// round-trip time without synchronised clocks. A link is live from its first echo, silent when heartbeats are overdue,
// and closed after `RelaySettings.timeout`. Only live links are advertised or get new streams.

extension Relay {
    /// The maximum number of links to one peer, since both ends may dial at once and redial while old links are silent.
    private static let linksPerPeer = 6
    /// The rate in bytes per second below which a gateway claims no share of a bandwidth limit.
    private static let idleRate = 16_000.0

    func add(_ link: Link) {
        let others = isUplink(link) ? uplinks : links
        guard running != nil, link.channel.isActive, link.peer.node != localNode.node, others.count < Self.limits.links,
            others.values.count(where: { $0.peer == link.peer }) < Self.linksPerPeer
        else { return link.close() }
        let id = ObjectIdentifier(link.channel)
        unidentifiedChannels[id] = nil
        if isUplink(link) { uplinks[id] = link } else { links[id] = link }
        whenClosed(link.channel) { $0.remove(id) }
        if let dialInfo = link.dialInfo { link.send(.hello(dialInfo.address.text())) }
        sendHeartbeat(on: link)
        for known in adverts.values where !isUplink(link) { link.send(.advert(known.signed)) }
        guard ticker == nil else { return }
        tickedAt = eventLoop.uptime
        let period = TimeAmount(LinkHealth.heartbeatInterval)
        ticker = eventLoop.scheduleRepeatedTask(initialDelay: period, delay: period) { _ in
            self.assumeIsolated { $0.tick() }
        }
    }

    private func remove(_ id: ObjectIdentifier) {
        guard let link = links.removeValue(forKey: id) ?? uplinks.removeValue(forKey: id) else { return }
        if links.isEmpty, uplinks.isEmpty { ticker.take()?.cancel() }
        for segment in link.tickets.compactMap({ segments[$0] }) {
            closeSegment(segment, "the link to \(link.peer.node) has ended")
        }
        if link.health.roundTrip != nil { linkChanged(link, "link.closed") }
    }

    /// Returns the link over which to open new streams to a node; if there are two links, both ends choose the same.
    func link(to node: NodeID) -> Link? {
        let live = links.values.filter { $0.isLive && $0.peer.node == node && $0.channel.isActive }
        return live.first { ($0.dialInfo != nil) == (localNode.node < node) } ?? live.first
    }

    func receive(_ message: WireLinkMessage, on link: Link) {
        link.health.recordArrival(at: eventLoop.uptime)
        switch message.kind {
        case .beat(let beat): receive(beat, on: link)
        case .advert where isUplink(link), .datagram where isUplink(link): link.close()
        case .advert(let signed): receive(signed, from: link)
        case .open(let request): handleStreamRequest(request, on: link)
        case .opened(let answer): handleStreamReply(answer, on: link)
        case .datagram(let datagram): forward(datagram, from: link)
        case .hello, nil: break
        }
    }

    private func sendHeartbeat(on link: Link) {
        let moment = eventLoop.uptime
        var beat = WireLinkBeat()
        beat.sent = UInt64(moment.nanoseconds)
        beat.timeUnixNanoseconds = now().rawValue
        if let last = link.lastHeartbeat { beat.echo = last.beat.sent &+ UInt64((moment - last.at).nanoseconds) }
        if link.peer.isGateway, link.peer.site == localNode.site {
            beat.busySites = pacers.filter { $0.value.pacer.measuredRate > Self.idleRate }.map(\.key.rawValue)
        }
        link.send(.beat(beat))
    }

    private func receive(_ beat: WireLinkBeat, on link: Link) {
        let moment = eventLoop.uptime
        let isFirst = link.lastHeartbeat == nil
        link.lastHeartbeat = (beat, moment)
        if isFirst { self.sendHeartbeat(on: link) }
        guard beat.echo != 0 else { return }
        let time = min(max(.zero, moment - .nanoseconds(beat.echo)), settings.timeout)
        link.health.recordRoundTrip(time)
        if time < .seconds(1) {
            link.clockOffset = Double(beat.timeUnixNanoseconds) / 1e9 + time.inSeconds / 2 - now().seconds
        }
        guard !link.isLive else { return }
        link.isLive = true
        for (target, attempt) in attempts where attempt.respondingNode == link.peer {
            attempts[target]?.count = 0
            attempts[target]?.failure = nil
        }
        if let dialInfo = link.dialInfo, link.peer.site != localNode.site, owner == nil {
            addFallbackAddresses([dialInfo.address])
        }
        publishSeedProblems()
        linkChanged(link, "link.opened")
    }

    private func linkChanged(_ link: Link, _ event: Logger.Message) {
        logger.log(
            level: link.peer.site == localNode.site && !plan.needsLinks && owner == nil ? .debug : .info,
            event,
            metadata: ["node": "\(link.peer.node)", "site": "\(link.peer.site)"]
        )
        if isUplink(link) { publishUplinks() } else { scheduleRouteUpdate(advertising: true) }
    }

    /// Sends heartbeats, detects silent links, and divides each bandwidth limit among the busy gateways of this site.
    private func tick() {
        let moment = eventLoop.uptime
        // Time during which this agent was stalled does not count as silence of its peers.
        let stall = max(.zero, moment - tickedAt - LinkHealth.heartbeatInterval)
        tickedAt = moment
        var queueing: [SiteID: Duration] = [:]
        var busyGateways: [String: Set<NodeID>] = [:]
        for link in allLinks {
            link.health.discountStall(stall, now: moment)
            sendHeartbeat(on: link)
            if moment - link.health.lastArrival > settings.timeout { link.close() }
            // An uplink (the link of a user-owned node) has no alternative route, so it is used even while it is
            // silent.
            guard link.isLive, !isUplink(link) else { continue }
            if !link.health.isLive(at: moment, silenceLimit: settings.silenceLimit) {
                link.isLive = false
                linkChanged(link, "link.silent")
            } else if link.peer.site == localNode.site {
                guard link.peer.isGateway else { continue }
                for site in link.lastHeartbeat?.beat.busySites ?? [] {
                    busyGateways[site, default: []].insert(link.peer.node)
                }
            } else if link.tickets.contains(where: { segments[$0]?.isBulk == true }) {
                queueing[link.peer.site] = max(queueing[link.peer.site] ?? .zero, link.health.queueingDelay)
            }
        }
        for (site, shared) in pacers {
            shared.pacer.limit = bytesPerSecond(to: site).map {
                $0 / Double(1 + (busyGateways[site.rawValue]?.count ?? 0))
            }
            shared.pacer.adjustRate(queueing: queueing[site] ?? .zero, now: moment)
        }
    }

    /// The bandwidth limit to a site, converted from Mbit/s.
    func bytesPerSecond(to site: SiteID) -> Double? { bandwidthLimit(to: site).map { Double($0) * 125_000 } }

    /// Closes links that are redundant or whose certificates are no longer valid, and forgets old dial attempts.
    func pruneLinks() {
        let hasGateway = !localNode.isGateway && linkedNodes.contains { $0.isGateway && $0.site == localNode.site }
        for link in allLinks {
            if link.certificate.notAfter < now() || tls.server.revocations.revokes(link.certificate) { link.close() }
            guard link.dialInfo != nil, link.isLive, !isUplink(link) else { continue }
            let isDuplicate = link.tickets.isEmpty && self.link(to: link.peer.node) !== link
            let wasOnlySeed =
                !localNode.isGateway && (!link.peer.isGateway || hasGateway && link.peer.site != localNode.site)
            if isDuplicate || !roster.isLeaderless && (wasOnlySeed || !plan.needsLinks) { link.close() }
        }
        attempts = attempts.filter { target, attempt in
            attempt.task != nil || eventLoop.uptime - attempt.time < .seconds(60)
                || target.overlayNode == nil && (settings.seeds + fallbackAddresses).contains(target.address)
        }
    }
}
