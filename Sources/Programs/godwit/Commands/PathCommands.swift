import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit site routes`.
struct SiteRoutes: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "routes",
        abstract: "Show the path that packets take from each gateway to each other site, and why.",
        discussion: """
            A * marks the gateway through which its site sends now. JSON: SiteRoutesReply.
            """
    )

    @Argument(help: "Only those of this gateway or site.", completion: nodeCompletion)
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
        abstract: "Show round trip and loss of the links that carry packets between gateways.",
        discussion: """
            LOSS is of what FROM should get from TO. `one way`: FROM hears TO, but is not heard. Gateways that have \
            never heard each other are left out. JSON: SiteLinksReply.
            """
    )

    @Argument(help: "Only those of this gateway or site.", completion: nodeCompletion)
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
