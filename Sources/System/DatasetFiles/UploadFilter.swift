internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// Which files of a folder are uploaded; `except` holds lines of a `.gitignore` file.
package enum UploadRules: Sendable, Equatable {
    /// Honours git's rules and `.godwitignore`, and leaves out repositories, secrets, environments and fetched files.
    case project(except: [String])
    /// Like a project, but with `.dockerignore` in place of `.gitignore`; `file` is the Dockerfile's relative path.
    case buildContext(file: String)
    /// Leaves out nothing else but credentials, unless a line includes them with `!`.
    case everything(except: [String])

    /// Whether the folder is one that people work in, so that sockets and pipes are skipped with a warning.
    var isWorkingFolder: Bool { if case .everything = self { false } else { true } }

    var isProject: Bool { if case .project = self { true } else { false } }
}

/// Applies ``UploadRules`` during a depth-first walk, and notes what the user should be told.
final class UploadFilter {
    /// The patterns of one file, which apply to the path without its first `depth` components.
    private struct Layer {
        let depth: Int
        let patterns: PathPatterns
    }

    /// A repository that the walk is in; `git` is nil if git could not be asked.
    private struct Repository {
        let depth: Int
        /// The length of the folder's path in the upload, with its slash.
        let prefixLength: Int
        let git: GitRepository?
    }

    /// The files at the top of a project that decide its environment, although templates of `.gitignore` name them.
    ///
    /// The Python client has the same list.
    private static let environmentNames: Set = [
        ".python-version", "requirements.txt", "uv.lock", "poetry.lock", "pdm.lock", "Pipfile.lock", "pylock.toml",
        "pixi.lock", "conda-lock.yml", "renv.lock", "Manifest.toml",
    ]

    /// Files and folders that usually hold passwords or keys; a repository's are in its remotes and its history.
    ///
    /// The Python client and the web page have the same list.
    private static let credentialNames: Set = [
        ".git", ".env", ".ssh", ".aws", ".kube", ".gnupg", ".netrc", ".git-credentials", ".pypirc", ".pgpass", ".s3cfg",
        "id_rsa", "id_ecdsa", "id_ed25519",
    ]

    static func isCredential(_ name: String) -> Bool { credentialNames.contains(name) || name.hasPrefix(".env.") }

    private let root: String
    /// The root as another program can open it.
    private let realRoot: String
    private let rules: UploadRules
    /// The path from the top of the repository to the root.
    private var outerNames: [PathPatterns.Name] = []
    /// The files of the folders that are being walked, the weakest first.
    private var gitLayers: [Layer] = []
    private var ownLayers: [Layer] = []
    private var repositories: [Repository] = []
    private var extraPatterns: PathPatterns?
    private var dockerPatterns: PathPatterns?
    /// The depth of the enclosing folder that `.godwitignore` includes with `!`.
    private var includedDepth: Int?
    private var recorded = FetchRecord()

    /// What a fetch wrote at the included paths; those that still have this content are left out later.
    private(set) var fetched: [String: String] = [:]
    /// The folders that are left out unless they keep a file.
    private(set) var optionalFolders: Set<String> = []
    /// The credentials that are left out although no pattern names them.
    private(set) var credentialPaths: [String] = []
    /// The folders that only git's rules leave out, without those of tools and of fetched results.
    private(set) var ignoredFolders: [String] = []
    /// The size and number of the ignored files in each uploaded folder, by a pattern such as `data/*`.
    private(set) var ignoredFiles: [String: (bytes: Int64, count: Int)] = [:]
    /// The sockets, pipes and devices that are left out.
    private(set) var specialPaths: [String] = []

    init(_ root: PathDescriptor, rules: UploadRules) throws {
        self.root = root.path
        self.rules = rules
        realRoot = root.realPath ?? root.path
        switch rules {
        case .project(let lines), .everything(let lines):
            extraPatterns = PathPatterns(git: Array(lines.joined(separator: "\n").utf8))
        case .buildContext(let file):
            let text = try [file + ".dockerignore", ".containerignore", ".dockerignore"].compactMap {
                try Self.read("\(root.path)/\($0)", named: $0, followingLinks: true)
            }
            let kept = "\n!\(file)\n!\(file).dockerignore\n!.containerignore\n!.dockerignore"
            dockerPatterns = PathPatterns(docker: (text.first ?? []) + kept.utf8)
        }
        if rules.isProject { try readRepository(around: realRoot) }
        try enter("", depth: outerNames.count)
    }

