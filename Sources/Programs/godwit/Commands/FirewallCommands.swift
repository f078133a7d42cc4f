import Reports
import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit site firewall`.
struct FirewallGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "firewall",
        abstract: "Manage the firewall rules (network policy) of the overlay network.",
        discussion: """
            By default containers can reach each other and the internet, and traffic between containers and LAN \
            machines or VPN clients is blocked. The newest matching rule applies. See operating/network.md in the \
            manual.
            """,
        subcommands: [FirewallAdd.self, FirewallList.self, FirewallRemove.self]
    )
}

/// `godwit site firewall add`.
struct FirewallAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Add a rule that allows or denies new connections; replies always pass.",
        discussion: """
            The source and destination are each containers, vpn, site:NAME, vpn:NAME, account:NAME, job:[USER/]NAME, \
            a network or an address. `--to names` lets a site's resolver query the DNS zone godwit. JSON: SiteRule.
            """
    )

    @Option(help: ArgumentHelp("The source of connections.", valueName: "who"))
    var from: String
    @Option(help: ArgumentHelp("The destination of connections.", valueName: "who"))
    var to: String
    @Option(help: "443 (TCP), 5000-5009/udp or ping; may be repeated (default: all).")
    var port: [String] = []
    @Flag(help: "Deny the connections instead of allowing them.")
    var deny = false
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = WireSiteRule.with {
            $0.from = RuleEndpoint.storedForm(from)
            $0.to = RuleEndpoint.storedForm(to)
            $0.ports = port
            $0.denies = deny
        }
        let rule = try await options.withConnection(in: context) { try await $0.call(.siteRuleAdd, request) }
        try options.print(rule, in: context) { $0.ruleTable([rule]) }
        if deny, port.isEmpty {
            context.diagnostics.write(
                "godwit: warning: open TCP connections continue while the opposite direction is allowed; to end them, "
                    + "deny that too, or name their --port\n"
            )
        }
        return .success
    }
}

/// `godwit site firewall list`.
struct FirewallList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the rules; the first match applies.",
        discussion: "JSON: SiteRuleListReply."
    )

    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) { try await $0.call(.siteRuleList) }
        try options.print(reply, in: context) {
            (reply.rules.isEmpty ? [] : $0.ruleTable(reply.rules)) + [
                "by default, only containers can connect: to each other and to the internet"
            ]
        } names: {
            reply.rules.map { String($0.number) }
        }
        return .success
    }
}

/// `godwit site firewall remove`.
struct FirewallRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a rule; connections that relied on it stop passing traffic.",
        discussion: "JSON: SiteRuleListReply, with the remaining rules."
    )

    @Argument(help: "The rule's number in `godwit site firewall list`.")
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
private enum RuleEndpoint {
    static func storedForm(_ text: String) -> String {
        text == "vpn" ? "guests" : text.hasPrefix("vpn:") ? "guest:\(text.dropFirst("vpn:".count))" : text
    }

    static func displayForm(_ text: String) -> String {
        text == "guests" ? "vpn" : text.hasPrefix("guest:") ? "vpn:\(text.dropFirst("guest:".count))" : text
    }
}

extension Presentation {
    fileprivate func ruleTable(_ rules: [WireSiteRule]) -> [String] {
        var table = Table(columns: ["RULE", "ACTION", "FROM", "TO", "PORTS"].map { .init(title: $0) })
        table.rows = rules.map { rule in
            [
                .init("\(rule.number)", .strong), rule.denies ? .init("deny", .bad) : .init("allow", .good),
                .init(RuleEndpoint.displayForm(rule.from)), .init(RuleEndpoint.displayForm(rule.to)),
                .init(rule.ports.isEmpty ? "all" : rule.ports.joined(separator: ", ")),
            ]
        }
        return table.lines(self)
    }
}
