import AgentMessages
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

/// One hop of a relayed stream: a separate TCP connection between the two ends of a link.
final class Segment {
    let ticket: [UInt8]
    let link: Link
    let isBulk: Bool
    /// Fulfilled when the segment's TCP connection exists.
    let connected: EventLoopPromise<any Channel>
    /// Fulfilled when all later segments of the route are open.
    let confirmed: EventLoopPromise<Void>
    var channel: (any Channel)?
    /// The whole route; set only on the node that opened the stream.
    var route: SourceRoute?
    var isOpen = false

    init(_ ticket: [UInt8], on link: Link, isBulk: Bool) {
        self.ticket = ticket
        self.link = link
        self.isBulk = isBulk
        connected = link.channel.eventLoop.makePromise()
        confirmed = link.channel.eventLoop.makePromise()
    }

    func waitUntilOpen() async throws -> any Channel {
        let (channel, _) = try await connected.futureResult.and(confirmed.futureResult).get()
        isOpen = true
        return channel
    }
}

// Relayed streams are source-routed. The first node sends the route and a random ticket over its link. Each node on the
// route opens a segment for the ticket that it received, requests the next segment, and splices the two. The
// confirmation travels back from the last node, so a stream carries no data before all of its segments are open.

extension Relay {
    private static let segmentLimits = (link: 4096, all: 16_384)
    private static let keepaliveSeconds = 20
    private static let datagramByteLimit = 16 << 10

    /// Opens a raw connection to the RPC server of a route's last node; throws `RPCFailure`.
    func stream(along route: SourceRoute, isBulk: Bool) async throws -> any Channel {
        let segment = try extend(
            route.nodes.map(\.rawValue),
            to: route.nodes[1],
            over: link(to: route.nodes[1]),
            isBulk: isBulk
        )
        segment.route = route
        return try await segment.waitUntilOpen()
    }

    /// Opens a raw connection to the RPC server at the other end of an uplink, the link of a user-owned node.
    func stream(toNeighbour node: NodeID) async throws -> any Channel {
        // Use the link that received data most recently, because a stale link may remain after the peer has restarted.
        let link = uplinks.values.filter { $0.isLive && $0.peer.node == node }.max {
            $0.health.lastArrival < $1.health.lastArrival
        }
        return try await extend([localNode.node.rawValue, node.rawValue], to: node, over: link, isBulk: false)
            .waitUntilOpen()
    }

    private func extend(_ route: [String], to next: NodeID, over link: Link?, isBulk: Bool) throws -> Segment {
        guard let link else { throw RPCFailure(.unavailable, "\(localNode.node) has no link to \(next)") }
        let segment = try addSegment(SecureRandom.bytes(Greeting.ticketByteCount), on: link, isBulk: isBulk)
        var request = WireLinkStream()
        request.ticket = Data(segment.ticket)
        request.way = route
        request.isBulk = isBulk
        link.send(.open(request))
        return segment
    }

    /// Validates a route that arrived over a link, and returns its next node; nil if it ends here.
    ///
    /// A route names nodes and follows existing links, so nobody can make a gateway connect to an arbitrary address.
    private func nextHop(on route: [String], from link: Link) throws -> NodeID? {
        guard route.count <= SourceRoute.nodeLimit, Set(route).count == route.count, route.allSatisfy(isDNSLabel),
            let position = route.firstIndex(of: localNode.node.rawValue), position > 0,
            route[position - 1] == link.peer.node.rawValue
        else { throw RPCFailure(.invalid, "that is not a route from \(link.peer.node) through \(localNode.node)") }
        let isLast = position == route.count - 1
        guard isLast || localNode.isGateway && !isUplink(link), position == 1 || link.peer.isGateway else {
            throw RPCFailure(.forbidden, "only gateways relay")
        }
        return isLast ? nil : NodeID(rawValue: route[position + 1])
    }

    /// Handles a request for a stream: extends it to the next node, or hands it to the RPC server.
    func handleStreamRequest(_ request: WireLinkStream, on link: Link) {
        Task(name: "relay.open") {
            var newSegments: [Segment] = []
            do {
                let next = try nextHop(on: request.way, from: link)
                newSegments.append(try addSegment(Array(request.ticket), on: link, isBulk: request.isBulk))
                newSegments[0].confirmed.succeed()
                if let next {
                    newSegments.append(
                        try extend(request.way, to: next, over: self.link(to: next), isBulk: request.isBulk)
                    )
                    try await Splice.join(newSegments[1].waitUntilOpen(), newSegments[0].waitUntilOpen())
                } else {
                    let channel = try await newSegments[0].waitUntilOpen()
                    try await running?.server.accept(channel).get()
                }
                link.send(.opened(.with { $0.ticket = request.ticket }))
            } catch {
                var reply = WireLinkStream()
                reply.ticket = request.ticket
                reply.refusal = "\(error)"
                link.send(.opened(reply))
                // If the first segment were closed here, the peer could see the close before the refusal and lose the
                // reason. So the peer or the timeout closes it.
                newSegments.first?.isOpen = false
                for segment in newSegments.dropFirst() { closeSegment(segment, "\(error)") }
            }
        }
    }

