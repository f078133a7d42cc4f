import Reports
import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit site`.
struct SiteGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "site",
        abstract: "Inspect and configure sites, routes, firewall rules and VPN clients.",
        subcommands: [
            SiteList.self, SiteShow.self, SiteRoutes.self, SiteLinks.self, SiteTrace.self, SiteSet.self,
            FirewallGroup.self, VPNGroup.self,
        ]
    )
}

/// `godwit site list`.
struct SiteList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the sites, and how the agent that answers reaches them.",
        discussion: "TIMEOUT is the partition timeout: how long a site's jobs keep running when it is cut off. See "
            + "operating/sites.md in the manual. JSON: SiteListReply."
    )

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            try await $0.call(.siteList)
        } table: {
            $1.siteTable($0)
        } names: {
            $0.sites.map(\.site)
        }
        return .success
    }
}

/// `godwit site show`.
struct SiteShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show a site with its nodes and its links to other sites.",
        discussion: "A link carries traffic in both directions, whichever end opened it. JSON: SiteShowReply."
    )

    @Argument(help: "The site's name.")
    var site: String

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            try await $0.call(.siteShow, .with { $0.site = site })
        } table: {
            $1.siteDetails($0)
        }
        return .success
    }
}

/// `godwit site trace`.
struct SiteTrace: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "trace",
        abstract: "Trace the route between two nodes or sites, with round-trip times.",
        discussion: """
            A site name stands for one of its gateways. The route of the agents' own traffic is shown first. If the \
            overlay network is enabled, a probe packet then traces the route of container traffic. JSON: \
            SiteTraceReply.
            """
    )

    @Argument(help: "The source node or site.", completion: nodeCompletion)
    var from: String

    @Argument(help: "The destination node or site.", completion: nodeCompletion)
    var to: String

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            let request = WireSiteTraceRequest.with {
                $0.from = from
                $0.to = to
            }
            var reply = try await $0.call(.siteTrace, request)
            // The packet trace is optional: it fails on older agents and while the overlay network is disabled.
            if let packet = try? await $0.call(.packetTrace, request) {
                reply.packetHops = packet.packetHops
                reply.packetWhy = packet.packetWhy
            }
            return reply
        } table: {
            $1.siteTrace($0)
        }
        return .success
    }
}
