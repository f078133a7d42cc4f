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
        abstract: "Set a site's partition timeout, or the bandwidth limit of a link.",
        discussion: """
            The partition timeout is how long a site's jobs keep running when it is cut off. A longer timeout also \
            delays failover: the jobs of a lost node there wait as long before they restart elsewhere. It takes effect \
            once the site's nodes have received it, so it cannot help a site that is already cut off. JSON: \
            SiteSetReply.
            """
    )

    @Argument(help: "The site.")
    var site: String
    @Option(
        help: ArgumentHelp(
            "The partition timeout: up to 24h, or 'default' for cluster.partitionTimeout.",
            valueName: "duration"
        ),
        transform: { $0 == "default" ? .zero : try parseDuration($0) }
    )
    var partitionTimeout: Duration?
    @Option(help: ArgumentHelp("The site at the other end of the link.", valueName: "site"))
    var link: String?
    @Option(help: ArgumentHelp("The link's bandwidth limit in each direction, or 'none'.", valueName: "Mbit/s"))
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
                "the jobs of \(site) keep running for \(style.length(reply.partitionTimeoutSeconds)) when it is "
                    + "cut off",
                "the jobs of a lost node there wait \(style.length(reply.lossDelaySeconds)) before they restart "
                    + "elsewhere",
            ]
            guard !reply.inForce else { return lines }
            let nodes =
                reply.waitsFor.isEmpty ? "" : "; it waits for " + oneLine(reply.waitsFor.joined(separator: ", "))
            return lines + ["not in effect until the nodes have received it or are lost\(nodes)"]
        }
        return .success
    }
}
