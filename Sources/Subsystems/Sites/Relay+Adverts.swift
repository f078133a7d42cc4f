import AgentConfiguration
import AgentMessages
import ClusterModel
import ControlMessages
import FoundationEssentials
import Logging
import NIO
import Overlay
import SwiftProtobuf
import Synchronization
import TLS

// Link-state routing, similar to OSPF. Each gateway signs an advert that lists its live links and their round-trip
// times. Adverts are flooded over the links, and each node computes its own shortest routes from them.
//
// A node accepts an advert only if the node that it describes has signed it, and only if its sequence number is higher
// than the last. Flooding therefore terminates, and no gateway can forge or replay another node's links.

extension Relay {
    /// How often an unchanged advert is signed again, since the certificate in it may have been renewed.
    private static let advertPeriod = Duration.seconds(30)
    private static let addressLimit = 16

    /// Domain separation: no other message that a node signs has this prefix.
    private var signingPrefix: [UInt8] { Array("godwit advert 1\n\(tls.server.identity.cluster)\n".utf8) }

    /// Returns the node that signed an advert; nil unless it is a currently trusted member of this cluster.
    func signer(of signed: WireSignedAdvert) -> OverlayNode? {
        let signature = Signature(certificates: Array(signed.certificates), bytes: Array(signed.signature))
        return (try? tls.server.signer(of: signingPrefix + signed.advert, signature)).flatMap { OverlayNode($0) }
    }

    /// Verifies, stores and floods an advert that is newer than the known one.
    func receive(_ signed: WireSignedAdvert, from link: Link) {
        guard let advert = try? WireAdvert(serializedBytes: signed.advert), advert.links.count <= Self.limits.links,
            advert.addresses.count <= Self.addressLimit
        else { return link.close() }
        let node = NodeID(rawValue: advert.node)
        guard map.isNewer(advert.sequence, of: node),
            map.overlayNode(node) != nil || adverts.count < Self.limits.adverts
        else { return }
        guard let overlayNode = signer(of: signed), overlayNode.node == node else {
            if link.unverifiedAdverts.count < 64 { link.unverifiedAdverts[advert.node] = signed }
            return
        }
        guard node != localNode.node else {
            // This node sent the advert before a restart, when its clock was ahead. Sequence numbers come from the
            // clock, so continue above the old number to supersede that advert.
            sequence = max(sequence, min(advert.sequence, .max / 2))
            return scheduleRouteUpdate(advertising: true)
        }
        map.applyAdvert(advert.roundTrips, of: overlayNode, sequence: advert.sequence)
        adverts[node] = (signed, advert, eventLoop.uptime)
        updateAttachment(of: node, signer: overlayNode)
        for other in links.values where other !== link && (localNode.isGateway || !other.peer.isGateway) {
            other.send(.advert(signed))
        }
        scheduleRouteUpdate(advertising: false)
    }

    private func advertise() {
        sequence = max(sequence + 1, UInt64(clamping: now().rawValue))
        var advert = WireAdvert.with {
            $0.node = localNode.node.rawValue
            $0.sequence = sequence
        }
        advert.attachment = Data(ownAttachment)
        let external = Set(externalAddresses.values).subtracting(listenAddresses).map { $0.text() }.sorted()
        advert.addresses = Array((listenAddresses.map { $0.text() } + external).prefix(Self.addressLimit))
        for link in links.values where link.isLive {
            link.advertisedRoundTrip = link.health.roundTrip ?? .zero
            var entry = WireSiteLink()
            entry.to = link.peer.node.rawValue
            entry.roundTripSeconds = link.advertisedRoundTrip.inSeconds
            if let dialInfo = link.dialInfo {
                entry.address = dialInfo.address.text()
                entry.throughProxy = dialInfo.isProxied
            }
            advert.links.append(entry)
        }
        map.applyAdvert(advert.roundTrips, of: localNode, sequence: sequence)
        // A worker's links are listed in the adverts of its gateways.
        guard
            localNode.isGateway || adverts[localNode.node] != nil
                || linkedNodes.contains(where: { $0.site != localNode.site })
        else {
            return
        }
        do {
            var signed = WireSignedAdvert()
            signed.advert = try advert.serializedBytes()
            let signature = try tls.server.sign(signingPrefix + signed.advert)
            signed.certificates = Data(signature.certificates)
            signed.signature = Data(signature.bytes)
            adverts[localNode.node] = (signed, advert, eventLoop.uptime)
            for link in links.values { link.send(.advert(signed)) }
        } catch { logger.error("link.advert.failed", metadata: ["error": "\(error)"]) }
    }

