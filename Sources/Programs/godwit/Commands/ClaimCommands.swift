import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit access hosts`.
struct AccessHostsGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hosts",
        abstract: "Control which host names the services of users may claim.",
        discussion: "Administrators may claim any. Other users may claim only those that are listed.",
        subcommands: [AccessHostAdd.self, AccessHostRemove.self]
    )
}

/// `godwit access ports`.
struct AccessPortsGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ports",
        abstract: "Control which TCP ports of the ingress nodes the services of users may claim.",
        discussion: "Administrators may claim any. Other users may claim only those that are listed.",
        subcommands: [AccessPortAdd.self, AccessPortRemove.self]
    )
}

/// The options shared by the commands that let services claim host names or ports.
struct ClaimOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Only for this user. Default: every user.", valueName: "name"))
    var user: String?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if user == "" { throw ValidationError("--user is empty; leave it out to mean every user") }
    }

    func send(hosts: String, remove: Bool, in context: CommandContext) async throws -> ExitStatus {
        guard !hosts.isEmpty else { throw CommandFailure(.usage, "the host name is empty") }
        return try await send(.with { $0.hosts = hosts.lowercased() }, remove: remove, in: context)
    }

    func send(ports: String, remove: Bool, in context: CommandContext) async throws -> ExitStatus {
        guard let range = parseRange(ports) else {
            throw CommandFailure(.usage, "write a port, or a range such as 9000-9100")
        }
        let claim = WireRouteClaim.with {
            $0.firstPort = range.lowerBound
            $0.lastPort = range.upperBound
        }
        return try await send(claim, remove: remove, in: context)
    }

    private func send(_ claim: WireRouteClaim, remove: Bool, in context: CommandContext) async throws -> ExitStatus {
        var request = WireAccessClaimRequest.with {
            $0.claim = claim
            $0.remove = remove
        }
        request.claim.user = user ?? ""
        return try await options.printAccess(.accessClaim, request, in: context)
    }
}

/// `godwit access hosts add`.
struct AccessHostAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Allow services to claim host names.",
        discussion: "Requires the admin role. JSON: AccessReply."
    )

    @Argument(help: "A host name, or *.DOMAIN for all names below a domain.")
    var hosts: String

    @OptionGroup var claim: ClaimOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await claim.send(hosts: hosts, remove: false, in: context)
    }
}

/// `godwit access hosts remove`.
struct AccessHostRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Withdraw host names; services that have them keep them until their next apply.",
        discussion: "Requires the admin role. JSON: AccessReply."
    )

    @Argument(help: "A host name, or *.DOMAIN for all names below a domain.")
    var hosts: String

    @OptionGroup var claim: ClaimOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await claim.send(hosts: hosts, remove: true, in: context)
    }
}

/// `godwit access ports add`.
struct AccessPortAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Allow services to claim ports.",
        discussion: "Requires the admin role. JSON: AccessReply."
    )

    @Argument(help: "A port, or a range such as 9000-9100.")
    var ports: String

    @OptionGroup var claim: ClaimOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await claim.send(ports: ports, remove: false, in: context)
    }
}

/// `godwit access ports remove`.
struct AccessPortRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Withdraw ports; services that have them keep them until their next apply.",
        discussion: "Requires the admin role. JSON: AccessReply."
    )

    @Argument(help: "A port, or a range such as 9000-9100.")
    var ports: String

    @OptionGroup var claim: ClaimOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await claim.send(ports: ports, remove: true, in: context)
    }
}
