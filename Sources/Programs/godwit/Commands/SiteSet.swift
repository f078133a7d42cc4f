import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit site set`.
struct SiteSet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "set",
        abstract: "Set how long a site's jobs go on when it is cut off, or the limit of a link.",
        discussion: """
            The time has a price: when a node of the site is lost, its jobs wait as long before they start elsewhere. \
            It comes into force when the nodes know it, so it cannot help a site that is cut off already. \
            JSON: SiteSetReply.
            """
    )

    @Argument(help: "The site.")
    var site: String
    @Option(
        help: ArgumentHelp(
            "How long its jobs go on: up to 24h, or 'default' for cluster.partitionTimeout.",
            valueName: "duration"
        ),
        transform: { $0 == "default" ? .zero : try parseDuration($0) }
    )
    var partitionTimeout: Duration?
    @Option(help: ArgumentHelp("The site at the other end of the link.", valueName: "site"))
    var link: String?
    @Option(help: ArgumentHelp("What the link may carry each way, or 'none'.", valueName: "Mbit/s"))
    var limit: String?
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        guard (link == nil) == (limit == nil), link != "", link != nil || partitionTimeout != nil else {
            throw ValidationError("say --partition-timeout, or --link together with --limit")
        }
        if let limit, limit != "none", UInt32(limit) ?? 0 == 0 {
            throw ValidationError("--limit is a whole number of Mbit/s such as 100, or 'none'")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireSiteSetRequest.with {
            ($0.site, $0.link, $0.limitMegabits) = (site, link ?? "", limit.flatMap(UInt32.init) ?? 0)
            guard let partitionTimeout else { return }
            $0.partitionTimeoutSeconds = UInt32(clamping: Int(partitionTimeout.inSeconds.rounded(.up)))
        }
        let reply = try await options.withConnection(in: context) { try await $0.call(.siteSet, request) }
        try options.print(reply, in: context) { style in
            let limit = request.limitMegabits == 0 ? "no limit" : "a limit of \(request.limitMegabits) Mbit/s"
            var lines = link.map { ["the link between \(site) and \($0) has \(limit)"] } ?? []
            guard partitionTimeout != nil else { return lines }
            lines += [
                "the jobs of \(site) go on for \(style.length(reply.partitionTimeoutSeconds)) when it is cut off",
                "the price: those of a lost node there wait \(style.length(reply.lossDelaySeconds)) before they start elsewhere",
            ]
            guard !reply.inForce else { return lines }
            let nodes =
                reply.waitsFor.isEmpty ? "" : "; it waits for " + oneLine(reply.waitsFor.joined(separator: ", "))
            return lines + ["not in force until the nodes know it or are lost\(nodes)"]
        }
        return .success
    }
}