    /// Handles the confirmation or refusal of a stream.
    func handleStreamReply(_ answer: WireLinkStream, on link: Link) {
        guard let segment = segments[Array(answer.ticket)], segment.link === link else { return }
        guard !answer.refusal.isEmpty else { return segment.confirmed.succeed() }
        closeSegment(segment, String(quoted(answer.refusal).dropFirst().dropLast()))
    }

    /// Registers a segment; the end that dialled the link dials the segment too, and the other end waits.
    private func addSegment(_ ticket: [UInt8], on link: Link, isBulk: Bool) throws -> Segment {
        guard ticket.count == Greeting.ticketByteCount, ticket != Greeting.linkTicket, segments[ticket] == nil else {
            throw RPCFailure(.invalid, "the ticket is malformed or in use")
        }
        guard running != nil, link.channel.isActive, link.tickets.count < Self.segmentLimits.link,
            segments.count < Self.segmentLimits.all / (isUplink(link) ? 2 : 1)
        else { throw RPCFailure(.unavailable, "\(localNode.node) accepts no more streams with \(link.peer.node)") }
        let segment = Segment(ticket, on: link, isBulk: isBulk)
        segments[ticket] = segment
        link.tickets.insert(ticket)
        after(settings.timeout) { relay in
            guard let segment = relay.segments[ticket], !segment.isOpen else { return }
            relay.closeSegment(segment, "\(segment.link.peer.node) did not open the stream in time")
        }
        if let dialInfo = link.dialInfo {
            Task(name: "relay.dial") {
                do {
                    let channel = try await dialler.connect(
                        to: dialInfo.resolvedAddress,
                        throughProxy: dialInfo.isProxied
                    )
                    channel.writeAndFlush(ByteBuffer(bytes: Greeting.magic + ticket), promise: nil)
                    attach(channel, to: segment)
                } catch { closeSegment(segment, "\(error)") }
            }
        } else if let channel = earlyConnections.removeValue(forKey: ticket) {
            unidentifiedChannels[ObjectIdentifier(channel)] = nil
            attach(channel, to: segment)
        }
        return segment
    }

    func attach(_ channel: any Channel, to segment: Segment) {
        let ticket = segment.ticket
        let site = segment.link.peer.site
        guard segments[ticket] === segment, segment.channel == nil else { return channel.close(promise: nil) }
        segment.channel = channel
        whenClosed(channel) { relay in
            if let segment = relay.segments[ticket] {
                relay.closeSegment(segment, "\(segment.link.peer.node) closed the stream")
            }
        }
        // Enable TCP keepalive, because a NAT drops idle connections and the link's heartbeats use another connection.
        try? channel.syncOptions?.setOption(.socketOption(.so_keepalive), value: 1)
        for option in [TCP_KEEPIDLE, TCP_KEEPINTVL] {
            try? channel.syncOptions?.setOption(.tcpOption(.init(rawValue: option)), value: Self.keepaliveSeconds)
        }
        if segment.isBulk {
            let reads = AdaptiveRecvByteBufferAllocator(minimum: 2048, initial: 16 << 10, maximum: 256 << 10)
            try? channel.syncOptions?.setOption(.recvAllocator, value: reads)
            if site != localNode.site { try? channel.pipeline.syncOperations.addHandler(PacedWriter(pacer(to: site))) }
        }
        segment.connected.succeed(channel)
    }

    private func pacer(to site: SiteID) -> SharedPacer {
        if let known = pacers[site] { return known }
        let shared = SharedPacer()
        shared.pacer.limit = bytesPerSecond(to: site)
        pacers[site] = shared
        return shared
    }

    func closeSegment(_ segment: Segment, _ reason: String) {
        guard segments[segment.ticket] === segment else { return }
        segments[segment.ticket] = nil
        segment.link.tickets.remove(segment.ticket)
        segment.connected.fail(RPCFailure(.unavailable, reason))
        segment.confirmed.fail(RPCFailure(.unavailable, reason))
        segment.channel?.close(promise: nil)
    }

    /// Forwards an encrypted gossip datagram along its route, or delivers it here.
    func forward(_ datagram: WireLinkDatagram, from link: Link) {
        guard datagram.sealed.count <= Self.datagramByteLimit else { return link.close() }
        do {
            if let next = try nextHop(on: datagram.way, from: link) {
                self.link(to: next)?.send(.datagram(datagram))
            } else {
                shared.withLock { $0.receive }?(Array(datagram.sealed), NodeID(rawValue: datagram.way[0]))
            }
        } catch { link.close() }
    }
}