    /// Decides about an entry, after its folder and before its content.
    func includes(_ path: String, _ status: FileSystem.Status) throws -> Bool {
        let isFolder = status.kind == .folder
        let own = PathPatterns.names(of: path)
        let extraVerdict = extraPatterns?.excludes(own[...], isFolder: isFolder)
        let isExtra = extraVerdict == true
        let name = Manifest.split(path).name
        let isCredential = Self.isCredential(name)
        guard rules.isWorkingFolder else {
            if extraVerdict == nil, isCredential { credentialPaths.append(path) }
            return !(extraVerdict ?? isCredential)
        }
        guard name != FetchRecord.folderName else { return false }
        let names = outerNames + own
        while gitLayers.last?.depth ?? -1 >= names.count { gitLayers.removeLast() }
        while ownLayers.last?.depth ?? -1 >= names.count { ownLayers.removeLast() }
        while repositories.last?.depth ?? -1 >= names.count { repositories.removeLast() }
        if includedDepth ?? -1 >= names.count { includedDepth = nil }
        if let isExcluded = Self.excludes(names, isFolder: isFolder, by: ownLayers) {
            guard !isExcluded else { return false }
            includedDepth = includedDepth ?? names.count
        } else {
            guard !isExtra else { return false }
            let inRepository = String(Substring(path.utf8.dropFirst(repositories.last?.prefixLength ?? 0)))
            let isTracked = repositories.last?.git?.trackedFiles.contains(inRepository) == true
            if !isTracked, !Self.environmentNames.contains(path), isIgnored(inRepository, names, isFolder: isFolder) {
                let isOwn = !name.hasPrefix(".") && !["__pycache__", "node_modules"].contains(name)
                if isFolder, isOwn, !recorded.folders.contains(path), !isEnvironment(path) {
                    ignoredFolders.append(path)
                } else if status.kind == .file, isOwn, recorded.files[path] == nil {
                    let pattern = Manifest.split(path).folder.map { $0 + "/*" } ?? path
                    let (bytes, count) = ignoredFiles[pattern] ?? (0, 0)
                    ignoredFiles[pattern] = (bytes &+ status.size.rawValue, count + 1)
                }
                return false
            }
            if let dockerPatterns, dockerPatterns.excludes(own[...], isFolder: isFolder) == true {
                guard isFolder, dockerPatterns.mayInclude(below: own) else { return false }
                optionalFolders.insert(path)
            }
            if isCredential && !isTracked || isFolder && isEnvironment(path) {
                if isCredential, name != ".git" { credentialPaths.append(path) }
                return false
            }
        }
        if status.kind == .other { specialPaths.append(path) }
        if isFolder { try enter(path, depth: names.count) }
        if includedDepth == nil {
            if isFolder, recorded.folders.contains(path) { optionalFolders.insert(path) }
            if !isFolder, let content = recorded.files[path] { fetched[path] = content }
        }
        return status.kind != .other
    }

    /// A note about the ``credentialPaths``; `option` is where a pattern can include them.
    func note(about path: String, option: String) -> String? {
        Self.note(about: path, omitting: credentialPaths, option: option)
    }

    static func note(about path: String, omitting credentialPaths: [String], option: String) -> String? {
        guard let first = credentialPaths.first else { return nil }
        return
            "the upload of \(path) leaves out \(shortList(credentialPaths)), which may hold credentials; the pattern "
            + "'!\(Manifest.split(first).name)' in \(option) includes it"
    }

