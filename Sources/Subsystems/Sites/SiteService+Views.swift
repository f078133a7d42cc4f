import AgentMessages
import ClusterModel
import ClusterState
import ControlMessages
import Overlay
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport

// The replies for `godwit site`, and the problems for `godwit status`.

extension SiteService {
    private static let cutOff = "cut off"
    /// The ping timeout, which is shorter than the time that another agent waits for this agent's problem list.
    private static let peerTimeout = Duration.seconds(1)

    private func overlayNodes() async -> [OverlayNode] {
        let members = await replica.state.contacts.map(OverlayNode.init)
        // The list is empty if a full disk has kept a standalone node from registering itself.
        return members.isEmpty ? [localNode] : members
    }

    /// Measures the round-trip time to the first of these nodes that answers, excluding connection setup.
    private func roundTrip(toAnyOf overlayNodes: [OverlayNode]) async -> Duration? {
        await withTaskGroup(of: Duration?.self) { group in
            for overlayNode in overlayNodes {
                group.addTask(name: "site.ping") {
                    guard (try? await peers.ping(overlayNode.node, timeout: Self.peerTimeout)) != nil else {
                        return nil
                    }
                    let start = ContinuousClock.now
                    return (try? await peers.ping(overlayNode.node, timeout: Self.peerTimeout)).map { _ in .now - start
                    }
                }
            }
            defer { group.cancelAll() }
            for await case let time? in group { return time }
            return nil
        }
    }

    private func summary(of site: SiteID, _ overlayNodes: [OverlayNode]) async -> WireSiteSummary {
        let state = await replica.state
        let routes = relay?.routes ?? [:]
        var summary = WireSiteSummary()
        summary.site = site.rawValue
        summary.nodeCount = UInt32(max(overlayNodes.count, state.memberCount(at: site)))
        summary.gateways = overlayNodes.filter(\.isGateway).map(\.node.rawValue)
        summary.partitionTimeoutSeconds =
            state.sites.partitionTimeout(of: site, atLeast: fencing.partitionTimeout).inSeconds
        let record = state.sites[site]
        if let relay { summary.availability = record.availability(at: relay.now()) }
        summary.preference = Int32(record.policy?.preference ?? 0)
        summary.price = record.policy?.price ?? 0
        summary.storageNetworks = (record.policy?.storageNetworks ?? []).map(\.description)
        summary.state = site == localNode.site ? "here" : "reached"
        guard site != localNode.site else { return summary }
        let members = state.nodes(in: site).filter { $0.state != .left }
        if !members.isEmpty, members.allSatisfy({ state.isExpectedOffline($0.node) }) {
            summary.state = "off"
            return summary
        }
        let live = overlayNodes.filter { state.node($0.node)?.state.isLive ?? state.isView }
        if let route = overlayNodes.compactMap({ routes[$0.node] }).min(by: { $0.roundTrip < $1.roundTrip }) {
            summary.roundTripSeconds = route.roundTrip.inSeconds
            summary.through = route.sitesBetween
        } else if let time = await roundTrip(toAnyOf: Array(live.prefix(8))) {
            summary.roundTripSeconds = time.inSeconds
        } else {
            let detectedAt = await relay?.plan.needsLinks == true ? await relay?.unreachableSince[site] : nil
            summary.state = Self.cutOff
            summary.cutOffSinceUnixSeconds = (state.sites[site].cutOffSince ?? detectedAt)?.seconds ?? 0
        }
        return summary
    }

