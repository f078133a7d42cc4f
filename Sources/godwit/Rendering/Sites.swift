import ClusterModel
import ControlMessages
import SwiftProtobuf

/// Sites, their links, and the ways over them.
extension Presentation {
    /// Sites as a table.
    func siteTable(_ reply: WireSiteListReply) -> [String] {
        var table = Table(columns: [
            .init(title: "SITE", minimumWidth: 8),
            .init(title: "STATE"),
            .init(title: "NODES", isRight: true),
            .init(title: "GATEWAYS", minimumWidth: 10, dropOrder: 1),
            .init(title: "ROUND TRIP", isRight: true, isOptional: true),
            .init(title: "THROUGH", minimumWidth: 8, isOptional: true),
            .init(title: "GOES ON", isRight: true, dropOrder: 2),
        ])
        table.rows = reply.sites.map { site in
            let since = site.cutOffSinceUnixSeconds > 0 ? " since \(clock(site.cutOffSinceUnixSeconds))" : ""
            return [
                .init(site.site, .strong), .init(site.state + since, site.state == "cut off" ? .bad : .good),
                .init(String(site.nodeCount)), .init(site.gateways.joined(separator: ", ")),
                .init(roundTrip(site.roundTripSeconds)), .init(site.through.joined(separator: ", ")),
                .init(length(site.partitionTimeoutSeconds)),
            ]
        }
        return table.lines(self)
    }

    /// One site, its nodes, its links, and what keeps it away.
    func siteDetails(_ reply: WireSiteShowReply) -> [String] {
        var table = Table(columns: [
            .init(title: "LINK FROM"), .init(title: "TO"), .init(title: "DIALLED", minimumWidth: 12),
            .init(title: "ROUND TRIP", isRight: true), .init(title: "LIMIT", isRight: true, isOptional: true),
        ])
        table.rows = reply.links.map { link in
            let address = link.address + (link.throughProxy ? " by proxy" : "")
            let limit = link.limitMegabits > 0 ? "\(link.limitMegabits) Mbit/s" : ""
            return [link.from, link.to, address, roundTrip(link.roundTripSeconds), limit].map { .init($0) }
        }
        var lines = siteTable(.with { $0.sites = [reply.summary] })
        lines += paragraph("Nodes: " + reply.nodes.joined(separator: ", "))
        if !reply.links.isEmpty { lines += [""] + table.lines(self) }
        return lines + reply.problems.flatMap(paragraph)
    }

    /// A way, hop by hop.
    func siteTrace(_ reply: WireSiteTraceReply) -> [String] {
        var table = Table(columns: [
            .init(title: "NODE"), .init(title: "SITE"), .init(title: "ROUND TRIP", isRight: true),
            .init(title: "HOW", minimumWidth: 12),
        ])
        table.rows = reply.hops.map { hop in
            [.init(hop.node, .strong), .init(hop.site), .init(roundTrip(hop.roundTripSeconds)), .init(hop.how)]
        }
        let whole = reply.roundTripSeconds > 0 ? "\(roundTrip(reply.roundTripSeconds)) from end to end. " : ""
        return table.lines(self) + paragraph(whole + reply.why)
    }

    private func roundTrip(_ seconds: Double) -> String {
        seconds > 0 && seconds < 1e6 ? "\((seconds * 1000).text(decimals: 1)) ms" : ""
    }

    private func paragraph(_ text: String) -> [String] { [""] + wrapped(oneLine(text), to: width) }
}