    /// Whether git's rules name a path; without git, and where git does not look, its patterns are matched here.
    private func isIgnored(_ pathInRepository: String, _ names: [PathPatterns.Name], isFolder: Bool) -> Bool {
        if let git = repositories.last?.git, includedDepth == nil { return git.ignoredPaths.contains(pathInRepository) }
        // The rules of an outer repository do not apply in an inner one.
        let top = repositories.last.map { $0.prefixLength == 0 ? 0 : $0.depth } ?? 0
        return Self.excludes(names, isFolder: isFolder, by: gitLayers.filter { $0.depth >= top }) == true
    }

    private func isEnvironment(_ path: String) -> Bool {
        ["pyvenv.cfg", "conda-meta"].contains { FileSystem.status("\(root)/\(path)/\($0)") != nil }
    }

    private static func excludes(_ names: [PathPatterns.Name], isFolder: Bool, by layers: [Layer]) -> Bool? {
        for layer in layers.reversed() {
            if let verdict = layer.patterns.excludes(names[layer.depth...], isFolder: isFolder) { return verdict }
        }
        return nil
    }

    private func enter(_ folder: String, depth: Int) throws {
        guard rules.isWorkingFolder else { return }
        let prefix = folder.isEmpty ? "" : folder + "/"
        func layer(_ name: String, followingLinks: Bool) throws -> [Layer] {
            let text = try Self.read("\(root)/\(prefix)\(name)", named: prefix + name, followingLinks: followingLinks)
            return text.map { [Layer(depth: depth, patterns: PathPatterns(git: $0))] } ?? []
        }
        ownLayers += try layer(".godwitignore", followingLinks: true)
        // git does not follow a link of this name.
        if rules.isProject { gitLayers += try layer(".gitignore", followingLinks: false) }
        let isTop = rules.isProject && FileSystem.status("\(root)/\(prefix).git") != nil
        if isTop || folder.isEmpty && !outerNames.isEmpty {
            let git = GitRepository(at: "\(realRoot)/\(folder)")
            repositories.append(Repository(depth: depth, prefixLength: prefix.utf8.count, git: git))
        }
        let record = FetchRecord(in: "\(root)/\(prefix)\(FetchRecord.folderName)")
        for (path, content) in record.files { recorded.files[prefix + path] = content }
        for path in record.folders { recorded.folders.insert(path.isEmpty ? folder : prefix + path) }
    }

    /// Reads the rules of the git repository that holds the root, unless they ignore the root itself.
    private func readRepository(around path: String) throws {
        let names = PathPatterns.names(of: path)
        func folder(_ depth: Int) -> String { depth == 0 ? "" : "/" + PathPatterns.path(of: names[..<depth]) }
        guard let top = (0...names.count).last(where: { FileSystem.status(folder($0) + "/.git") != nil }) else {
            return
        }
        var layers: [Layer] = []
        func add(_ file: String, depth: Int) throws {
            guard let text = try Self.read(file, named: file, followingLinks: false) else { return }
            layers.append(Layer(depth: depth - top, patterns: PathPatterns(git: text)))
        }
        try add(folder(top) + "/.git/info/exclude", depth: top)
        for depth in top..<names.count {
            try add(folder(depth) + "/.gitignore", depth: depth)
            if Self.excludes(Array(names[top...depth]), isFolder: true, by: layers) == true { return }
        }
        gitLayers = layers
        outerNames = Array(names[top...])
    }

    /// Reads a file of patterns; nil if there is none.
    private static func read(_ path: String, named name: String, followingLinks: Bool) throws -> [UInt8]? {
        guard FileSystem.status(path, followingLinks: followingLinks)?.kind == .file else { return nil }
        let bytes: [UInt8]
        do { bytes = try FileSystem.read(path) } catch {
            throw ContentError(
                error.code == EFBIG ? "it is larger than 1 MiB; shorten it" : "it cannot be read (\(error.reason))",
                path: name
            )
        }
        // git matches bytes in any encoding. Windows PowerShell appends UTF-16 to its files without a mark.
        let isForGit = name.hasSuffix(".gitignore") || name.hasSuffix("info/exclude")
        if isForGit, bytes.first ?? 0 < 0xFE { return bytes.filter { $0 != 0 } }
        do { return Array(try TextDecoder.read(bytes).utf8) } catch { throw ContentError(error.message, path: name) }
    }
}
