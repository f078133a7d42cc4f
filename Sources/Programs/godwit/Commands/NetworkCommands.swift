import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit network`.
struct NetworkGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "network",
        abstract: "Let containers reach each other, on all nodes and sites.",
        subcommands: [NetworkShow.self, NetworkEnable.self, NetworkSet.self, NetworkDisable.self]
    )
}

/// `godwit network show`.
struct NetworkShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show the addresses of sites and nodes.",
        discussion: "A node is ready when containers can join there. JSON: NetworkReply."
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) { try await $0.call(.networkShow) }
        try options.print(reply, in: context) { $0.network(reply) }
        return .success
    }
}

/// `godwit network enable`.
struct NetworkEnable: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "enable",
        abstract: "Switch the network on.",
        discussion: """
            Every node makes its interfaces and routes, and switches IP forwarding on. Jobs join with \
            `network: {address: automatic}`. JSON: NetworkReply.
            """
    )

    @Option(help: ArgumentHelp("Where sites get their subnets; else 10.208.0.0/12.", valueName: "network"))
    var range: String?
    @Option(help: ArgumentHelp("The /96 for IPv6; else fd67:6f64:7769::/96.", valueName: "network"))
    var range6: String?
    @Option(help: ArgumentHelp("80 less than the narrowest line carries; else 1420.", valueName: "bytes"))
    var mtu: UInt32?
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.setNetwork(in: context) {
            ($0.enabled, $0.range, $0.range6) = (true, range ?? "", range6 ?? "")
            if let mtu { $0.mtu = mtu }
        }
    }
}

/// `godwit network set`.
struct NetworkSet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "set",
        abstract: "Give a site its own subnet, or take its other machines in.",
        discussion: """
            --lan and --gateway-address may be repeated, take IPv4 and IPv6, and replace what was set; 'none' takes it \
            back. The machines of a LAN need a route through a gateway address, and a `godwit site firewall`. JSON: NetworkReply.
            """
    )

    @Argument(help: "The site.")
    var site: String
    @Option(help: ArgumentHelp("For its containers and nodes; nothing else may use it.", valueName: "network"))
    var subnet: String?
    @Option(help: ArgumentHelp("A network that the site has.", valueName: "network"))
    var lan: [String] = []
    @Option(help: ArgumentHelp("A free address of a LAN, which one live gateway holds.", valueName: "address"))
    var gatewayAddress: [String] = []
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        guard subnet != nil || !(lan + gatewayAddress).isEmpty else {
            throw ValidationError("say --subnet, --lan or --gateway-address")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.setNetwork(in: context) {
            ($0.site, $0.subnet) = (site, subnet ?? "")
            ($0.setsLans, $0.lans) = (!lan.isEmpty, lan == ["none"] ? [] : lan)
            $0.setsGatewayAddresses = !gatewayAddress.isEmpty
            $0.gatewayAddresses = gatewayAddress == ["none"] ? [] : gatewayAddress
        }
    }
}

/// `godwit network disable`.
struct NetworkDisable: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "disable",
        abstract: "Switch the network off, and forget its addresses.",
        discussion: "Every node removes what it has made. Refused while a job has an address. JSON: NetworkReply."
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.setNetwork(in: context) { $0.enabled = false }
    }
}

extension ClusterOptions {
    fileprivate func setNetwork(
        in context: CommandContext,
        _ fill: (inout WireNetworkSetRequest) -> Void
    ) async throws -> ExitStatus {
        let request = WireNetworkSetRequest.with(fill)
        let reply = try await withConnection(in: context) { try await $0.call(.networkSet, request) }
        try print(reply, in: context) { $0.network(reply) }
        return .success
    }
}
