import AgentConfiguration
import ClusterModel
import ControlMessages
import FoundationEssentials
import Logging
import NIO
import Overlay
import SwiftProtobuf
import Synchronization
import TLS

// How all come to know all links.

extension Relay {
    /// An advert is made anew after so long, since the certificate in it may have been renewed.
    private static let advertPeriod = Duration.seconds(30)
    private static let addressLimit = 16

    /// Nothing else that the same key signs begins so.
    private var head: [UInt8] { Array("godwit advert 1\n\(tls.server.identity.cluster)\n".utf8) }

    /// Nil unless it is a node of this cluster that is trusted now.
    func signer(of signed: WireSignedAdvert) -> Station? {
        let signature = Signature(certificates: Array(signed.certificates), bytes: Array(signed.signature))
        return (try? tls.server.signer(of: head + signed.advert, signature)).flatMap { Station($0) }
    }

    func take(_ signed: WireSignedAdvert, from link: Link) {
        guard let advert = try? WireAdvert(serializedBytes: signed.advert), advert.links.count <= Self.limits.links,
            advert.addresses.count <= Self.addressLimit
        else { return link.close() }
        let node = NodeID(rawValue: advert.node)
        guard map.isNews(advert.sequence, of: node), map.station(node) != nil || adverts.count < Self.limits.adverts
        else { return }
        guard let station = signer(of: signed), station.node == node else {
            if link.doubted.count < 64 { link.doubted[advert.node] = signed }
            return
        }
        guard node != own.node else {
            // Of an earlier life, whose clock was ahead.
            sequence = max(sequence, min(advert.sequence, .max / 2))
            return settleSoon(advertising: true)
        }
        map.take(advert.roundTrips, of: station, sequence: advert.sequence)
        adverts[node] = (signed, advert, eventLoop.uptime)
        noteAttachment(of: node, signer: station)
        for other in links.values where other !== link && (own.isGateway || !other.peer.isGateway) {
            other.send(.advert(signed))
        }
        settleSoon(advertising: false)
    }

    private func advertise() {
        sequence = max(sequence + 1, UInt64(clamping: now().rawValue))
        var advert = WireAdvert.with { ($0.node, $0.sequence) = (own.node.rawValue, sequence) }
        advert.attachment = Data(attached)
        let further = Set(dialledAs.values).subtracting(listening).map { $0.text() }.sorted()
        advert.addresses = Array((listening.map { $0.text() } + further).prefix(Self.addressLimit))
        for link in links.values where link.isLive {
            link.advertised = link.pulse.roundTrip ?? .zero
            var told = WireSiteLink()
            told.to = link.peer.node.rawValue
            told.roundTripSeconds = link.advertised.inSeconds
            if let approach = link.approach {
                told.address = approach.address.text()
                told.throughProxy = approach.isProxied
            }
            advert.links.append(told)
        }
        map.take(advert.roundTrips, of: own, sequence: sequence)
        // A worker's gateways speak for it.
        guard own.isGateway || adverts[own.node] != nil || linked.contains(where: { $0.site != own.site }) else {
            return
        }
        do {
            var signed = WireSignedAdvert()
            signed.advert = try advert.serializedBytes()
            let signature = try tls.server.sign(head + signed.advert)
            signed.certificates = Data(signature.certificates)
            signed.signature = Data(signature.bytes)
            adverts[own.node] = (signed, advert, eventLoop.uptime)
            for link in links.values { link.send(.advert(signed)) }
        } catch { logger.error("link.advert.failed", metadata: ["error": "\(error)"]) }
    }

    func tidyAdverts() {
        for (node, known) in adverts where eventLoop.uptime - known.at > Self.advertPeriod {
            if node == own.node {
                if !links.isEmpty { settleSoon(advertising: true) }
            } else if map.members[node] == nil, ways[node] == nil {
                adverts[node] = nil
                noteAttachment(of: node, signer: nil)
                map.forget(node)
                settleSoon(advertising: false)
            }
        }
        for link in links.values {
            let doubted = exchange(&link.doubted, with: [:])
            for signed in doubted.values { take(signed, from: link) }
            guard link.isLive, let time = link.pulse.roundTrip else { continue }
            if max(time - link.advertised, link.advertised - time) > max(.milliseconds(1), time / 8) {
                settleSoon(advertising: true)
            }
        }
    }

    /// Gathers changes for a moment: the longer, the more links an advert has to name and to pass.
    func settleSoon(advertising: Bool) {
        if advertising { isAdvertDue = true }
        guard !isSettling, host != nil else { return }
        isSettling = true
        after(.milliseconds(5 + min(200, links.count / 2))) { relay in
            relay.isSettling = false
            relay.settle()
            relay.dial()
        }
    }

    /// Finds all ways anew, and acts on what has changed.
    func settle() {
        if exchange(&isAdvertDue, with: false) { advertise() }
        let (before, ways, stations) = (ways, map.ways(from: own), map.stations)
        shared.withLock { $0.ways = ways }
        plan = DialPlan(Set(stations + links.values.map(\.peer) + [own]).sorted { $0.node < $1.node })
        let reached = Set(ways.values.compactMap(\.stations.last?.site))
        let lost = Set(stations.map(\.site)).subtracting(reached)
        lostSince = Dictionary(uniqueKeysWithValues: lost.map { ($0, lostSince[$0] ?? now()) })
        for leg in legs.values {
            // Bulk would begin again, and a stream without another way has nothing to gain: both wait for the link.
            guard let way = leg.way, !map.holds(way), let last = way.stations.last else { continue }
            if !leg.isOpen || !leg.isBulk, ways[last.node] != nil { end(leg, "a link on the route does not answer") }
        }
        // Until its advert comes, a newcomer counts as a worker of the site that it has dialled.
        let found = Set(ways.filter { $0.value.stations.last != before[$0.key]?.stations.last }.keys)
        for target in attempts.keys where target.station.map({ found.contains($0.node) }) == true {
            attempts[target]?.count = 0
        }
        for node in found where ways[node]?.stations.last?.site != own.site { host?.found(node) }
    }
}

extension WireAdvert {
    /// Another machine's numbers may be anything.
    fileprivate var roundTrips: [NodeID: Duration] {
        let sound = links.filter { isLabel($0.to) && (0...3600).contains($0.roundTripSeconds) }
        return Dictionary(sound.map { (NodeID(rawValue: $0.to), .seconds($0.roundTripSeconds)) }, uniquingKeysWith: min)
    }
}
