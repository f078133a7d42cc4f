import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlAPI
import ControlMessages
import Methods
import TLS
import Transport

/// `godwit ca revoke`.
struct AuthorityRevoke: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "revoke",
        abstract: "Revoke an identity or a single certificate on every agent.",
        discussion: """
            Open connections are closed within seconds. Revoking an identity revokes all certificates issued for it so \
            far; issue a new one to restore access. A user's work is paused or held until 'godwit user \
            enable'. A voter is demoted first, unless the others would have no quorum. A serial number, as printed by \
            'ca show', revokes one certificate permanently. Requires the admin role. JSON: CertificateRevokeReply.
            """
    )

    @Argument(
        help: ArgumentHelp("user/NAME, node/NAME, spiffe://..., or a serial number.", valueName: "identity|serial")
    )
    var subject: String

    @Option(help: ArgumentHelp("The reason, for the audit log.", valueName: "text"))
    var reason: String = ""

    @Flag(help: "Revoke a voter even if the cluster would lose its quorum.")
    var force = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        let isNamed = ["user/", "node/", "spiffe://"].contains { subject.hasPrefix($0) && subject.count > $0.count }
        // Godwit's serial numbers have 31 or 32 digits. A short word such as `ada` is a name missing its `user/` or
        // `node/` prefix.
        guard isNamed || subject.count >= 16 && Revocation(serial: subject) != nil else {
            throw ValidationError(
                "'\(subject)' is neither an identity nor a serial number; write user/NAME, node/NAME, spiffe://... or the serial number "
                    + "that 'godwit ca show' prints"
            )
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) { connection in
            var request = WireCertificateRevokeRequest()
            request.reason = reason
            request.force = force
            if let identity = try await identity(connection) {
                request.identity = identity
            } else if case .serial(let serial) = Revocation(serial: subject) {
                request.serial = serial
            }
            return try await connection.call(.certificateRevoke, request)
        }
        try options.print(reply, in: context) { style in
            let subject = printable(style.revocationSubject(reply.revocation))
            return [
                reply.revocation.identity.isEmpty
                    ? "\(subject) is revoked"
                    : "\(subject): certificates issued until \(style.absoluteTime(reply.revocation.timeUnixSeconds)) "
                        + "are revoked"
            ] + Self.jobLines(reply)
        }
        for warning in reply.warnings { context.diagnostics.write("godwit: warning: \(oneLine(warning))\n") }
        return .success
    }

    /// Describes which of a revoked user's jobs were held and how many keep running.
    private static func jobLines(_ reply: WireCertificateRevokeReply) -> [String] {
        let user = printable(String(reply.revocation.identity.split(separator: "/").last ?? ""))
        var lines: [String] = []
        if reply.heldCount > 0 {
            let names = reply.held.prefix(10).map { printable($0) }.joined(separator: ", ")
            let rest = reply.heldCount > 10 ? " and \(reply.heldCount - 10) more" : ""
            lines.append("held: \(names)\(rest); 'godwit user enable \(user)' lets them continue")
        }
        return lines
    }

    /// The identity's full name; nil for a serial number.
    private func identity(_ connection: any AgentConnection) async throws -> String? {
        if subject.hasPrefix("spiffe://") { return subject }
        if subject.hasPrefix("user/") {
            return "spiffe://\(try await connection.call(.status).cluster)/\(subject)"
        }
        guard subject.hasPrefix("node/") else { return nil }
        let name = subject.dropFirst("node/".count)
        let members = try await connection.call(.clusterMembers).members
        guard let member = members.first(where: { $0.node == name }) else {
            if let closest = closestText(to: String(name), among: members.map(\.node)) {
                throw CommandFailure(.notFound, "there is no node '\(name)'; did you mean '\(closest)'?")
            }
            throw CommandFailure(
                .notFound,
                "there is no node '\(name)'; 'godwit cluster members' lists them, and spiffe://CLUSTER/site/SITE/node/NAME names one "
                    + "that has left"
            )
        }
        let cluster = try await connection.call(.status).cluster
        return "spiffe://\(cluster)/site/\(member.site)/node/\(name)"
    }
}

/// `godwit ca revocations`.
struct AuthorityRevocations: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "revocations",
        abstract: "List revoked identities and certificates.",
        discussion: """
            The CLI caches which agents are revoked and which agent reported it, and no longer connects to revoked \
            agents. JSON: RevocationListReply.
            """
    )

    @Option(
        help: ArgumentHelp(
            "On this machine, permanently ignore revocations reported by this node.",
            valueName: "node"
        )
    )
    var distrust: [String] = []

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        for node in distrust where !isDNSLabel(node) { throw ValidationError("'\(node)' is not the name of a node") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        for node in distrust {
            let request = ConnectionRequest(agents: options.agents, identity: options.identity)
            let file = try ControlConnection.credentials(for: request).revocations
            do { try file?.distrust(NodeID(rawValue: node)) } catch { throw CommandFailure(.failure, error.message) }
        }
        let reply = try await options.withConnection(in: context) {
            try await $0.call(.revocationList)
        }
        try options.print(reply, in: context) { $0.revocationTable(reply.revocations) }
        return .success
    }
}
