import Reports
import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit site firewall`.
struct SiteRuleGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "firewall",
        abstract: "Say who may talk to whom in the cluster's network.",
        discussion: """
            Without a rule, containers reach each other and the internet; a site's other machines and guests neither \
            reach them nor are reached. The newest rule that fits decides.
            """,
        subcommands: [SiteRuleAdd.self, SiteRuleList.self, SiteRuleRemove.self]
    )
}

/// `godwit site firewall add`.
struct SiteRuleAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Let somebody begin to talk to another; answers need no rule.",
        discussion: """
            Either end is containers, vpn, site:NAME, vpn:NAME, job:[USER/]NAME, a network or an address. `--to names` \
            lets a site's resolver ask for the names below godwit. JSON: SiteRule.
            """
    )

    @Option(help: ArgumentHelp("Who begins.", valueName: "who"))
    var from: String
    @Option(help: ArgumentHelp("Who answers.", valueName: "who"))
    var to: String
    @Option(help: "443 (TCP), 5000-5009/udp or ping; may be repeated (default: all).")
    var port: [String] = []
    @Flag(help: "Forbid it instead.")
    var deny = false
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireSiteRule.with {
            ($0.from, $0.to, $0.ports, $0.denies) = (RuleEnd.stored(from), RuleEnd.stored(to), port, deny)
        }
        let rule = try await options.withConnection(in: context) { try await $0.call(.siteRuleAdd, request) }
        try options.print(rule, in: context) { $0.ruleTable([rule]) }
        return .success
    }
}

/// `godwit site firewall list`.
struct SiteRuleList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the rules; the first that fits decides.",
        discussion: "JSON: SiteRuleListReply."
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) { try await $0.call(.siteRuleList) }
        try options.print(reply, in: context) {
            (reply.rules.isEmpty ? [] : $0.ruleTable(reply.rules)) + [
                "without a rule, only containers talk: to each other and to the internet"
            ]
        }
        return .success
    }
}

/// `godwit site firewall remove`.
struct SiteRuleRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a rule; connections that needed it stand still.",
        discussion: "JSON: SiteRuleListReply, with the rules that are left."
    )

    @Argument(help: "Its number in `godwit site firewall list`.")
    var number: UInt32
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) {
            try await $0.call(.siteRuleRemove, .with { $0.number = number })
        }
        try options.print(reply, in: context) { _ in ["rule \(number) is removed"] }
        return .success
    }
}

/// Translates the source or destination of a rule: `vpn` and `vpn:NAME` are stored as `guests` and `guest:NAME`.
private enum RuleEnd {
    static func stored(_ text: String) -> String {
        text == "vpn" ? "guests" : text.hasPrefix("vpn:") ? "guest:\(text.dropFirst("vpn:".count))" : text
    }

    static func shown(_ text: String) -> String {
        text == "guests" ? "vpn" : text.hasPrefix("guest:") ? "vpn:\(text.dropFirst("guest:".count))" : text
    }
}

extension Presentation {
    fileprivate func ruleTable(_ rules: [WireSiteRule]) -> [String] {
        var table = Table(columns: ["RULE", "ACTION", "FROM", "TO", "PORTS"].map { .init(title: $0) })
        table.rows = rules.map { rule in
            [
                .init("\(rule.number)", .strong), rule.denies ? .init("deny", .bad) : .init("allow", .good),
                .init(RuleEnd.shown(rule.from)), .init(RuleEnd.shown(rule.to)),
                .init(rule.ports.isEmpty ? "all" : rule.ports.joined(separator: ", ")),
            ]
        }
        return table.lines(self)
    }
}
