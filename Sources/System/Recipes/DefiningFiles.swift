import DatasetFiles

/// The files that decide what a tool installs, and so belong to the image's key.
///
/// No format is parsed. A file counts if a file that counts names it, which errs on the side of building again.
struct DefiningFiles {
    /// The files that make a folder a package.
    static let packagingNames = ["pyproject.toml", "setup.py", "setup.cfg"]
    private static let archiveEndings = [".whl", ".gz", ".zip", ".tgz", ".bz2", ".xz", ".tar", ".html"]
    private static let nativeEndings: [String] = """
        .c .cc .cpp .cxx .h .hh .hpp .hxx .inc .inl .tpp .cu .cuh .pyx .pxd .pxi .f .f90 .F .F90 .pyf .rs .i .in .cmake \
        CMakeLists.txt meson.build Cargo.toml Cargo.lock
        """.words
    private static let nativeMarkers = ["ext_modules", "ext-modules", "maturin", "mesonpy", "scikit_build", "pybind11"]
    private static let gitVersionMarkers = [
        "setuptools_scm", "setuptools-scm", "hatch-vcs", "dynamic-versioning", #"source = "scm""#,
    ]

    private let context: BuildContext
    private(set) var paths: Set<String> = []
    /// Whether a package of the project may be built, which can read any file.
    private(set) var readsProject: Bool
    /// Whether that needs a compiler.
    private(set) var isNative = false
    /// Whether a package takes its version from git's tags.
    private(set) var usesGitVersion = false
    /// Whether the folder is an unpacked release, in which git or a build backend has recorded that version.
    private(set) var isVersionedArchive = false
    /// Whether a dependency is in a git repository.
    private(set) var needsGit = false
    private var pending: [String] = []
    private var scanned: Set<String> = []
    private lazy var filesByNameAndEnding: [String: [String]] = context.paths.filter(context.isFile).reduce(into: [:]) {
        let name = Manifest.split($1).name
        for part in Set([name, Self.ending(of: name)]) { $0[part, default: []].append($1) }
    }

    init(for file: DependencyFile, in files: inout ContextReader) async throws {
        context = files.context
        readsProject = file.manager.readsProject
        if file.isScript {
            include(file.path + ".lock", isScanned: false)
        } else {
            paths = context.closure(of: file.path)
            for name in file.manager.tool.companions { include(file.folder + name, isScanned: true) }
        }
        scanned.insert(file.path)
        scan(file.text, of: file.path)
        try await scanPending(in: &files)
        guard readsProject, [.python, .conda].contains(file.manager.tool.platform) else { return }
        // A workspace finds its members by patterns, and setup.py may compute the name of any list.
        let hasSetupScript = context.isFile(file.folder + "setup.py") || paths.contains { $0.hasSuffix("setup.py") }
        let hasMembers = try await isWorkspace(file, in: &files)
        for path in context.paths.sorted() {
            let name = Manifest.split(path).name
            let isOwn = hasMembers || DependencyFile.folder(of: path) == file.folder
            let isList =
                (hasSetupScript || path.has("requirements")) && [".txt", ".in"].contains(where: name.hasSuffix)
            if isOwn && Self.packagingNames.contains(name) { include(path, isScanned: true) }
            if isList { include(path, isScanned: false) }
        }
        try await scanPending(in: &files)
        for path in ["PKG-INFO", ".git_archival.txt", ".git_archival.json"] where usesGitVersion {
            guard context.isFile(path), try await !files.text(of: path).has("$Format:") else { continue }
            include(path, isScanned: false)
            isVersionedArchive = true
        }
        guard isNative else { return }
        let sources = context.paths.filter { Self.nativeEndings.contains(where: $0.hasSuffix) }
        // A source can include any file beside it.
        let folders = Set(sources.map(DependencyFile.folder)).subtracting([file.folder])
        let neighbours = context.paths.filter {
            folders.contains(DependencyFile.folder(of: $0)) && !$0.hasSuffix(".py")
        }
        paths.formUnion(sources.union(neighbours))
    }

    private func isWorkspace(_ file: DependencyFile, in files: inout ContextReader) async throws -> Bool {
        let project = file.folder + "pyproject.toml"
        return try await context.isFile(project) ? files.text(of: project).has("workspace") : false
    }

    private mutating func include(_ path: String, isScanned: Bool) {
        paths.formUnion(context.closure(of: path))
        if isScanned, context.isFile(path), scanned.insert(path).inserted { pending.append(path) }
    }

    private mutating func scanPending(in files: inout ContextReader) async throws {
        while let path = pending.popLast() { scan(try await files.text(of: path), of: path) }
    }

