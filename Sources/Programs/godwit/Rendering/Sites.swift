import Reports
import JobModel
import ControlMessages
import SwiftProtobuf

/// Sites, their links and their routes.
extension Presentation {
    /// Sites as a table.
    func siteTable(_ reply: WireSiteListReply) -> [String] {
        var table = Table(columns: [
            .init(title: "SITE", minimumWidth: 8),
            .init(title: "STATE"),
            .init(title: "NODES", isRightAligned: true),
            .init(title: "GATEWAYS", minimumWidth: 10, dropOrder: 1),
            .init(title: "ROUND TRIP", isRightAligned: true, isOptional: true),
            .init(title: "THROUGH", minimumWidth: 8, isOptional: true),
            .init(title: "TIMEOUT", isRightAligned: true, dropOrder: 2),
        ])
        table.rows = reply.sites.map { site in
            let since = site.cutOffSinceUnixSeconds > 0 ? " since \(absoluteTime(site.cutOffSinceUnixSeconds))" : ""
            return [
                .init(site.site, .strong), .init(site.state + since, site.state == "cut off" ? .bad : .good),
                .init(String(site.nodeCount)), .init(site.gateways.joined(separator: ", ")),
                .init(roundTrip(site.roundTripSeconds)), .init(site.through.joined(separator: ", ")),
                .init(durationText(site.partitionTimeoutSeconds)),
            ]
        }
        return table.lines(self)
    }

    /// One site with its nodes, its links and its connection problems.
    func siteDetails(_ reply: WireSiteShowReply) -> [String] {
        var table = Table(columns: [
            .init(title: "LINK FROM"), .init(title: "TO"), .init(title: "DIALLED", minimumWidth: 12),
            .init(title: "ROUND TRIP", isRightAligned: true),
            .init(title: "LIMIT", isRightAligned: true, isOptional: true),
        ])
        table.rows = reply.links.map { link in
            let address = link.address + (link.throughProxy ? " by proxy" : "")
            let limit = link.limitMegabits > 0 ? "\(link.limitMegabits) Mbit/s" : ""
            return [link.from, link.to, address, roundTrip(link.roundTripSeconds), limit].map { .init($0) }
        }
        var lines = siteTable(.with { $0.sites = [reply.summary] })
        lines += paragraph("Nodes: " + reply.nodes.joined(separator: ", "))
        if reply.summary.hasAvailability {
            let site = reply.summary
            let percent = (reply.summary.availability * 100).text(decimals: 2)
            lines += paragraph(
                "Available \(percent) % of the last 7 days; preference \(site.preference); price \(site.price)."
            )
        }
        if !reply.summary.storageNetworks.isEmpty {
            lines += paragraph("Storage networks: " + reply.summary.storageNetworks.joined(separator: ", "))
        }
        if !reply.links.isEmpty { lines += [""] + table.lines(self) }
        return lines + reply.problems.flatMap(paragraph)
    }

    /// A route, hop by hop.
    func siteTrace(_ reply: WireSiteTraceReply) -> [String] {
        let totalText = reply.roundTripSeconds > 0 ? "\(roundTrip(reply.roundTripSeconds)) from end to end. " : ""
        var lines = hopTable(reply.hops, titles: ("NODE", "ROUND TRIP")) + paragraph(totalText + reply.why)
        if !reply.packetHops.isEmpty {
            lines += [""] + hopTable(reply.packetHops, titles: ("PACKET AT", "ANSWERED IN"))
        }
        guard !reply.packetWhy.isEmpty else { return lines }
        return lines + paragraph((reply.packetHops.isEmpty ? "Packets have no route. " : "") + reply.packetWhy)
    }

    private func hopTable(_ hops: [WireSiteHop], titles: (node: String, time: String)) -> [String] {
        var table = Table(columns: [
            .init(title: titles.node), .init(title: "SITE"), .init(title: titles.time, isRightAligned: true),
            .init(title: "HOW", minimumWidth: 12),
        ])
        table.rows = hops.map { hop in
            [.init(hop.node, .strong), .init(hop.site), .init(roundTrip(hop.roundTripSeconds)), .init(hop.how)]
        }
        return table.lines(self)
    }

    /// The table of packet routes, followed by the reason for each missing route.
    func siteRoutes(_ reply: WireSiteRoutesReply) -> [String] {
        var table = Table(columns: [
            .init(title: "FROM"), .init(title: "TO SITE"), .init(title: "PATH"),
            .init(title: "ROUND TRIP", isRightAligned: true), .init(title: "SINCE", dropOrder: 1),
            .init(title: "WHY", minimumWidth: 30),
        ])
        table.rows = reply.routes.map { route in
            let path = route.path.dropFirst().joined(separator: " > ")
            return [
                .init(route.from + (route.isActive ? "*" : ""), .strong), .init(route.site),
                path.isEmpty ? .init("none", .bad) : .init(path), .init(roundTrip(route.roundTripSeconds)),
                .init(absoluteTime(route.sinceUnixSeconds)), .init(path.isEmpty ? "" : route.why),
            ]
        }
        let missingRouteLines = reply.routes.filter(\.path.isEmpty).flatMap {
            paragraph("\($0.from) to \($0.site): \($0.why)")
        }
        return gatewayLines(table, silent: reply.silent) + missingRouteLines
    }

    /// Renders the table of gateway-to-gateway links that carry container traffic.
    func siteLinks(_ reply: WireSiteLinksReply) -> [String] {
        var table = Table(columns: [
            .init(title: "FROM"), .init(title: "TO"), .init(title: "STATE"), .init(title: "SINCE", dropOrder: 1),
            .init(title: "ROUND TRIP", isRightAligned: true), .init(title: "LOSS", isRightAligned: true),
            .init(title: "HEARD FROM", dropOrder: 2),
        ])
        table.rows = reply.links.map { link in
            let loss = link.state == "up" ? "\((link.loss * 100).text(decimals: 1)) %" : ""
            return [
                .init(link.from, .strong), .init(link.to), .init(link.state, loss.isEmpty ? .bad : .good),
                .init(absoluteTime(link.sinceUnixSeconds)), .init(roundTrip(link.roundTripSeconds)), .init(loss),
                .init(link.address),
            ]
        }
        return gatewayLines(table, silent: reply.silent)
    }

    private func gatewayLines(_ table: Table, silent: [String]) -> [String] {
        (table.rows.isEmpty ? ["No gateway is in contact with another site."] : table.lines(self))
            + (silent.isEmpty ? [] : paragraph("No answer from \(silent.joined(separator: ", "))."))
    }

    private func roundTrip(_ seconds: Double) -> String {
        seconds > 0 && seconds < 1e6 ? "\((seconds * 1000).text(decimals: 1)) ms" : ""
    }

    private func paragraph(_ text: String) -> [String] { [""] + wrapped(oneLine(text), to: width) }
}
