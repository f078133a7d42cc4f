import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit network`.
struct NetworkGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "network",
        abstract: "Manage the overlay network that connects containers across nodes and sites.",
        subcommands: [NetworkShow.self, NetworkEnable.self, NetworkSet.self, NetworkDisable.self]
    )
}

/// `godwit network show`.
struct NetworkShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show the addresses of sites and nodes.",
        discussion: "A node is ready when its containers can join the network. See operating/network.md in the manual. "
            + "JSON: NetworkReply."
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
        abstract: "Enable the overlay network.",
        discussion: """
            Every node creates its interfaces and routes, and enables IP forwarding. Jobs join with `network: \
            {address: automatic}`. JSON: NetworkReply.
            """
    )

    @Option(
        help: ArgumentHelp(
            "The IPv4 range from which sites get their subnets. Default: 10.208.0.0/12.",
            valueName: "network"
        )
    )
    var range: String?
    @Option(help: ArgumentHelp("The IPv6 /96 prefix. Default: fd67:6f64:7769::/96.", valueName: "network"))
    var range6: String?
    @Option(help: ArgumentHelp("The smallest underlay MTU minus 80. Default: 1420.", valueName: "bytes"))
    var mtu: UInt32?
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.setNetwork(in: context) {
            $0.enabled = true
            $0.range = range ?? ""
            $0.range6 = range6 ?? ""
            if let mtu { $0.mtu = mtu }
        }
    }
}

/// `godwit network set`.
struct NetworkSet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "set",
        abstract: "Set a site's subnet, or connect its LANs to the overlay network.",
        discussion: """
            --lan and --gateway-address may be repeated, accept IPv4 and IPv6, and replace the previous values; 'none' \
            clears them. Machines on a LAN need a route through a gateway address, and a rule from `godwit site \
            firewall add`. JSON: NetworkReply.
            """
    )

    @Argument(help: "The site.")
    var site: String
    @Option(
        help: ArgumentHelp(
            "The subnet for the site's containers and nodes; it must not be used elsewhere.",
            valueName: "network"
        )
    )
    var subnet: String?
    @Option(help: ArgumentHelp("A local network of the site.", valueName: "network"))
    var lan: [String] = []
    @Option(
        help: ArgumentHelp("A free LAN address, which fails over between the site's gateways.", valueName: "address")
    )
    var gatewayAddress: [String] = []
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        guard subnet != nil || !(lan + gatewayAddress).isEmpty else {
            throw ValidationError("specify --subnet, --lan or --gateway-address")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await options.setNetwork(in: context) {
            $0.site = site
            $0.subnet = subnet ?? ""
            $0.setsLans = !lan.isEmpty
            $0.lans = lan == ["none"] ? [] : lan
            $0.setsGatewayAddresses = !gatewayAddress.isEmpty
            $0.gatewayAddresses = gatewayAddress == ["none"] ? [] : gatewayAddress
        }
    }
}

/// `godwit network disable`.
struct NetworkDisable: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "disable",
        abstract: "Disable the overlay network and release its addresses.",
        discussion:
            "Every node removes its interfaces and routes. Refused while a job has an address. JSON: NetworkReply."
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let status = try await options.setNetwork(in: context) { $0.enabled = false }
        context.diagnostics.write(
            "godwit: warning: nodes on which Godwit switched IP forwarding on switch it off again; restart Docker or "
                + "other programs there that need it\n"
        )
        return status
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
