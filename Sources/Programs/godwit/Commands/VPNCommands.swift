import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import SwiftProtobuf
import TLS

/// `godwit site vpn`.
struct VPNGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "vpn",
        abstract: "Manage WireGuard VPN clients: laptops and other machines without an agent.",
        subcommands: [VPNAdd.self, VPNList.self, VPNRemove.self]
    )
}

/// `godwit site vpn add`.
struct VPNAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Add a VPN client and print its WireGuard configuration.",
        discussion: """
            The private key is generated locally and never sent, so it cannot be shown again. The client can reach \
            only what `godwit site firewall add --from vpn:NAME` allows. See operating/network.md in the manual. JSON: \
            GuestAddReply.
            """
    )

    @Argument(help: "The client's name, such as ada-laptop.")
    var name: String
    @Option(
        name: [.long, .customLong("for")],
        help: ArgumentHelp("When access expires: 12h, 2027-03-31, 2027-03-31T18:00 or never.", valueName: "when")
    )
    var until = "90d"
    @Option(help: ArgumentHelp("The gateway to connect to. Default: one with a public address.", valueName: "node"))
    var gateway: String?
    @Option(help: ArgumentHelp("The address at which the client reaches --gateway.", valueName: "host:port"))
    var endpoint: String?
    @Flag(help: "Use the gateway as DNS server for all names, so that JOB.godwit resolves.")
    var dns = false
    @Flag(help: "Also show a QR code, on standard error; needs qrencode.")
    var qr = false
    @Option(help: ArgumentHelp("Write the configuration to a new file that only you can read.", valueName: "file"))
    var out: String?
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        guard until == "never" || (try? TimeArgument(until)) != nil else {
            throw ValidationError(
                "--until is a length (12h, 30d), a day (2027-03-31), a time (2027-03-31T18:00) or 'never'"
            )
        }
        guard let endpoint else { return }
        let parts = endpoint.split(separator: ":")
        guard gateway != nil, Self.hasOnlyAddressCharacters(endpoint), parts.count > 1,
            UInt16(parts[parts.count - 1]) ?? 0 > 0
        else {
            throw ValidationError("--endpoint is HOST:PORT, such as gw.example.org:7421, together with --gateway")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        // Try the local steps that can fail (key, QR code, output file) before registering the client. A failure
        // afterwards would leave a registered client whose private key is lost.
        let secret = try SecureRandom.bytes(EncryptionKeyPair.byteCount)
        var request = WireGuest.with {
            $0.name = name
            $0.gateway = gateway ?? ""
            $0.untilUnixSeconds = expiry(in: context)
        }
        request.publicKey = Data(try EncryptionKeyPair(secret: secret).publicKey)
        if qr { _ = try Self.qrCode(of: "trial") }
        if let out { try SecretStore.reserve(out) }
        var reply: WireGuestAddReply
        do {
            reply = try await options.withConnection(in: context) { [request] in
                try await $0.call(.guestAdd, request)
            }
            reply.endpoint = endpoint ?? reply.endpoint
            // The route to the gateway must not lead through the tunnel.
            let port = reply.endpoint.lastIndex(of: ":") ?? reply.endpoint.endIndex
            if let host = IPAddress(String(reply.endpoint[..<port].filter { !"[]".contains($0) })) {
                reply.networks.removeAll { IPPrefix($0)?.contains(host) == true }
            }
            reply.configuration = try text(reply, secret: secret)
        } catch {
            if let out { try? FileSystem.removeAll(out) }
            throw error
        }
        let text = reply.configuration
        if let out { try SecretStore.replace(out, with: Array(exchange(&reply.configuration, with: "").utf8)) }
        try options.print(reply, in: context) { _ in [out.map { "wrote \($0)" } ?? String(text.dropLast())] }
        if qr { context.diagnostics.write(try Self.qrCode(of: text)) }
        printNextSteps(reply, in: context)
        return .success
    }

    private func expiry(in context: CommandContext) -> Double {
        guard let moment = try? TimeArgument(until) else { return 0 }
        if case .ago(let length) = moment { return context.now() + length.inSeconds }
        return max(1, moment.seconds(in: context))
    }

    private static func hasOnlyAddressCharacters(_ word: String) -> Bool {
        word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "[]:./-".contains($0)) }
    }

    private func text(_ reply: WireGuestAddReply, secret: [UInt8]) throws -> String {
        // Reject anything but addresses, so that an agent cannot inject a line that wg-quick(8) would run as root.
        guard
            (reply.guest.addresses + reply.networks + [reply.endpoint, reply.nameServer]).allSatisfy(
                Self.hasOnlyAddressCharacters
            )
        else {
            throw CommandFailure(
                .failure,
                "the agent's reply contains invalid addresses; remove the VPN client, and ask a voter"
            )
        }
        return """
            [Interface]
            PrivateKey = \(Data(secret).base64EncodedString())
            Address = \(reply.guest.addresses.joined(separator: ", "))
            MTU = \(reply.mtu)
            \(dns ? "DNS = \(reply.nameServer)\n" : "")
            [Peer]
            PublicKey = \(reply.gatewayKey.base64EncodedString())
            Endpoint = \(reply.endpoint)
            AllowedIPs = \(reply.networks.joined(separator: ", "))
            PersistentKeepalive = 25

            """
    }

    private func printNextSteps(_ reply: WireGuestAddReply, in context: CommandContext) {
        let style = options.outputOptions.presentation(on: context.diagnostics, in: context)
        var lines = [
            "VPN client \(name) connects to gateway \(oneLine(reply.guest.gateway)); expires: "
                + "\(style.expiry(of: reply.guest))",
            "it needs a firewall rule, such as: godwit site firewall add --from vpn:\(name) --to containers",
        ]
        if reply.endpointIsPrivate, endpoint == nil {
            lines.append(
                "\(reply.endpoint) is a private address: to connect from outside, put the public one in the "
                    + "Endpoint line"
            )
        }
        context.diagnostics.write(lines.joined(separator: "\n") + "\n")
    }

    /// Renders text as a QR code.
    ///
    /// The text contains a private key, so it is piped in: any user can read a program's arguments.
    private static func qrCode(of text: String) throws -> TerminalOutput {
        guard let program = ProcessRunner.find("qrencode") else {
            throw CommandFailure(.failure, "--qr needs qrencode; install it: apt-get install qrencode")
        }
        let result = try ProcessRunner.runBlocking(
            ProgramCommand(program, ["--type=UTF8", "--margin=2"]),
            input: Array(text.utf8),
            timeout: .seconds(20)
        )
        guard result.isSuccess else {
            throw CommandFailure(.failure, "qrencode failed (\(oneLine(result.errorText))); use the text instead")
        }
        var drawing = TerminalOutput()
        // White on black, whatever the terminal's colours are.
        for line in result.outputText.split(separator: "\n") {
            drawing.add("\u{1B}[40;97m", String(line), "\u{1B}[0m\n")
        }
        return drawing
    }
}

