import ACME
import ArgumentParser
import ClusterModel
import ControlAPI
import Glibc
import HTTPServer
import LinuxSystem
import NIOCore
import NIOPosix
import Synchronization
import TLS
import Transport
import WebAPI

/// The web server's command line.
///
/// The request handlers are in `WebAPI`.
@main
struct GodwitWeb: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "godwit-web",
        abstract: "Serve Godwit's web page and HTTP API.",
        discussion: """
            With --url it serves everybody who has a token or a login, and needs no identity of its own. With --local \
            it serves only you; 'godwit web' starts it that way. See operating/web.md in the manual, in \
            /usr/share/doc/godwit.

              godwit-web --url https://godwit.example.org --listen 0.0.0.0:443 --ca ca.crt --certificate web.crt --key web.key
            """,
        version: productVersion
    )

    @Option(help: ArgumentHelp("The address at which browsers reach it, with the path of a proxy.", valueName: "url"))
    var url: String?

    @Flag(help: "Serve only this user, on the loopback, and print a one-time link.")
    var local = false

    @Option(help: ArgumentHelp("Where to listen. Default: 127.0.0.1:7480.", valueName: "host:port"))
    var listen: String?

    @Option(help: ArgumentHelp("An agent to connect to; may be repeated.", valueName: "host:port"))
    var agent: [String] = []

    @Option(help: ArgumentHelp("With --url: the cluster's CA certificate.", valueName: "file"))
    var ca: String?

    @Option(help: ArgumentHelp("With --url: the server's certificate and its chain, in PEM.", valueName: "file"))
    var certificate: String?

    @Option(help: ArgumentHelp("The key of that certificate. Default: the same file.", valueName: "file"))
    var key: String?

    @Option(help: ArgumentHelp("With an https --url: serve workspaces at *.DOMAIN.", valueName: "domain"))
    var workspaceDomain: String?

    @Flag(help: "Listen without TLS beyond the loopback, for a proxy on a trusted network.")
    var allowPlainHttp = false

    @Option(help: ArgumentHelp("With --local: the user's identity file.", valueName: "file"))
    var identity: String?

    @Flag(help: "With --local: open the link in the browser.")
    var open = false

    @Option(help: ArgumentHelp("With --local: let the link lead to this workspace.", valueName: "id"))
    var workspace: String?

    @Option(
        help: ArgumentHelp("The page's files. Default: ../share/godwit/web beside the program.", valueName: "folder")
    )
    var pages: String?

    @Option(help: ArgumentHelp("The disk space for uploads in progress, in $TMPDIR.", valueName: "MiB"))
    var uploadLimit: UInt32 = 4096

    @OptionGroup(title: "Certificate from ACME, in place of --certificate") var acmeOptions: ACMEOptions

    mutating func validate() throws {
        // The systemd unit passes the files in /etc/godwit/web as credentials. The TLS certificate and key are
        // optional.
        if !local, certificate == nil, acmeOptions.acme == nil,
            let folder = environmentVariable("CREDENTIALS_DIRECTORY"),
            FileSystem.exists(folder + "/web_tls.crt")
        {
            certificate = folder + "/web_tls.crt"
            key = folder + "/web_tls.key"
        }
        guard local != (url != nil) else { throw ValidationError("Give --url for a shared server, or --local") }
        if local, ca != nil || certificate != nil || allowPlainHttp {
            throw ValidationError("--ca, --certificate and --allow-plain-http are for a shared server, with --url")
        }
        if !local, identity != nil || open { throw ValidationError("--identity and --open are for --local") }
        if let workspace, !local || !isDNSLabel(workspace) {
            throw ValidationError("--workspace takes an ID, with --local")
        }
        if let labels = workspaceDomain?.split(separator: ".", omittingEmptySubsequences: false),
            url?.hasPrefix("https://") != true || !labels.allSatisfy({ isDNSLabel(String($0)) })
        {
            throw ValidationError("--workspace-domain needs an https --url, and a name such as workspaces.example.net")
        }
        if !local, ca == nil { throw ValidationError("Name the cluster's CA certificate with --ca") }
        try acmeOptions.validate(url: url, workspaceDomain: workspaceDomain)
        if acmeOptions.acme != nil, certificate != nil {
            throw ValidationError("Give --acme or --certificate, not both")
        }
        if key != nil, certificate == nil { throw ValidationError("--key needs --certificate") }
        if certificate != nil, url?.hasPrefix("https://") == false {
            throw ValidationError("With --certificate, --url begins with https://")
        }
    }

    func run() async throws {
        // Keep serving if the process that reads the login links from stdout has exited.
        _ = signal(SIGPIPE, SIG_IGN)
        do { try await serve() } catch {
            report("\((error as? TLSError)?.message ?? "\(error)")")
            throw ExitCode.failure
        }
    }

    private func serve() async throws {
        let settings = try makeSettings()
        let link = LoginLinkPrinter(opensBrowser: open, workspace: workspace)
        let server = WebServer(settings, show: link.show)
        if local { try await server.checkOwner() }
        let place = try listenAddress()
        let stored = try acmeOptions.certificate(url: url, workspaceDomain: workspaceDomain, listenHost: place.host)
        // Wait instead of exiting, because the restarts of a failing service would soon reach the CA's limits.
        if let stored, stored.renewalTime == nil { try await stored.obtain(report: report) }
        let renewal = Task(name: "acme.renewal") { try await stored?.keepRenewed(report: report) }
        defer { renewal.cancel() }
        let channel = try await startListening(for: server, at: place, certificateFile: stored?.file ?? certificate)
        if case .shared(let address) = settings.audience {
            report("serving \(address.text)")
        } else if let address = channel.localAddress {
            link.setAddress(address)
            report("each link below signs one browser in; Ctrl-C stops the server")
            try await server.issueOwnerLoginToken()
        }
        try await channel.closeFuture.get()
    }

    private func makeSettings() throws -> WebSettings {
        var settings: WebSettings
        if let url, let ca {
            let agents = try (agent.isEmpty ? ["127.0.0.1"] : agent).flatMap { $0.split(separator: ",") }
                .map { try AgentAddress($0, place: "--agent") }
            var cluster = try ClusterEndpoint(
                caCertificates: readAuthorities(pem: FileSystem.read(ca), source: ca),
                agents: agents
            )
            cluster.revocations = .forServer(in: cluster.cluster)
            if cluster.revocations == nil {
                report("agent certificates are not checked for revocation; set $STATE_DIRECTORY to a folder")
            }
            settings = WebSettings(
                audience: .shared(at: try .init(url)),
                cluster: cluster,
                staticFilesFolder: try pageFolder()
            )
        } else {
            let load: @Sendable () throws -> Credentials = { [identity, agent] in
                try .load(identityPath: identity, agents: agent)
            }
            let credentials = try load()
            var cluster = try ClusterEndpoint(
                caCertificates: credentials.identity.authorities,
                agents: credentials.agents
            )
            cluster.revocations = credentials.revocations
            settings = WebSettings(audience: .owner(load), cluster: cluster, staticFilesFolder: try pageFolder())
        }
        settings.workspaceDomain = workspaceDomain
        // Default to /var/tmp, because /tmp is often a tmpfs and large uploads would then use memory.
        settings.temporaryFolder = environmentVariable("TMPDIR") ?? "/var/tmp"
        settings.uploadLimitBytes = Int(uploadLimit) << 20
        return settings
    }

    private func pageFolder() throws -> String {
        let candidates = pages.map { [$0] } ?? BundledPrograms.sharedPaths(of: "web")
        guard let folder = candidates.first(where: { FileSystem.exists($0 + "/index.html") }) else {
            throw RPCFailure(.invalid, "\(candidates[0]) has no index.html; name the page's folder with --pages")
        }
        return folder
    }

    private func listenAddress() throws -> (host: Substring, port: UInt16) {
        let text = listen ?? "127.0.0.1:7480"
        guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[colon...].dropFirst()),
            colon > text.startIndex
        else { throw RPCFailure(.invalid, "write --listen as HOST:PORT, for example 127.0.0.1:7480") }
        guard certificate != nil || acmeOptions.acme != nil || allowPlainHttp || isLoopbackHost(text) else {
            let remedy =
                local ? "listen on 127.0.0.1, and use an SSH tunnel" : "add --certificate, or --allow-plain-http"
            throw RPCFailure(.invalid, "tokens would reach \(text) unencrypted; \(remedy)")
        }
        return (text[..<colon], port)
    }

    private func startListening(
        for server: WebServer,
        at address: (host: Substring, port: UInt16),
        certificateFile: String?
    ) async throws -> any Channel {
        let renewing = try certificateFile.map { try RenewingCertificate(file: $0, keyFile: key ?? $0) }
        func bind(_ port: UInt16) async throws -> any Channel {
            try await HTTPListener(
                host: address.host.filter { !"[]".contains($0) },
                port: Int(port),
                group: MultiThreadedEventLoopGroup(numberOfThreads: 1),
                security: renewing.map { .server($0.current) },
                limits: WebServer.limits,
                respond: server.respond
            ).listen()
        }
        do { return try await bind(address.port) } catch  where local && listen == nil {
            // The default port may be taken by another user of this machine, so use any free port.
            return try await bind(0)
        }
    }
}

/// Writes one line to standard error.
func report(_ message: String) { send("godwit-web: \(message)\n", to: STDERR_FILENO) }

/// Writes text without buffering, because another program may be waiting for it.
func send(_ text: String, to descriptor: Int32) { _ = unsafe write(descriptor, text, text.utf8.count) }

/// The server's certificate, read again when its files have changed.
private final class RenewingCertificate: Sendable {
    private let files: [String]
    private let state: Mutex<(certificate: ServerCertificate, fileStatuses: [FileSystem.Status?])>

    init(file: String, keyFile: String) throws {
        files = [file, keyFile]
        let fileStatuses = files.map { FileSystem.status($0, followingLinks: true) }
        state = Mutex((try ServerCertificate(certificateFile: file, keyFile: keyFile), fileStatuses))
    }

    @Sendable func current() -> ServerCertificate {
        let fileStatuses = files.map { FileSystem.status($0, followingLinks: true) }
        return state.withLock { state in
            guard fileStatuses != state.fileStatuses else { return state.certificate }
            state.fileStatuses = fileStatuses
            do { state.certificate = try ServerCertificate(certificateFile: files[0], keyFile: files[1]) } catch {
                report("keeping the previous certificate: \(error)")
            }
            return state.certificate
        }
    }
}
