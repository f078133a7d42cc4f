import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import SwiftProtobuf
import Transport

/// `godwit site set`.
struct SiteSet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "set",
        abstract: "Change the settings of a site, or the bandwidth limit of a link.",
        discussion: """
            The partition timeout is how long a site's jobs keep running when it is cut off. A longer timeout also \
            delays failover: the jobs of a lost node there wait as long before they restart elsewhere. It takes effect \
            once the site's nodes have received it, so it cannot help a site that is already cut off. Placement \
            prefers the site that has a job's datasets, and then compares availability, preference and price. JSON: \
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
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("How much placement prefers the site, from -100 to 100; 0 resets it.", valueName: "points")
    )
    var preference: Int32?
    @Option(help: ArgumentHelp("The price of a vCPU for an hour at the site; 0 resets it.", valueName: "amount"))
    var price: Double?
    @Option(
        help: ArgumentHelp(
            "The site's own servers, which may get the output of jobs with restricted data, or 'none'.",
            valueName: "address/length,..."
        )
    )
    var storageNetworks: String?
    @OptionGroup(title: "Global options") var options: ClusterOptions

    private var setsPolicy: Bool { preference != nil || price != nil || storageNetworks != nil }

    func validate() throws {
        guard (link == nil) == (limit == nil), link != "", link != nil || partitionTimeout != nil || setsPolicy else {
            throw ValidationError(
                "specify --preference, --price, --storage-networks, --partition-timeout, or --link together with --limit"
            )
        }
        if let limit, limit != "none", UInt32(limit) ?? 0 == 0 {
            throw ValidationError("--limit is a whole number of Mbit/s such as 100, or 'none'")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireSiteSetRequest.with {
            $0.site = site
            $0.link = link ?? ""
            $0.limitMegabits = limit.flatMap(UInt32.init) ?? 0
            if let preference { $0.preference = preference }
            if let price { $0.price = price }
            if let storageNetworks { $0.storageNetworks = storageNetworks == "none" ? "" : storageNetworks }
            guard let partitionTimeout else { return }
            $0.partitionTimeoutSeconds = UInt32(clamping: Int(partitionTimeout.inSeconds.rounded(.up)))
        }
        let reply = try await options.withConnection(in: context) { try await $0.call(.siteSet, request) }
        guard reply.policySet || !setsPolicy else {
            throw RPCFailure(
                .unimplemented,
                "the leader has ignored preference, price and storage networks; upgrade it"
            )
        }
        try options.print(reply, in: context) { style in
            let limit = request.limitMegabits == 0 ? "no limit" : "a limit of \(request.limitMegabits) Mbit/s"
            var lines = link.map { ["the link between \(site) and \($0) has \(limit)"] } ?? []
            if setsPolicy { lines.append("site \(site) is changed; see `godwit site show \(site)`") }
            guard partitionTimeout != nil else { return lines }
            lines += [
                "the jobs of \(site) keep running for \(style.durationText(reply.partitionTimeoutSeconds)) when it is "
                    + "cut off",
                "the jobs of a lost node there wait \(style.durationText(reply.lossDelaySeconds)) before they restart "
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
