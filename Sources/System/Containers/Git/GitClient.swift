import ClusterModel
package import JobModel
import LinuxSystem

/// The files of one commit, as ``GitClient/fetch(_:into:sizeLimit:)`` has written them.
package struct GitCheckout: Sendable {
    /// The commit's full ID.
    package let commit: String
    /// The paths whose content is missing: submodules, and files of Git LFS.
    package let incompletePaths: [String]
}

/// Lists and fetches a user's repository with the node's `git`, and with no more access than that user has.
package struct GitClient: Sendable {
    /// The largest download, and the largest total of a commit's files.
    package static let sizeLimit = ByteCount.bytes(4 << 30)
    /// The most files and folders of a checkout.
    private static let entryLimit = 1_000_000
    /// How far behind a branch or tag a commit is looked for, if the server sends none by its ID.
    private static let searchDepth = 1000
    private static let historyDepth = 1_000_000
    private static let lfsHeader = Array("version https://git-lfs.github.com/spec/".utf8)

    private let login: [UInt8]?
    private let connectionRefusal: (@Sendable (String, UInt16) -> String?)?

    /// `login` is `USER:PASSWORD` or a token; `connectionRefusal` says why an address and port must not be used.
    package init(login: [UInt8]?, connectionRefusal: (@Sendable (String, UInt16) -> String?)?) {
        self.login = login
        self.connectionRefusal = connectionRefusal
    }

    /// The commit that the source's reference names now.
    package func commit(of source: GitSource) async throws -> String {
        if let commit = source.commit { return commit }
        return try await resolve(source, with: program(for: source, in: nil, sizeLimit: 0)).commit
    }

    /// Writes the files of the source to `folder`, which must be missing or empty, and leaves nothing after a failure.
    ///
    /// `folder.git` is used meanwhile. Symbolic links among the files may lead anywhere.
    @concurrent
    package func fetch(_ source: GitSource, into folder: String, sizeLimit: ByteCount) async throws -> GitCheckout {
        let scratch = folder + ".git"
        defer { try? FileSystem.removeAll(scratch) }
        let git = try await newRepository(for: source, in: scratch, sizeLimit: sizeLimit)
        let commit = try await download(source, with: git, withHistory: false)
        let tree = "\(commit):\(source.folder ?? "")"
        guard try await git.answer(["cat-file", "-t", tree]) == "tree" else {
            throw GitError(
                "commit \(commit.prefix(12)) has no folder \(quoted(source.folder ?? "")); name a folder that is "
                    + "neither a link nor in a submodule"
            )
        }
        // A small download can expand to any size, so the files are counted before they are written.
        let entries = try await git.entries(of: tree, limit: Self.entryLimit)
        let size = entries.reduce(Int64(0)) { $0 + min($1.size, sizeLimit.rawValue + 1) }
        guard size <= sizeLimit.rawValue else { throw GitError.tooLarge(sizeLimit) }
        try await git.run(["read-tree", tree])
        try await git.run(["checkout-index", "--all", "--prefix=files/"])
        let files = "\(scratch)/files"
        guard FileSystem.exists(files) else { throw GitError("commit \(commit.prefix(12)) has no files") }
        let incomplete = Self.incompletePaths(among: entries, in: files)
        try FileSystem.move(files, to: folder, durably: false)
        return GitCheckout(commit: commit, incompletePaths: incomplete)
    }

    /// The newest tag with a number, the commits since, and the commit, as in `v1.2-3-g1234567`; nil if there is none.
    ///
    /// The history is downloaded to `scratch`, which is deleted afterwards.
    @concurrent
    package func version(of source: GitSource, in scratch: String, sizeLimit: ByteCount) async throws -> String? {
        defer { try? FileSystem.removeAll(scratch) }
        let git = try await newRepository(for: source, in: scratch, sizeLimit: sizeLimit)
        let commit = try await download(source, with: git, withHistory: true)
        return try await git.answer(["describe", "--tags", "--long", "--match", "*[0-9]*", commit])
    }

    private func newRepository(
        for source: GitSource,
        in folder: String,
        sizeLimit: ByteCount
    ) async throws -> GitProgram {
        try FileSystem.removeAll(folder)
        try FileSystem.createFolder(folder, mode: 0o700)
        let git = program(for: source, in: folder, sizeLimit: sizeLimit.rawValue)
        try await git.run(["init", "--quiet", "--template="])
        return git
    }

    private func program(for source: GitSource, in folder: String?, sizeLimit: Int64) -> GitProgram {
        GitProgram(
            repository: source.repository,
            login: login,
            connectionRefusal: connectionRefusal,
            folder: folder,
            sizeLimit: sizeLimit
        )
    }

    /// Finds the full name of the reference, and its commit; a branch wins over a tag of the same name.
    private func resolve(_ source: GitSource, with git: GitProgram) async throws -> (name: String, commit: String) {
        let short = source.reference ?? "HEAD"
        let names =
            short == "HEAD" || short.hasPrefix("refs/")
            ? [short] : ["refs/heads/", "refs/tags/", "refs/"].map { $0 + short }
        let patterns = names.flatMap { [$0, $0 + "^{}"] }
        let listing = try await git.run(["ls-remote", "--", source.repository] + patterns, timeout: .seconds(30))
        var commits: [Substring: String] = [:]
        for line in listing.split(separator: "\n") {
            let fields = line.split(separator: "\t")
            if fields.count == 2 { commits[fields[1]] = String(fields[0]) }
        }
        for name in names {
            guard let commit = commits[Substring(name + "^{}")] ?? commits[Substring(name)] else { continue }
            guard GitSource.isCommit(commit) else { throw GitError("repositories with SHA-256 IDs are not supported") }
            return (name, commit)
        }
        throw GitError(
            source.reference == nil
                ? "\(source.repository) has no default branch; push one, or name a branch as in URL#main"
                : "\(source.repository) has no branch or tag \(quoted(short)); a commit needs all 40 digits of its ID"
        )
    }

    /// Downloads the source's commit, alone or with its history and all tags, and returns its ID.
    private func download(_ source: GitSource, with git: GitProgram, withHistory: Bool) async throws -> String {
        // A depth also rules out git's "dumb" protocol, which writes any number of files.
        func fetch(depth: Int, _ names: [String]) async throws {
            let extent = withHistory ? ["--tags", "--depth=\(Self.historyDepth)"] : ["--no-tags", "--depth=\(depth)"]
            let options = ["--quiet", "--no-recurse-submodules"] + extent
            try await git.run(["fetch"] + options + ["--", source.repository] + names)
        }
        if let commit = source.commit {
            do { try await fetch(depth: 1, [commit]) } catch let error as GitError where error == .commitNotOffered {
                try await fetch(depth: Self.searchDepth, ["+refs/heads/*:refs/heads/*", "+refs/tags/*:refs/tags/*"])
            }
        } else {
            try await fetch(depth: 1, [resolve(source, with: git).name])
        }
        let name = source.commit ?? "FETCH_HEAD"
        guard let commit = try await git.answer(["rev-parse", "--verify", name + "^{commit}"]) else {
            throw GitError.commitNotOffered
        }
        return commit
    }

    private static func incompletePaths(among entries: [GitProgram.Entry], in folder: String) -> [String] {
        entries.filter { entry in
            entry.mode == "160000"
                || entry.mode.hasPrefix("100") && (100..<1024).contains(entry.size)
                    && (try? FileSystem.read("\(folder)/\(entry.path)"))?.starts(with: lfsHeader) == true
        }.map(\.path)
    }
}

/// A name from a repository, as one short line.
private func quoted(_ name: String) -> String {
    "'\(String(String.UnicodeScalarView(name.unicodeScalars.prefix(200).map { $0.isControl ? "?" : $0 })))'"
}

extension GitError {
    static let commitNotOffered = GitError("the repository has no such commit; push it, or name a branch")

    static func tooLarge(_ limit: ByteCount) -> GitError {
        GitError("the commit is larger than the \(limit) that the node can take; keep large files in a dataset")
    }
}
