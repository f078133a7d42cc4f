import JobModel
import LinuxSystem
import Synchronization

/// Runs `git` for one repository of a user, without the node's configuration, credentials and hooks.
struct GitProgram: Sendable {
    /// A line of `git ls-tree`.
    struct Entry {
        let mode: String
        let size: Int64
        let path: String
    }

    private static let timeLimit = Duration.seconds(1800)
    private static let listingByteLimit = 256 << 20
    private static let inheritedVariables = ["http_proxy", "https_proxy", "all_proxy", "no_proxy"]
    private static let settings = [
        "core.hooksPath=/dev/null", "core.fsync=none", "gc.auto=0", "maintenance.auto=false", "pack.threads=1",
        // The download stays one file, to which the limit on the size of files applies.
        "fetch.unpackLimit=1", "core.packedGitLimit=256m", "core.packedGitWindowSize=32m",
        // Otherwise git may log in with the node's Kerberos ticket.
        "http.emptyAuth=false", "http.lowSpeedLimit=1", "http.lowSpeedTime=60",
    ]
    private static let credentialHelper =
        #"!f() { printf 'username=%s\npassword=%s\n' "$GODWIT_GIT_USER" "$GODWIT_GIT_PASSWORD"; }; f"#

    let repository: String
    let login: [UInt8]?
    let connectionRefusal: (@Sendable (String, UInt16) -> String?)?
    /// The only folder in which git may write; nil for commands that need none.
    let folder: String?
    /// The size of the largest file that git may write.
    let sizeLimit: Int64

    /// Runs a command that must succeed, and returns its output.
    @discardableResult
    func run(_ arguments: [String], timeout: Duration = timeLimit) async throws -> String {
        let refusal = LastRefusal()
        let result = try await launch(arguments, timeout: timeout, refusal: refusal)
        guard result.isSuccess else { throw failure(result, refusal: refusal.text.withLock { $0 }) }
        return result.outputText
    }

    /// The output of a local query; nil if git has no answer.
    func answer(_ arguments: [String]) async throws -> String? {
        let result = try await launch(arguments)
        return result.isSuccess ? result.outputText : nil
    }

    /// The files and folders of a tree.
    func entries(of tree: String, limit: Int) async throws -> [Entry] {
        // `head` ends git, which could otherwise list a tree of trees for years.
        let result = try await launch(
            ["ls-tree", "-r", "-t", "-l", "-z", tree],
            filter: " | head -z -n \(limit + 1) | head -c \(Self.listingByteLimit + 1)",
            outputLimit: Self.listingByteLimit
        )
        guard result.isSuccess, result.errorOutput.isEmpty else { throw failure(result, refusal: nil) }
        let lines = result.output.split(separator: 0)
        guard lines.count <= limit, !result.isTruncated else {
            throw GitError("the commit has more than \(limit) files and folders; build a folder, as in URL#main:app")
        }
        return lines.map { line in
            let head = line.prefix { $0 != UInt8(ascii: "\t") }
            let fields = String(decoding: head, as: UTF8.self).split(separator: " ")
            return Entry(
                mode: String(fields.first ?? ""),
                size: fields.last.flatMap { Int64($0) } ?? 0,
                path: String(decoding: line.dropFirst(head.count + 1), as: UTF8.self)
            )
        }
    }

    private func launch(
        _ arguments: [String],
        filter: String = "",
        timeout: Duration = timeLimit,
        outputLimit: Int = 1 << 20,
        refusal: LastRefusal = LastRefusal()
    ) async throws -> ProgramResult {
        guard let git = ProcessRunner.find("git", in: ProcessRunner.toolSearchPath) else {
            throw GitError("the node has no git; ask an administrator to install it")
        }
        var settings = Self.settings
        if login != nil, let url = URLParts(repository) {
            // Unlike a header, a helper for one host is not used after a redirect to another.
            settings.append("credential.\(url.scheme)://\(url.authority).helper=\(Self.credentialHelper)")
        }
        let memoryKiB = folder == nil ? 1 << 20 : 4 << 20
        // Where the agent's own limits are lower, they stay.
        let limits = "{ ulimit -c 0; ulimit -f \(sizeLimit / 512 + 1); ulimit -v \(memoryKiB); } 2>/dev/null"
        let script = #"umask 022; \#(limits); exec "$@"\#(filter)"#
        return try await ProcessRunner.run(
            ProgramCommand(
                BundledPrograms.shell,
                ["-c", script, "sh", git] + settings.flatMap { ["-c", $0] } + arguments,
                environment: environment,
                workingDirectory: folder ?? "/"
            ),
            timeout: timeout,
            outputLimit: outputLimit,
            mayConnect: connectionRefusal.map { check in { @Sendable in refusal.allows(check($0, $1)) } },
            sandbox: folder.map { WriteSandbox(to: $0) }
        )
    }