    private mutating func scan(_ text: String, of file: String) {
        let name = Manifest.split(file).name
        needsGit = needsGit || ["git+", "git = ", "git=", "\"git\":"].contains(where: text.has)
        if Self.packagingNames.contains(name) {
            isNative = isNative || Self.nativeMarkers.contains(where: text.has)
            usesGitVersion = usesGitVersion || Self.gitVersionMarkers.contains(where: text.has)
        }
        let folders = Set([DependencyFile.folder(of: file), ""]).sorted()
        var missing: Set<String> = []
        for line in text.utf8.split(separator: UInt8(ascii: "\n")) where !context.isOverdue {
            // A script's metadata is a comment.
            let content = name.hasSuffix(".py") && text.hasPrefix("# ///") ? line.dropFirst() : line
            for word in Self.words(in: content, isPython: name == "setup.py") where !missing.contains(word) {
                let found = folders.compactMap { context.resolve($0 + word) }
                if found.isEmpty { missing.insert(word) }
                if found.isEmpty, name == "setup.py", !word.contains("*") || String(Substring(line)).has("glob") {
                    includeFiles(endingIn: word)
                }
                for (path, links) in found {
                    paths.formUnion(links)
                    let line = String(Substring(line))
                    if context.isFile(path) {
                        add(file: path, namedIn: name, line)
                    } else {
                        add(folder: path, file, line)
                    }
                }
            }
        }
    }

    /// Includes the files whose names a program can put together with this name or ending.
    private mutating func includeFiles(endingIn word: String) {
        let name = Manifest.split(word).name
        let isPattern = name.hasPrefix(".") || name.contains(where: "%*".contains)
        let part = isPattern ? Self.ending(of: name) : name
        guard !["", ".py"].contains(part) else { return }
        for path in filesByNameAndEnding[part] ?? [] where ![".md", ".rst"].contains(Self.ending(of: path)) {
            include(path, isScanned: false)
        }
    }

    private static func ending(of name: String) -> String { name.lastIndex(of: ".").map { String(name[$0...]) } ?? "" }

    private mutating func add(file: String, namedIn origin: String, _ line: String) {
        let isProse = [".md", ".rst"].contains(where: file.hasSuffix)
        // Other files name code only to configure linters and the like.
        guard !isProse, !file.hasSuffix(".py") || origin == "setup.py" else { return }
        // Only pip's lists include further ones.
        let isArchive = Self.archiveEndings.contains(where: file.hasSuffix)
        include(
            file,
            isScanned: !isArchive && ["-r", "-c", "--req", "--con"].contains { Self.hasOption($0, in: line) }
        )
    }

    private mutating func add(folder: String, _ file: String, _ line: String) {
        let prefix = folder.isEmpty ? "" : folder + "/"
        let packaging = (Self.packagingNames + ["Project.toml", "DESCRIPTION"]).map { prefix + $0 }.filter(
            context.isFile
        )
        let isOwn = prefix == DependencyFile.folder(of: file) || folder.isEmpty
        // A folder without code may hold lists whose names setup.py computes.
        if file.hasSuffix("setup.py"), !isOwn, case let inner = context.closure(of: folder),
            !inner.contains(where: { $0.hasSuffix(".py") })
        {
            paths.formUnion(inner)
        }
        if Self.hasOption("-f", in: line) || ["find-links", "registry = ", "url = "].contains(where: line.has),
            packaging.isEmpty || isOwn
        {
            let archives = context.closure(of: folder).filter { Self.archiveEndings.contains(where: $0.hasSuffix) }
            return paths.formUnion(archives + (folder.isEmpty ? [] : [folder]))
        }
        // A project's own files name its folder for many reasons.
        let isList = [".txt", ".in", ".yml", ".yaml"].contains(where: file.hasSuffix)
        guard !packaging.isEmpty, !isOwn || isList || line.has("path = ") && !line.has("pythonpath") else { return }
        readsProject = true
        for path in packaging { include(path, isScanned: true) }
        // Any other install is a copy of the code.
        let marks = ["--editable", "editable = \"", "editable = true", "editable=true", "virtual = ", "members"]
        let isLinked = Self.hasOption("-e", in: line) || marks.contains(where: line.has)
        if !isLinked { paths.formUnion(context.closure(of: folder)) }
    }

    private static func hasOption(_ option: String, in line: String) -> Bool {
        line.words.contains { $0.drop { "\"'[".contains($0) }.hasPrefix(option) }
    }

    /// What may be a path in a line: each word and each quoted text, and the modules that Python imports.
    private static func words(in line: Substring.UTF8View, isPython: Bool) -> [String] {
        let end = line.indices.first { index in
            line[index] == UInt8(ascii: "#") && (index == line.startIndex || line[line.index(before: index)] <= 32)
        }
        let content = line[..<(end ?? line.endIndex)]
        let quoted = content.split(omittingEmptySubsequences: false) {
            $0 == UInt8(ascii: "\"") || $0 == UInt8(ascii: "'")
        }
        .enumerated().filter { !$0.offset.isMultiple(of: 2) && $0.element.contains(32) }.map(\.element)
        let plain = content.split { $0 <= 32 || ##""'#,:;=<>()[]{}"##.utf8.contains($0) }
        var words = (plain + quoted).filter { $0.first != UInt8(ascii: "/") }.map { String(Substring($0)) }
        // pip also takes `-rbase.txt`.
        words += words.filter { $0.hasPrefix("-") && !$0.hasPrefix("--") && $0.count > 2 }.map {
            String($0.dropFirst(2))
        }
        guard isPython, ["from", "import"].contains(words.first) else { return words }
        return words.map { $0.replacing(".", with: "/") }.flatMap { [$0 + ".py", $0 + "/__init__.py"] }
    }
}
