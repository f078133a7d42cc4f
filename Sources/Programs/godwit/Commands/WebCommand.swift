import ArgumentParser
import ClusterModel
import ControlMessages
import Glibc
import JobClient
import Joining
import LinuxSystem
import Methods
import Reports
import SwiftProtobuf

/// `godwit web`.
struct WebCommand: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "web",
        abstract: "Open the cluster's web page.",
        discussion: """
            Runs godwit-web on the loopback with your identity until Ctrl-C, and opens a one-time link to it in the \
            browser. If your site runs godwit-web for everybody, --link prints a one-time link to that server \
            instead, which is valid for five minutes. JSON, with --link: TokenReply.

              godwit web
              godwit web --no-open --port 8000
              godwit web --link https://godwit.example.org
            """
    )

    @OptionGroup var browser: BrowserOptions

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus { try await browser.open(options, in: context) }
}

/// The options of commands that open the web page.
struct BrowserOptions: ParsableArguments {
    @Flag(help: "Only print the link.")
    var noOpen = false

    @Option(help: ArgumentHelp("The port on 127.0.0.1. Default: 7480, or a free one.", valueName: "port"))
    var port: UInt16?

    @Option(help: ArgumentHelp("Serve the page's files from this folder.", valueName: "folder"), completion: .directory)
    var pages: String?

    @Option(help: ArgumentHelp("Print a link that signs you in at this shared server.", valueName: "url"))
    var link: String?

    func validate() throws {
        guard let link else { return }
        if port != nil || pages != nil {
            throw ValidationError("--link starts no server; leave out --port and --pages")
        }
        guard URLParts(link)?.isHTTP == true, !link.contains("#") else {
            throw ValidationError("Write --link as https://HOST[:PORT][/PATH]")
        }
    }

    /// Starts a local web server, or with `--link` prints a sign-in link.
    ///
    /// If `workspace` is an ID, the page opens that workspace.
    func open(
        workspace: String? = nil,
        _ options: ClusterOptions,
        in context: CommandContext
    ) async throws -> ExitStatus {
        guard let link else { throw execServer(workspace, options) }
        let destination = workspace.map { "&workspace=\($0)" } ?? ""
        let reply = try await options.withConnection(in: context) { agent in
            try await AccessToken.create(.with { $0.isLink = true }) { try await agent.call(.tokenCreate, $0) }
        }
        try options.print(reply, in: context) { _ in
            [printable(link) + (link.hasSuffix("/") ? "" : "/") + "#token=\(reply.secret)\(destination)"]
        }
        return .success
    }

    /// Replaces this process with godwit-web, and returns only if that fails.
    private func execServer(_ workspace: String?, _ options: ClusterOptions) -> CommandFailure {
        let program =
            FileSystem.parent(of: FileSystem.linkTarget("/proc/self/exe") ?? "/usr/bin/godwit") + "/godwit-web"
        var arguments = [program, "--local"] + (noOpen ? [] : ["--open"]) + options.agents.map { "--agent=\($0)" }
        if let identity = options.identity { arguments.append("--identity=\(identity)") }
        if let port { arguments.append("--listen=127.0.0.1:\(port)") }
        if let pages { arguments.append("--pages=\(pages)") }
        if let workspace { arguments.append("--workspace=\(workspace)") }
        // Reset the signal mask and ignored signals, which exec preserves, so that Ctrl-C stops the server.
        var emptyMask = sigset_t()
        unsafe sigemptyset(&emptyMask)
        unsafe pthread_sigmask(SIG_SETMASK, &emptyMask, nil)
        for number in [SIGINT, SIGTERM] { _ = signal(number, SIG_DFL) }
        _ = unsafe execv(program, arguments.map { unsafe strdup($0) } + [nil])
        let reason = unsafe String(cString: strerror(errno))
        return CommandFailure(.failure, "cannot start \(program): \(reason); it comes with Godwit's package")
    }
}
