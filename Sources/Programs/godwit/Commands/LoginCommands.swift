import ArgumentParser
import ClusterModel
import ControlAPI
import ControlMessages
import JobClient
import Joining
import LinuxSystem
import LoginClient
import Methods
import Reports
import SwiftProtobuf
import TLS
import Transport

/// `godwit login`.
struct LoginCommand: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "login",
        abstract: "Log in at your site's identity provider.",
        discussion: """
            The first time, run the line that 'godwit access login show' gives your administrator; afterwards 'godwit \
            login' is enough. With a display it opens a browser; without one it prints a code to confirm on another \
            device. The login is stored as the current context.

              godwit login --cluster lab --agent node1:7420 --ca-fingerprint 3f9a...
            """
    )

    @Option(help: ArgumentHelp("The cluster's name, for the first login.", valueName: "name"))
    var cluster: String?

    @Option(
        name: .customLong("agent"),
        help: ArgumentHelp("An agent of the cluster; may be repeated.", valueName: "host:port")
    )
    var agents: [String] = []

    @Option(
        help: ArgumentHelp("The SHA-256 fingerprint of the cluster's CA, for the first login.", valueName: "digits")
    )
    var caFingerprint: String?

    @Option(help: ArgumentHelp("The provider, if the cluster has several.", valueName: "name"))
    var provider: String?

    @Flag(help: "Confirm a code on another device.")
    var device = false

    @Flag(help: "Use a browser on this machine.")
    var browser = false

    @Flag(help: "Print the address instead of opening a browser.")
    var noOpen = false

    @Option(
        name: .customLong("context"),
        help: ArgumentHelp(
            "The context to store it in. Default: the current one, or the cluster's name.",
            valueName: "name"
        )
    )
    var contextName: String?

    private static var software: String { "godwit \(Godwit.version)" }

    func validate() throws {
        if device, browser { throw ValidationError("Give --device or --browser, not both") }
        if (cluster == nil) != (caFingerprint == nil) || cluster != nil && agents.isEmpty {
            throw ValidationError("A first login needs --cluster, --agent and --ca-fingerprint")
        }
        if let cluster, !isDNSLabel(cluster) { throw ValidationError("A cluster's name has 1 to 63 of a-z, 0-9 and -") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let contexts = try context.contexts()
        let name = contextName ?? cluster ?? contexts.current
        do {
            try Contexts.check(name: name)
            let endpoint = try await endpoint(contexts, name)
            try requireReplaceable(name, in: contexts, by: endpoint.cluster)
            let loginOptions = try await endpoint.loginOptions(software: Self.software)
            let reply = try await logIn(at: try choose(among: loginOptions.providers), for: endpoint, in: context)
            let token = reply.token
            let user = PeerIdentity.user(
                cluster: endpoint.cluster,
                user: UserID(rawValue: token.user),
                right: AccessRole(role: token.role) ?? .read
            )
            // Store the CAs that a verified agent has sent, so that the next login works after a CA rotation.
            let authorities =
                (try? readAuthorities(pem: Array(loginOptions.caPem.utf8), source: "")) ?? endpoint.caCertificates
            let identity = try AccessToken(reply.secret).key
                .bundle(as: user, trusting: authorities, until: Timestamp(seconds: token.expiresUnixSeconds + 1))
            try contexts.save(name, identity: identity, agents: endpoint.agents.map(\.description))
            try context.output.send(
                "you are user \(token.user) of cluster \(endpoint.cluster), with the role \(token.role), until "
                    + "\(context.calendar.date(token.expiresUnixSeconds).text)\n"
            )
        } catch let failure as CommandFailure { throw failure } catch { throw CommandFailure(local: error) }
        try context.printCurrentContext(name)
        return .success
    }

    private func endpoint(_ contexts: Contexts, _ name: String) async throws -> ClusterEndpoint {
        let addresses = try agents.flatMap { $0.split(separator: ",") }.map { try AgentAddress($0, place: "--agent") }
        if let cluster, let caFingerprint {
            let unverifiedEndpoint = ClusterEndpoint(
                cluster: ClusterID(rawValue: cluster),
                caCertificates: [],
                agents: addresses
            )
            let loginOptions = try await unverifiedEndpoint.loginOptions(software: Self.software)
            let expectedFingerprint = caFingerprint.lowercased().filter { $0 != ":" }
            let matchingCAs = try readCertificates(pem: Array(loginOptions.caPem.utf8)).filter {
                $0.fingerprintDigits == expectedFingerprint
            }
            guard !matchingCAs.isEmpty else {
                throw RPCFailure(
                    .forbidden,
                    "the agent's CA has a different fingerprint; check the line that you were given"
                )
            }
            return ClusterEndpoint(cluster: unverifiedEndpoint.cluster, caCertificates: matchingCAs, agents: addresses)
        }
        let source = contexts.contains(name) ? name : contexts.current
        guard contexts.contains(source) else {
            throw RPCFailure(
                .invalid,
                "a first login needs --cluster, --agent and --ca-fingerprint; an administrator gets them from `godwit "
                    + "access login show`"
            )
        }
        let credentials = try Credentials.load(
            identityPath: contexts.identityFile(of: source),
            agents: agents.isEmpty ? contexts.agents(of: source) : agents,
            environment: { _ in nil }
        )
        return try ClusterEndpoint(caCertificates: credentials.identity.authorities, agents: credentials.agents)
    }

    /// Refuses to overwrite a context that holds a certificate, because its key cannot be obtained again.
    private func requireReplaceable(_ name: String, in contexts: Contexts, by cluster: ClusterID) throws {
        guard contexts.contains(name) else { return }
        let storedBundle = try IdentityBundle.load(contexts.identityFile(of: name))
        guard !storedBundle.certificate.isSelfIssued || storedBundle.identity.cluster != cluster else { return }
        throw RPCFailure(
            .conflict,
            "the context \(name) holds the certificate of \(storedBundle.identity); name another with --context"
        )
    }

    private func choose(among providers: [WireLoginClient]) throws -> WireLoginClient {
        let matchingProviders = providers.filter { $0.name == provider ?? $0.name }
        guard matchingProviders.count == 1 else {
            throw RPCFailure(
                .invalid,
                "name one of these with --provider: \(providers.map(\.name).joined(separator: ", "))"
            )
        }
        return matchingProviders[0]
    }

    private func logIn(
        at provider: WireLoginClient,
        for endpoint: ClusterEndpoint,
        in context: CommandContext
    ) async throws -> WireTokenReply {
        let hasDisplay = ["DISPLAY", "WAYLAND_DISPLAY"].contains { context.environment($0) ?? "" != "" }
        if device || !browser && !hasDisplay {
            do {
                let login = try await PendingLogin(
                    provider: provider,
                    redirect: nil,
                    at: endpoint,
                    software: Self.software
                )
                context.diagnostics.write(
                    "Open this address on any device, and confirm the code \(oneLine(login.userCode ?? "")):\n\(oneLine(login.address))\n"
                )
                return try await login.finish(at: endpoint, isSession: false, software: Self.software)
            } catch let failure as RPCFailure where failure.code == .unimplemented && !device {
                // The provider lacks the device flow, so fall back to the authorization code flow.
            }
        }
        let listener = try await RedirectListener(port: Int(provider.redirectPort))
        let login = try await PendingLogin(
            provider: provider,
            redirect: listener.address(usingLocalhost: provider.redirectsToLocalhost),
            at: endpoint,
            software: Self.software
        )
        context.diagnostics.write("Open this address in a browser on this machine:\n\(login.address)\n")
        if !noOpen { ProcessRunner.openBrowser(login.address) }
        let query = try await listener.query(state: login.state)
        return try await login.finish(query: query, at: endpoint, isSession: false, software: Self.software)
    }
}

/// `godwit logout`.
struct LogoutCommand: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "logout",
        abstract: "End your login before it expires.",
        discussion: "Your tokens stay valid, and the context stays for the next 'godwit login'."
    )

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let request = ConnectionRequest(agents: options.agents, identity: options.identity)
        let certificate = try ControlConnection.credentials(for: request).identity.certificate
        guard certificate.isSelfIssued else {
            throw CommandFailure(.failure, "this identity is a certificate, not a login; 'godwit ca revoke' ends one")
        }
        let id = InvitationID(keyHash: certificate.keyHash).rawValue
        do {
            _ = try await options.withConnection(in: context) { try await $0.call(.tokenRevoke, .with { $0.id = id }) }
        } catch let failure as CommandFailure where failure.status == .forbidden {
            // The login had already ended, or the agent closed the connection when it revoked the login.
        }
        try context.output.send("you are logged out\n")
        return .success
    }
}
