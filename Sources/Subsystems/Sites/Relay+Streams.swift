import ClusterModel
import ControlMessages
import FoundationEssentials
import Glibc
import NIO
import Overlay
import SwiftProtobuf
import Synchronization
import TLS
import Transport

/// The part of a stream between the two ends of one link: a TCP connection of its own.
final class Leg {
    let ticket: [UInt8]
    let link: Link
    let isBulk: Bool
    let arrival: EventLoopPromise<any Channel>
    /// Fulfilled when the rest of the way stands.
    let onward: EventLoopPromise<Void>
    var channel: (any Channel)?
    /// Only where the stream begins.
    var way: Way?
    var isOpen = false

    init(_ ticket: [UInt8], on link: Link, isBulk: Bool) {
        self.ticket = ticket
        self.link = link
        self.isBulk = isBulk
        arrival = link.channel.eventLoop.makePromise()
        onward = link.channel.eventLoop.makePromise()
    }

    func opened() async throws -> any Channel {
        let (channel, _) = try await arrival.futureResult.and(onward.futureResult).get()
        isOpen = true
        return channel
    }
}

extension Relay {
    private static let legLimits = (link: 4096, all: 16_384)
    private static let datagramByteLimit = 16 << 10

    /// A connection to the server of the last node of a way, on which nothing has been said; throws `RPCFailure`.
    func stream(along way: Way, isBulk: Bool) async throws -> any Channel {
        let leg = try extend(way.nodes.map(\.rawValue), to: way.nodes[1], over: link(to: way.nodes[1]), isBulk: isBulk)
        leg.way = way
        return try await leg.opened()
    }

    /// The same with the node at the other end of an uplink.
    func stream(toNeighbour node: NodeID) async throws -> any Channel {
        // After a restart of that node its old link may still be there.
        let link = uplinks.values.filter { $0.isLive && $0.peer.node == node }.max { $0.pulse.heard < $1.pulse.heard }
        return try await extend([own.node.rawValue, node.rawValue], to: node, over: link, isBulk: false).opened()
    }

    private func extend(_ way: [String], to next: NodeID, over link: Link?, isBulk: Bool) throws -> Leg {
        guard let link else { throw RPCFailure(.unavailable, "\(own.node) has no link to \(next)") }
        let leg = try begin(SecureRandom.bytes(Greeting.ticketByteCount), on: link, isBulk: isBulk)
        link.send(.open(.with { ($0.ticket, $0.way, $0.isBulk) = (Data(leg.ticket), way, isBulk) }))
        return leg
    }

    /// The node after this one on a way that came over a link; nil when it ends here.
    ///
    /// A way names nodes and follows links that stand, so nobody can make a gateway connect to anything else.
    private func next(on way: [String], from link: Link) throws -> NodeID? {
        guard way.count <= Way.nodeLimit, Set(way).count == way.count, way.allSatisfy(isLabel),
            let place = way.firstIndex(of: own.node.rawValue), place > 0, way[place - 1] == link.peer.node.rawValue
        else { throw RPCFailure(.invalid, "that is not a route from \(link.peer.node) through \(own.node)") }
        let isLast = place == way.count - 1
        guard isLast || own.isGateway && !isUplink(link), place == 1 || link.peer.isGateway else {
            throw RPCFailure(.forbidden, "only gateways relay")
        }
        return isLast ? nil : NodeID(rawValue: way[place + 1])
    }

    func open(_ request: WireLinkStream, on link: Link) {
        Task(name: "relay.open") {
            var made: [Leg] = []
            do {
                let next = try next(on: request.way, from: link)
                made.append(try begin(Array(request.ticket), on: link, isBulk: request.isBulk))
                made[0].onward.succeed()
                if let next {
                    made.append(try extend(request.way, to: next, over: self.link(to: next), isBulk: request.isBulk))
                    try await Splice.join(made[1].opened(), made[0].opened())
                } else {
                    let channel = try await made[0].opened()
                    try await host?.server.accept(channel).get()
                }
                link.send(.opened(.with { $0.ticket = request.ticket }))
            } catch {
                link.send(.opened(.with { ($0.ticket, $0.refusal) = (request.ticket, "\(error)") }))
                // The first leg is left to the other end and to its time limit, or its end could overtake the reason.
                made.first?.isOpen = false
                for leg in made.dropFirst() { end(leg, "\(error)") }
            }
        }
    }

