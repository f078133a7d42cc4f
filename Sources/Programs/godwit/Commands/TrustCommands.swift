import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import TLS

/// `godwit ca trust`.
struct TrustGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "trust",
        abstract: "Manage the CAs that agents trust in addition to the one in their identity files.",
        subcommands: [TrustAdd.self, TrustList.self, TrustRemove.self]
    )
}

/// `godwit ca trust add`.
struct TrustAdd: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "add",
        abstract: "Trust another CA for this cluster, for example a site's own.",
        discussion: """
            All agents apply the change within seconds, without a restart. With --site the CA is trusted only for that \
            site's nodes. Nodes and users of each CA must trust the other before they first connect: issue them with \
            'ca issue --trust'. Requires the admin role. JSON: AuthorityAddReply.
            """
    )

    @Argument(
        help: ArgumentHelp("The CA's certificate, as 'ca init' wrote it.", valueName: "ca.crt"),
        completion: .file(extensions: ["crt", "pem"])
    )
    var file: String

    @Option(
        help: ArgumentHelp("Only for nodes of this site. Default: nodes of every site, and users.", valueName: "name")
    )
    var site: String?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        // Send only CA certificates, since the file may also contain a private key.
        let pem = try mappingTLSErrors { try loadCertificates(file).filter(\.isAuthority).map { try $0.pem }.joined() }
        var request = WireAuthorityAddRequest()
        request.pem = pem
        request.site = site ?? ""
        let finalRequest = request
        let reply = try await options.withConnection(in: context) { try await $0.call(.authorityAdd, finalRequest) }
        try options.print(reply, in: context) { _ in
            let scope = reply.authority.site.isEmpty ? "every site, and users" : "nodes of site \(reply.authority.site)"
            return ["\(printable(reply.authority.subject)) is trusted from now on for \(scope)"]
        }
        return .success
    }
}

/// `godwit ca trust list`.
struct TrustList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the trusted CAs, and the nodes that use each.",
        discussion: "Only nodes connected to the agent that answers are listed. JSON: AuthorityListReply."
    )

    @OptionGroup(title: "Global options") var options: ListOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await options.withConnection(in: context) {
            try await $0.call(.authorityList)
        }
        try options.print(reply, in: context) {
            $0.authorityTable(reply.authorities)
        } names: {
            reply.authorities.map(\.fingerprint)
        }
        return .success
    }
}

/// `godwit ca trust remove`.
struct TrustRemove: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "remove",
        abstract: "Stop trusting a CA and all certificates that it issued.",
        discussion: """
            Open connections are closed within seconds. Removing a CA that nodes still use needs --force; the leader's \
            own CA cannot be removed. Requires the admin role. JSON: AuthorityRemoveReply.
            """
    )

    @Argument(
        help: ArgumentHelp(
            "A prefix of the CA's fingerprint, as printed by 'ca trust list' and 'ca show'.",
            valueName: "fingerprint"
        )
    )
    var fingerprint: String

    @Flag(help: "Remove it even if nodes still use it; they are disconnected.")
    var force = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireAuthorityRemoveRequest()
        request.fingerprint = fingerprint
        request.force = force
        let finalRequest = request
        let reply = try await options.withConnection(in: context) { try await $0.call(.authorityRemove, finalRequest) }
        try options.print(reply, in: context) { _ in
            let nodes = reply.authority.nodes.joined(separator: ", ")
            return [
                "\(printable(reply.authority.subject)) is not trusted any more"
                    + (nodes.isEmpty ? "" : "; disconnected: \(printable(nodes))")
            ]
        }
        return .success
    }
}

/// `godwit ca intermediate`.
struct AuthorityIntermediate: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "intermediate",
        abstract: "Create an intermediate CA, with which an agent issues and renews node certificates.",
        discussion: """
            It can sign only node certificates, and with --site only for one site. Copy the folder to one or two \
            well-protected agents and set identity.issuer there. Nodes then renew their certificates automatically, \
            halfway through their lifetime. 'ca revoke' with its serial number revokes it and all certificates that it \
            issued.
            """
    )

    @Option(help: ArgumentHelp("Only for nodes of this site. Default: nodes of every site.", valueName: "name"))
    var site: String?

    @Option(
        name: .customLong("for"),
        help: ArgumentHelp("The validity period. Default: 1825d.", valueName: "duration"),
        transform: parseDuration
    )
    var lifetime: Duration?

    @Option(
        help: ArgumentHelp("Write ca.crt and ca.key to this new folder.", valueName: "folder"),
        completion: .directory
    )
    var out: String

    @OptionGroup var place: AuthorityFolder
    @OptionGroup(title: "Global options") var options: OutputOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let folder = try place.path(in: context)
        let now = Timestamp(seconds: context.now())
        let delegate = try mappingTLSErrors {
            let delegate = try CertificateAuthority.load(from: folder).issueIntermediate(
                site: site.map { SiteID(rawValue: $0) },
                now: now,
                lifetime: lifetime ?? CertificateAuthority.defaultIntermediateLifetime
            )
            try delegate.save(to: out)
            return delegate
        }
        try CertificateFields(delegate.certificate, file: "\(out)/ca.crt").print(options, in: context)
        return .success
    }
}