    func list() async -> WireSiteListReply {
        let sites = Dictionary(grouping: await overlayNodes(), by: \.site)
        let summaries = await withTaskGroup(of: WireSiteSummary.self) { group in
            for (site, overlayNodes) in sites {
                group.addTask(name: "site.look") { await summary(of: site, overlayNodes) }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        return .with { $0.sites = summaries.sorted { $0.site < $1.site } }
    }

    func show(_ name: String) async throws -> WireSiteShowReply {
        let site = SiteID(rawValue: name)
        let all = await overlayNodes()
        let overlayNodes = all.filter { $0.site == site }
        guard !overlayNodes.isEmpty else { throw Self.notFoundError("site", name, among: all.map(\.site.rawValue)) }
        var reply = WireSiteShowReply()
        reply.summary = await summary(of: site, overlayNodes)
        reply.nodes = overlayNodes.map(\.node.rawValue)
        if reply.nodes.count < reply.summary.nodeCount {
            reply.nodes = (try? await directory.members(of: site, over: peers)) ?? reply.nodes
        }
        reply.links = await relay?.links(of: site) ?? []
        if reply.summary.state == Self.cutOff { reply.problems = await relay?.unreachableReasons(to: [site]) ?? [] }
        if reply.nodes.count < reply.summary.nodeCount {
            reply.problems.append("The list of nodes may be incomplete, because this agent is not a voter or standby.")
        }
        return reply
    }

    private static func notFoundError(_ kind: String, _ name: String, among names: [String]) -> RPCFailure {
        let hint = closestText(to: name, among: names).map { " did you mean '\($0)'?" } ?? ""
        return RPCFailure(.notFound, "there is no \(kind) \(quoted(name));\(hint) `godwit site list` shows every site")
    }

    /// Finds the node with this name, or else the nearest gateway of the site with this name.
    private func resolve(_ name: String) async throws -> OverlayNode {
        let all = await overlayNodes()
        let routes = relay?.routes ?? [:]
        func rank(_ overlayNode: OverlayNode) -> (Int, Int, Duration) {
            (
                routes[overlayNode.node] == nil ? 1 : 0, overlayNode.isGateway ? 0 : 1,
                routes[overlayNode.node]?.roundTrip ?? .zero
            )
        }
        let ofSite = all.filter { $0.site.rawValue == name }.min { rank($0) < rank($1) }
        guard let found = all.first(where: { $0.node.rawValue == name }) ?? ofSite else {
            if let record = try await directory.lookUp(NodeID(rawValue: name), over: peers), record.owner == nil,
                record.state != .left
            {
                return OverlayNode(NodeContact(record))
            }
            throw Self.notFoundError("node or site", name, among: all.flatMap { [$0.node.rawValue, $0.site.rawValue] })
        }
        return found
    }

    func trace(_ request: WireSiteTraceRequest) async throws -> WireSiteTraceReply {
        let from = try await resolve(request.from)
        let to = try await resolve(request.to)
        var reply = WireSiteTraceReply()
        reply.hops = [WireSiteHop(from)]
        reply.why = "Both ends are node \(from.node)."
        guard from != to else { return reply }
        let measured = from == localNode ? await roundTrip(toAnyOf: [to]) : nil
        if from.site != to.site, var relayed = await relay?.trace(from: from, to: to, isConnected: measured != nil) {
            if let measured { relayed.roundTripSeconds = measured.inSeconds }
            if from == localNode, measured == nil { relayed.why += " But node \(to.node) has not answered just now." }
            return relayed
        }
        guard let measured else {
            let unreachableReasons = await relay?.unreachableReasons(to: [to.site]) ?? []
            let hint =
                from == localNode
                ? unreachableReasons.first ?? "`godwit status` says more."
                : "`godwit site trace \(from.node) \(to.node)` asks that node itself."
            throw RPCFailure(
                .unavailable,
                "node \(localNode.node) knows no route from \(from.node) to \(to.node). \(hint)"
            )
        }
        reply.hops.append(WireSiteHop(to, measured, how: "directly"))
        reply.roundTripSeconds = measured.inSeconds
        reply.why =
            from.site == to.site
            ? "Both are at site \(to.site)." : "Node \(to.node) answers at its own address, so no gateway is needed."
        return reply
    }

    func problems() async -> [String] {
        // Partition problems are derived from the replicated state, so all agents produce the same text and `godwit
        // status` prints it once.
        let records =
            await replica.status.hasLeaderContact(at: replica.clock()) ? await replica.state.sites.records : []
        let partitionProblems = records.compactMap { record -> String? in
            guard let since = record.cutOffSince, record.site != localNode.site else { return nil }
            let times = fencing.raised(to: record.partitionTimeout.settled)
            return
                "Site \(record.site) is cut off since \(since). \(Self.partitionEffect(after: times.partitionTimeout)) "
                + "After \(times.lossDelay.text) they may start elsewhere."
        }
        return partitionProblems + (await linkProblems())
    }

    private static func partitionEffect(after time: Duration) -> String {
        "Its jobs keep running for \(time.text) from then, and are then frozen unless they have `onPartition: continue`."
    }

    private func linkProblems() async -> [String] {
        guard let relay, await relay.plan.needsLinks else { return [] }
        let clocks = await relay.clockProblems()
        let gateways = await relay.linkedNodes.filter { $0.isGateway && $0.site == localNode.site }
        // A worker that is linked to a gateway of its site leaves it to that gateway to report unreachable sites.
        guard localNode.isGateway || gateways.isEmpty, await !relay.unreachableSince.isEmpty else { return clocks }
        let lost = await list().sites.filter { $0.state == Self.cutOff }
        var lines = await relay.unreachableReasons(to: lost.map { SiteID(rawValue: $0.site) })
        // If there is a leader, it reports which sites are cut off.
        if let since = lost.map(\.cutOffSinceUnixSeconds).max(),
            await !replica.status.hasLeaderContact(at: replica.clock()),
            gateways.allSatisfy({ localNode.node < $0.node })
        {
            let time = await replica.state.sites.partitionTimeout(of: localNode.site, atLeast: fencing.partitionTimeout)
            let line =
                "Site \(localNode.site) is cut off since \(Timestamp(seconds: since)) from "
                + "\(lost.map(\.site).joined(separator: ", ")), "
                + "and hears no leader. \(Self.partitionEffect(after: time))"
            lines.insert(line, at: 0)
        }
        return lines + clocks
    }
}

extension Relay {
    /// Returns a link as its dialling end has advertised it.
    private func advertisedLink(_ from: OverlayNode, _ to: OverlayNode) -> WireSiteLink? {
        let entry = adverts[from.node]?.advert.links.first { $0.to == to.node.rawValue && !$0.address.isEmpty }
        guard var link = entry, let time = map.roundTrip(from: from, to: to) else { return nil }
        link.from = from.node.rawValue
        link.roundTripSeconds = time.inSeconds
        link.limitMegabits = UInt32(clamping: roster.sites.linkLimit(between: from.site, and: to.site) ?? 0)
        return link
    }

    /// Lists a site's links to other sites, omitting the links of unreachable nodes, whose advertisements are stale.
    fileprivate func links(of site: SiteID) -> [WireSiteLink] {
        let overlayNodes = map.overlayNodes.filter { adverts[$0.node] != nil && routes[$0.node] != nil }
        return overlayNodes.flatMap { from in
            overlayNodes.filter { ($0.site == site) != (from.site == site) }.compactMap { advertisedLink(from, $0) }
        }
    }

    /// Describes the route in use, or else the best one; nil if there is none or the connection is direct.
    func trace(from: OverlayNode, to: OverlayNode, isConnected: Bool) -> WireSiteTraceReply? {
        let used = segments.values.filter { !$0.isBulk }.compactMap(\.route).first { $0.overlayNodes.last == to }
        let best = routes[from.node] == nil ? nil : map.routes(from: from)[to.node]
        guard let route = isConnected ? used : best else { return nil }
        var reply = WireSiteTraceReply()
        reply.roundTripSeconds = route.roundTrip.inSeconds
        reply.hops = [WireSiteHop(from)]
        for (last, next) in zip(route.overlayNodes, route.overlayNodes.dropFirst()) {
            var how = last.site == next.site ? "within the site" : "over a silent link"
            if last.site != next.site, let link = advertisedLink(last, next) ?? advertisedLink(next, last) {
                how = "\(link.from) dialled \(link.address)" + (link.throughProxy ? " through its proxy" : "")
                if link.limitMegabits > 0 { how += ", at most \(link.limitMegabits) Mbit/s" }
            }
            reply.hops.append(WireSiteHop(next, map.roundTrip(from: last, to: next) ?? .zero, how: how))
        }
        reply.why =
            route.nodes == best?.nodes
            ? "It is the fastest route over the links that answer."
            : "It was the fastest route when the connection was made, and is kept while it works."
        let hasLink = links(of: from.site).contains { link in
            [link.from, link.to].contains { map.overlayNode(NodeID(rawValue: $0))?.site == to.site }
        }
        if !hasLink, !route.sitesBetween.isEmpty {
            reply.why +=
                " Sites \(from.site) and \(to.site) have no link, so it leads through \(route.sitesBetween.joined(separator: ", "))."
        }
        return reply
    }
}

extension SourceRoute {
    fileprivate var sitesBetween: [String] {
        var seen = Set([overlayNodes.first?.site, overlayNodes.last?.site])
        return overlayNodes.filter { seen.insert($0.site).inserted }.map(\.site.rawValue)
    }
}

extension WireSiteHop {
    fileprivate init(_ overlayNode: OverlayNode, _ time: Duration = .zero, how: String = "") {
        self.init()
        node = overlayNode.node.rawValue
        site = overlayNode.site.rawValue
        roundTripSeconds = time.inSeconds
        self.how = how
    }
}