    /// Refreshes this node's advert if needed, expires the adverts of departed nodes, and rechecks unverified adverts.
    func refreshAdverts() {
        for (node, known) in adverts where eventLoop.uptime - known.at > Self.advertPeriod {
            if node == localNode.node {
                if !links.isEmpty { scheduleRouteUpdate(advertising: true) }
            } else if map.members[node] == nil, routes[node] == nil {
                adverts[node] = nil
                updateAttachment(of: node, signer: nil)
                map.forget(node)
                scheduleRouteUpdate(advertising: false)
            }
        }
        for link in links.values {
            let unverifiedAdverts = exchange(&link.unverifiedAdverts, with: [:])
            for signed in unverifiedAdverts.values { receive(signed, from: link) }
            guard link.isLive, let time = link.health.roundTrip else { continue }
            if max(time - link.advertisedRoundTrip, link.advertisedRoundTrip - time) > max(.milliseconds(1), time / 8) {
                scheduleRouteUpdate(advertising: true)
            }
        }
    }

    /// Schedules one route update for a burst of changes.
    ///
    /// The delay grows with the number of links, because each advert lists every link and is sent over every link.
    func scheduleRouteUpdate(advertising: Bool) {
        if advertising { isAdvertDue = true }
        guard !isRouteUpdateScheduled, running != nil else { return }
        isRouteUpdateScheduled = true
        after(.milliseconds(5 + min(200, links.count / 2))) { relay in
            relay.isRouteUpdateScheduled = false
            relay.updateRoutes()
            relay.dial()
        }
    }

    /// Recomputes all routes, closes streams on broken routes, and reports the nodes that have become reachable.
    func updateRoutes() {
        if exchange(&isAdvertDue, with: false) { advertise() }
        let before = self.routes
        let routes = map.routes(from: localNode)
        let overlayNodes = map.overlayNodes
        shared.withLock { $0.routes = routes }
        plan = DialPlan(Set(overlayNodes + links.values.map(\.peer) + [localNode]).sorted { $0.node < $1.node })
        let reached = Set(routes.values.compactMap(\.overlayNodes.last?.site))
        let lost = Set(overlayNodes.map(\.site)).subtracting(reached)
        unreachableSince = Dictionary(uniqueKeysWithValues: lost.map { ($0, unreachableSince[$0] ?? now()) })
        for segment in segments.values {
            // Close the streams on a broken route. Two kinds wait for the link to recover instead: open bulk transfers,
            // which would have to restart, and streams that have no other route.
            guard let route = segment.route, !map.isIntact(route), let last = route.overlayNodes.last else { continue }
            if !segment.isOpen || !segment.isBulk, routes[last.node] != nil {
                closeSegment(segment, "a link on the route does not answer")
            }
        }
        // Compare roles too: until its advert arrives, a new node counts as a worker of the site that it has dialled.
        let found = Set(routes.filter { $0.value.overlayNodes.last != before[$0.key]?.overlayNodes.last }.keys)
        for target in attempts.keys where target.overlayNode.map({ found.contains($0.node) }) == true {
            attempts[target]?.count = 0
        }
        for node in found where routes[node]?.overlayNodes.last?.site != localNode.site { running?.found(node) }
    }
}

extension WireAdvert {
    /// The advertised round-trip times, without entries whose name or value is invalid.
    fileprivate var roundTrips: [NodeID: Duration] {
        let valid = links.filter { isDNSLabel($0.to) && (0...3600).contains($0.roundTripSeconds) }
        return Dictionary(valid.map { (NodeID(rawValue: $0.to), .seconds($0.roundTripSeconds)) }, uniquingKeysWith: min)
    }
}