    func opened(_ answer: WireLinkStream, on link: Link) {
        guard let leg = legs[Array(answer.ticket)], leg.link === link else { return }
        guard !answer.refusal.isEmpty else { return leg.onward.succeed() }
        end(leg, String(quoted(answer.refusal).dropFirst().dropLast()))
    }

    /// Whoever dialled the link dials the leg; the other end waits for it.
    private func begin(_ ticket: [UInt8], on link: Link, isBulk: Bool) throws -> Leg {
        guard ticket.count == Greeting.ticketByteCount, ticket != Greeting.link, legs[ticket] == nil else {
            throw RPCFailure(.invalid, "the ticket is malformed or in use")
        }
        guard host != nil, link.channel.isActive, link.tickets.count < Self.legLimits.link,
            legs.count < Self.legLimits.all / (isUplink(link) ? 2 : 1)
        else { throw RPCFailure(.unavailable, "\(own.node) takes no more streams with \(link.peer.node)") }
        let leg = Leg(ticket, on: link, isBulk: isBulk)
        legs[ticket] = leg
        link.tickets.insert(ticket)
        after(settings.timeout) { relay in
            guard let leg = relay.legs[ticket], !leg.isOpen else { return }
            relay.end(leg, "\(leg.link.peer.node) did not open the stream in time")
        }
        if let approach = link.approach {
            Task(name: "relay.dial") {
                do {
                    let channel = try await dialler.connect(to: approach.resolved, throughProxy: approach.isProxied)
                    channel.writeAndFlush(ByteBuffer(bytes: Greeting.mark + ticket), promise: nil)
                    attach(channel, to: leg)
                } catch { end(leg, "\(error)") }
            }
        } else if let channel = early.removeValue(forKey: ticket) {
            strangers[ObjectIdentifier(channel)] = nil
            attach(channel, to: leg)
        }
        return leg
    }

    func attach(_ channel: any Channel, to leg: Leg) {
        let ticket = leg.ticket
        let site = leg.link.peer.site
        guard legs[ticket] === leg, leg.channel == nil else { return channel.close(promise: nil) }
        leg.channel = channel
        whenClosed(channel) { relay in
            if let leg = relay.legs[ticket] { relay.end(leg, "\(leg.link.peer.node) closed the stream") }
        }
        // A NAT forgets connections that say nothing, and the heartbeats of the link do not pass here.
        try? channel.syncOptions?.setOption(.socketOption(.so_keepalive), value: 1)
        for option in [TCP_KEEPIDLE, TCP_KEEPINTVL] {
            try? channel.syncOptions?.setOption(.tcpOption(.init(rawValue: option)), value: 20)
        }
        if leg.isBulk {
            let reads = AdaptiveRecvByteBufferAllocator(minimum: 2048, initial: 16 << 10, maximum: 256 << 10)
            try? channel.syncOptions?.setOption(.recvAllocator, value: reads)
            if site != own.site { try? channel.pipeline.syncOperations.addHandler(PacedWriter(pace(to: site))) }
        }
        leg.arrival.succeed(channel)
    }

    private func pace(to site: SiteID) -> SharedPace {
        if let known = paces[site] { return known }
        let shared = SharedPace()
        shared.pace.limit = bytesPerSecond(to: site)
        paces[site] = shared
        return shared
    }

    func end(_ leg: Leg, _ why: String) {
        guard legs[leg.ticket] === leg else { return }
        legs[leg.ticket] = nil
        leg.link.tickets.remove(leg.ticket)
        leg.arrival.fail(RPCFailure(.unavailable, why))
        leg.onward.fail(RPCFailure(.unavailable, why))
        leg.channel?.close(promise: nil)
    }

    func pass(_ datagram: WireLinkDatagram, from link: Link) {
        guard datagram.sealed.count <= Self.datagramByteLimit else { return link.close() }
        do {
            if let next = try next(on: datagram.way, from: link) {
                self.link(to: next)?.send(.datagram(datagram))
            } else {
                shared.withLock { $0.receive }?(Array(datagram.sealed), NodeID(rawValue: datagram.way[0]))
            }
        } catch { link.close() }
    }
}
