import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit site routes`.
struct SiteRoutes: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "routes",
        abstract: "Show the route from each gateway to each other site, and why it was chosen.",
        discussion: """
            A * marks the gateway that currently carries its site's traffic. JSON: SiteRoutesReply.
            """
    )

    @Argument(help: "Only from this gateway or site.", completion: nodeCompletion)
    var from: String?

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            try await $0.call(.siteRoutes, .with { $0.from = from ?? "" })
        } table: {
            $1.siteRoutes($0)
        }
        return .success
    }
}

/// `godwit site links`.
struct SiteLinks: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "links",
        abstract: "Show round-trip time and packet loss of the links between gateways.",
        discussion: """
            LOSS is measured at FROM, for packets sent by TO. `one way` means that FROM receives from TO, but not the \
            reverse. Gateways that have never been in contact are omitted. JSON: SiteLinksReply.
            """
    )

    @Argument(help: "Only from this gateway or site.", completion: nodeCompletion)
    var from: String?

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.printRepeatedly(every: watching.period, in: context) {
            try await $0.call(.siteLinks, .with { $0.from = from ?? "" })
        } table: {
            $1.siteLinks($0)
        }
        return .success
    }
}