    private var environment: [String] {
        var variables = [
            "PATH=\(ProcessRunner.toolSearchPath)", "LC_ALL=C", "HOME=/dev/null", "GIT_CONFIG_NOSYSTEM=1",
            "GIT_ATTR_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0", "GIT_NO_REPLACE_OBJECTS=1",
            "GIT_DIR=\(folder.map { "\($0)/.git" } ?? "/dev/null")",
            // This also applies to redirects.
            "GIT_ALLOW_PROTOCOL=\(repository.hasPrefix("https:") ? "https" : "http:https")",
        ]
        variables += ProcessRunner.environment.filter { variable in
            Self.inheritedVariables.contains(variable.prefix { $0 != "=" }.lowercased())
        }
        if let file = ProcessRunner.environmentVariable("SSL_CERT_FILE") { variables.append("GIT_SSL_CAINFO=\(file)") }
        guard let (user, password) = credentials else { return variables }
        return variables + ["GODWIT_GIT_USER=\(user)", "GODWIT_GIT_PASSWORD=\(password)"]
    }

    /// The first line of the login; GitHub, GitLab and Gitea accept a token with any user name.
    private var credentials: (user: Substring, password: Substring)? {
        guard let line = login?.prefix(while: { $0 >= 32 }) else { return nil }
        let parts = String(decoding: line, as: UTF8.self)
            .split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        return parts.count == 2 ? (parts[0], parts[1]) : ("x-access-token", parts[0])
    }

    /// Git does not say that the limit on the size of files has ended a download, but it leaves the file.
    private var hasOversizedDownload: Bool {
        guard let packs = folder.map({ "\($0)/.git/objects/pack" }), let names = try? FileSystem.list(packs) else {
            return false
        }
        return names.contains { FileSystem.status("\(packs)/\($0)")?.size.rawValue ?? 0 > sizeLimit }
    }

    private func failure(_ result: ProgramResult, refusal: String?) -> GitError {
        if result.hasTimedOut { return GitError("\(repository) took too long to answer; check its server") }
        // The server chooses the lines after `remote:`, and could repeat the password there.
        var text = result.errorText.split(whereSeparator: \.isNewline).filter { !$0.hasPrefix("remote:") }
            .joined(separator: "; ")
        if let password = credentials?.password, !password.isEmpty { text.replace(password, with: "(hidden)") }
        func mentions(_ phrases: String...) -> Bool { phrases.contains { text.contains($0) } }
        if let refusal, mentions("connect") { return GitError("\(repository) was not read: \(refusal)") }
        if mentions("unadvertised object", "not our ref") { return .commitNotOffered }
        if hasOversizedDownload { return .tooLarge(.bytes(sizeLimit)) }
        if mentions("could not read Username", "Authentication failed", "error: 401", "error: 403") {
            let remedy =
                login == nil
                ? "needs a login, or does not exist; store USER:TOKEN with `godwit secret set NAME`, and add `login: NAME`"
                : "has refused the login, or leads to another server; check the URL and the secret of `login`"
            return GitError("\(repository) \(remedy)")
        }
        let detail = String(String.UnicodeScalarView(text.unicodeScalars.filter { !$0.isControl }.prefix(400)))
        return GitError(
            "git cannot read \(repository): \(detail.isEmpty ? "\(result.exit)" : detail)",
            isTransient: mentions("connect", "resolve host", "error: 5", "error: 429", "RPC failed", "early EOF")
        )
    }
}
