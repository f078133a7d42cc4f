package import SubsystemCore
import ClusterModel
import ClusterState
import ControlMessages
import Methods
import Overlay
import Peers
import Replication
import SwiftProtobuf
import Synchronization
import TLS
import Transport
import Tunnels

extension Subsystem {
    /// Shows the routes of packets between sites, and reports missing ones.
    package static func paths(_ paths: SiteTunnelService) -> Subsystem {
        let routes = [
            Route(.siteRoutes) { request, _ in try await paths.routes(from: request.from) },
            Route(.siteLinks) { request, _ in try await paths.links(from: request.from) },
            Route(.packetTrace) { request, _ in try await paths.trace(request) },
        ]
        return Subsystem("paths", routes: routes, services: [paths]) {
            await paths.problems().map { Problem(Reason(.networkProblem), message: $0) }
        }
    }
}

extension SiteTunnelService {
    private static let peerTimeout = Duration.seconds(2)

    private var core: Gateway? { running?.loop.state.withLock { $0.core } }

    private func date(_ moment: Duration) -> Timestamp { context.now() - (ProbeLoop.now - moment) }

    func problems() -> [String] {
        guard let core else { return [] }
        let lost = siteFirstSeen.sorted { $0.key < $1.key }.compactMap { site, firstSeen -> String? in
            let route = core.route(to: site)
            guard route.path.isEmpty, ProbeLoop.now - (route.since ?? firstSeen) > Gateway.reportDelay else {
                return nil
            }
            return
                "Packets have no route from \(core.node) to site \(site) since \(date(route.since ?? firstSeen)). "
                + "\(route.explanation)"
        }
        return lost + core.problems(now: ProbeLoop.now) { "\(date($0))" }
    }

    /// Returns the named gateway, or the gateways of the named site or worker; all gateways for an empty name.
    private func gateways(_ name: String) async throws -> [NetworkMember] {
        let state = await context.replica.state
        guard state.network.settings != nil else {
            throw RPCFailure(.conflict, "the cluster's network is off; `godwit network enable` switches it on")
        }
        let members = state.networkMembers
        let named = members.first { $0.node.rawValue == name }
        if let named, named.isGateway { return [named] }
        var site = named?.site ?? SiteID(rawValue: name)
        if state.isView, !name.isEmpty, state.network.site(site) == nil {
            site = try await directory.lookUp(NodeID(rawValue: name), over: peers)?.site ?? site
        }
        let found = members.filter { $0.isGateway && (name.isEmpty || $0.site == site) }
        guard found.isEmpty, !name.isEmpty else { return found }
        throw RPCFailure(.notFound, "the network has no node or site \(quoted(name)); see `godwit network show`")
    }

    /// Asks each gateway for its own data, and returns the replies and the gateways that did not answer.
    private func queryGateways<Reply>(
        _ method: Method<WirePathsRequest, Reply>,
        of name: String,
        own: Reply
    ) async throws -> (replies: [Reply], silent: [String]) {
        let node = context.nodeInfo.node
        let peers = peers
        let queriedNodes = try await gateways(name).map(\.node)
        let replies = await withTaskGroup(of: (NodeID, Reply?).self) { group in
            for other in queriedNodes where other != node {
                group.addTask(name: "paths.ask") {
                    let request = WirePathsRequest.with { $0.from = other.rawValue }
                    return (other, try? await peers.call(method, request, on: other, timeout: Self.peerTimeout))
                }
            }
            var replies = [node: own]
            for await (other, reply) in group { replies[other] = reply }
            return replies
        }
        return (queriedNodes.compactMap { replies[$0] }, queriedNodes.filter { replies[$0] == nil }.map(\.rawValue))
    }