/// `godwit site vpn list`.
struct VPNList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List VPN clients with their addresses and expiry times.",
        discussion: "JSON: GuestListReply."
    )

    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) { try await $0.call(.guestList) }
        try options.print(reply, in: context) { style in
            var table = Table(
                columns: ["CLIENT", "ADDRESS", "GATEWAY", "EXPIRES", "PROBLEM"].map {
                    .init(title: $0, isOptional: true)
                }
            )
            table.rows = reply.guests.map { guest in
                [
                    .init(guest.name, .strong), .init(guest.addresses.first ?? ""), .init(guest.gateway),
                    .init(style.expiry(of: guest)), .init(guest.problem, .bad),
                ]
            }
            return reply.guests.isEmpty ? ["no VPN clients; `godwit site vpn add NAME` adds one"] : table.lines(style)
        } names: {
            reply.guests.map(\.name)
        }
        return .success
    }
}

/// `godwit site vpn remove`.
struct VPNRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Remove a VPN client and the firewall rules that name it.",
        discussion: "JSON: GuestListReply, with the remaining clients."
    )

    @Argument(help: "The client's name.")
    var name: String
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) {
            try await $0.call(.guestRemove, .with { $0.name = name })
        }
        try options.print(reply, in: context) { _ in ["VPN client \(name) is removed, with its firewall rules"] }
        return .success
    }
}

extension Presentation {
    fileprivate func expiry(of guest: WireGuest) -> String {
        guest.untilUnixSeconds > 0 ? timeText(guest.untilUnixSeconds) : "never"
    }
}
