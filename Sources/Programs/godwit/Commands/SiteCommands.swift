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
        abstract: "Look at sites and the ways between them, and set their limits.",
        subcommands: [
            SiteList.self, SiteShow.self, SiteRoutes.self, SiteLinks.self, SiteTrace.self, SiteSet.self,
            SiteRuleGroup.self, GuestGroup.self,
        ]
    )
}

/// `godwit site list`.
struct SiteList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the sites as the agent that answers reaches them.",
        discussion: "GOES ON is how long a site's jobs run when it is cut off. JSON: SiteListReply."
    )

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            try await $0.call(.siteList)
        } table: {
            $1.siteTable($0)
        }
        return .success
    }
}

/// `godwit site show`.
struct SiteShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show a site with its nodes and its links to other sites.",
        discussion: "A link carries both ways, whichever end dialled. JSON: SiteShowReply."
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
        abstract: "Show each hop between two nodes or sites, its round trip, and why this way.",
        discussion: """
            A site stands for one of its gateways. First comes the way of the agents' own traffic. While the cluster's \
            network is on, one packet then follows the path of the containers'. JSON: SiteTraceReply.
            """
    )

    @Argument(help: "The node or site at which the way begins.", completion: nodeCompletion)
    var from: String

    @Argument(help: "The node or site at which it ends.", completion: nodeCompletion)
    var to: String

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            let request = WireSiteTraceRequest.with { ($0.from, $0.to) = (from, to) }
            var reply = try await $0.call(.siteTrace, request)
            // Refused by older agents, and while the network is off.
            if let packet = try? await $0.call(.packetTrace, request) {
                (reply.packetHops, reply.packetWhy) = (packet.packetHops, packet.packetWhy)
            }
            return reply
        } table: {
            $1.siteTrace($0)
        }
        return .success
    }
}