    func routes(from name: String) async throws -> WireSiteRoutesReply {
        var reply = WireSiteRoutesReply()
        if let core {
            let isActive = (try? context.kernel.floatingAddresses(on: NetworkNames.site))?.isEmpty == false
            for (site, firstSeen) in siteFirstSeen.sorted(by: { $0.key < $1.key }) {
                let route = core.route(to: site)
                var row = WirePacketRoute()
                row.from = core.node.rawValue
                row.site = site.rawValue
                row.path = route.path.map(\.rawValue)
                row.roundTripSeconds = route.roundTrip.inSeconds
                row.sinceUnixSeconds = date(route.since ?? firstSeen).seconds
                row.changeCount = UInt32(clamping: route.changeCount)
                row.why = route.explanation
                row.isActive = isActive
                reply.routes.append(row)
            }
        }
        let all = try await queryGateways(.siteRoutes, of: name, own: reply)
        reply.routes = all.replies.flatMap(\.routes)
        reply.silent = all.silent
        return reply
    }

    func links(from name: String) async throws -> WireSiteLinksReply {
        var reply = WireSiteLinksReply()
        for (node, site, link) in core?.links ?? [] {
            guard let hop = link.hop else { continue }
            var row = WirePacketLink()
            row.from = context.nodeInfo.node.rawValue
            row.to = node.rawValue
            row.site = site.rawValue
            row.state = link.state.rawValue
            row.sinceUnixSeconds = date(link.since).seconds
            row.address = "\(hop.endpoint)"
            if link.state == .up {
                row.roundTripSeconds = link.roundTrip?.inSeconds ?? 0
                row.loss = link.loss
            }
            reply.links.append(row)
        }
        let all = try await queryGateways(.siteLinks, of: name, own: reply)
        reply.links = all.replies.flatMap(\.links)
        reply.silent = all.silent
        return reply
    }

    func trace(_ request: WireSiteTraceRequest) async throws -> WireSiteTraceReply {
        let from = try await gateways(request.from)
        let to = try await gateways(request.to)
        guard let site = to.first?.site, site != from.first?.site else { return .init() }
        if request.from == context.nodeInfo.node.rawValue, let loop = running?.loop {
            return await trace(to: site, loop)
        }
        let found = try await routes(from: request.from).routes.filter { $0.site == site.rawValue }
        guard let first = found.first(where: \.isActive) ?? found.first else {
            return .with { $0.packetWhy = "No gateway for \(request.from) has tunnels; `godwit status` says more." }
        }
        if first.from == context.nodeInfo.node.rawValue, let loop = running?.loop { return await trace(to: site, loop) }
        let forwardedRequest = WireSiteTraceRequest.with {
            $0.from = first.from
            $0.to = request.to
        }
        return try await peers.call(
            .packetTrace,
            forwardedRequest,
            on: NodeID(rawValue: first.from),
            timeout: Self.peerTimeout * 2
        )
    }

    private func trace(to site: SiteID, _ loop: ProbeLoop) async -> WireSiteTraceReply {
        let number = UInt64.random(in: .min ... .max)
        let start = ProbeLoop.now
        let core = loop.state.withLock { state in
            state.traces[number] = [([state.core.node], start)]
            state.core.trace(to: site, number: number)
            if !state.isEnded { loop.performEffects(&state) }
            return state.core
        }
        defer { loop.state.withLock { $0.traces[number] = nil } }
        let route = core.route(to: site)
        var answers: [(path: [NodeID], at: Duration)] = []
        while answers.last?.path.last != route.path.last, ProbeLoop.now - start < Self.peerTimeout, !Task.isCancelled {
            try? await Task.sleep(for: .milliseconds(10))
            answers = loop.state.withLock { $0.traces[number] ?? [] }
        }
        var reply = WireSiteTraceReply()
        let path = answers.last?.path ?? []
        reply.packetHops = path.map { node in
            var hop = WireSiteHop()
            hop.node = node.rawValue
            hop.site = (core.links.first { $0.node == node }?.site ?? core.site).rawValue
            hop.roundTripSeconds = ((answers.first { $0.path.last == node }?.at ?? start) - start).inSeconds
            hop.how =
                node == core.node ? "encrypts it" : node == route.path.last ? "decrypts it" : "relays it, encrypted"
            return hop
        }
        reply.packetWhy = route.explanation
        if let last = path.last, last != route.path.last {
            reply.packetWhy += " But this packet was lost after \(last)."
        }
        return reply
    }
}
