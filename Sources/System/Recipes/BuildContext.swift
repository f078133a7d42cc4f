import DatasetFiles
import Digests
import Glibc
import JobModel

/// The folder that a build sees; its paths are relative, and the folder itself is the empty path.
struct BuildContext {
    private static let linkLimit = 40

    /// The folder's path in the source, with a trailing slash unless it is empty.
    let prefix: String
    private let entries: [String: Manifest.Entry]
    private let deadline: ContinuousClock.Instant

    init(_ manifest: Manifest, folder: String?, timeLimit: Duration) throws {
        deadline = .now + timeLimit
        if let folder, !manifest.entries.contains(where: { $0.path == folder && $0.kind == .folder }) {
            throw RecipeError("the build's files have no such folder; correct `folder`", in: folder)
        }
        let prefix = folder.map { $0 + "/" } ?? ""
        let inner = manifest.entries.lazy.filter { $0.path.utf8.starts(with: prefix.utf8) }
        self.prefix = prefix
        entries = Dictionary(inner.map { (String(Substring($0.path.utf8.dropFirst(prefix.utf8.count))), $0) }) { $1 }
    }

    var paths: Set<String> { Set(entries.keys) }

    /// Whether to give up; searches then end early, and ``digest(of:with:)`` throws, so no key covers too few files.
    ///
    /// The work grows with the product of a recipe's lines and the folder's files.
    var isOverdue: Bool { Task.isCancelled || .now >= deadline }

    func requireTime() throws {
        guard isOverdue else { return }
        try Task.checkCancellation()
        throw RecipeError("reading the build's files takes too long; name fewer paths in them, or ignore more files")
    }

    /// Follows `..` and symbolic links; nil if the path is missing or leaves the context.
    func resolve(_ path: String) -> (path: String, links: [String])? {
        guard !path.hasPrefix("/") else { return nil }
        var pending = path.split(separator: "/").reversed().map(String.init)
        var parts: [String] = []
        var links: [String] = []
        while let name = pending.popLast() {
            if name == "." { continue }
            if name == ".." {
                guard parts.popLast() != nil else { return nil }
                continue
            }
            let next = (parts + [name]).joined(separator: "/")
            guard let entry = entries[next] else { return nil }
            guard entry.kind == .link else {
                parts.append(name)
                continue
            }
            guard links.count < Self.linkLimit, !entry.content.hasPrefix("/") else { return nil }
            links.append(next)
            pending += entry.content.split(separator: "/").reversed().map(String.init)
        }
        return (parts.joined(separator: "/"), links)
    }

    func isFile(_ path: String) -> Bool { resolve(path).flatMap { entries[$0.path] }?.isFile == true }

    /// The file at this path, by default in any case, as Windows and macOS would find it.
    func file(named name: String, inAnyCase: Bool = true) -> String? {
        if isFile(name) { return name }
        guard inAnyCase else { return nil }
        let wanted = name.lowercased()
        return entries.keys.filter { $0.utf8.count == name.utf8.count && $0.lowercased() == wanted && isFile($0) }.min()
    }

    /// Whether the entry is a folder itself, and no link to one.
    func isRealFolder(_ path: String) -> Bool { entries[path]?.kind == .folder }

    /// The paths that give `path` its content: itself, what is below it, and the links on the way.
    func closure(of path: String) -> Set<String> { closure(of: [path]) }

    func closure(of roots: [String]) -> Set<String> {
        var found: Set<String> = []
        var pending = roots
        while !isOverdue, let next = pending.popLast() {
            guard let (target, links) = resolve(next) else { continue }
            if target.isEmpty { return paths }
            found.formUnion(links)
            guard found.insert(target).inserted, entries[target]?.kind == .folder else { continue }
            let start = Array((target + "/").utf8)
            for (inner, entry) in entries where inner.utf8.starts(with: start) {
                if found.insert(inner).inserted, entry.kind == .link { pending.append(inner) }
            }
        }
        return found
    }

    /// The paths that a source of COPY may stand for; a pattern is matched loosely, so that no file is missed.
    func matches(of source: String) -> [String] {
        let parts = source.split(separator: "/").filter { $0 != "." }
        if parts.isEmpty || parts.contains("..") || isOverdue { return ["."] }
        let path = parts.joined(separator: "/")
        guard let first = path.firstIndex(where: "*?[".contains), let last = path.lastIndex(where: "*?[]".contains)
        else { return [path] }
        return entries.keys.filter { $0.hasPrefix(path[..<first]) && $0.hasSuffix(path[last...].dropFirst()) }
    }

    /// Reads a text file of at most `limit` bytes.
    func text(of path: String, limit: Int = 1 << 20, _ read: (String) async throws -> [UInt8]) async throws -> String {
        guard let entry = resolve(path).flatMap({ entries[$0.path] }), entry.isFile else {
            throw RecipeError("the build's files have no such file; check its name and the ignore rules", in: path)
        }
        guard entry.size <= limit else {
            throw RecipeError("it is larger than \(limit >> 20) MiB; shorten it", in: path)
        }
        let bytes = try await read(entry.path)
        do { return try TextDecoder.read(bytes) } catch {
            throw RecipeError(error.message, in: path, line: error.position.line)
        }
    }

    /// The SHA-256 of some texts, and of the names and content of some paths.
    func digest(of paths: Set<String>, with texts: [String]) throws -> String {
        try requireTime()
        let digest = try RunningDigest()
        digest.update(Array(texts.map { "\($0.utf8.count):\($0)" }.joined().utf8))
        for path in paths.sorted() {
            guard let entry = entries[path] else { continue }
            digest.update(Array("\0\(entry.kind.rawValue)\0\(path)\0\(entry.content)".utf8))
        }
        return digest.text()
    }

    /// The entries of a manifest that these paths need, with the folders above them.
    func entries(for paths: Set<String>, of manifest: Manifest) -> [Manifest.Entry] {
        var kept: Set<String> = []
        for path in paths.map({ prefix + $0 }) + [String(prefix.dropLast())] {
            var next: String? = path
            while let current = next, kept.insert(current).inserted { next = Manifest.split(current).folder }
        }
        return manifest.entries.filter { kept.contains($0.path) }
    }
}

extension StringProtocol {
    var trimmed: String {
        String(String(drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed()))
    }

    var words: [String] { split(whereSeparator: \.isWhitespace).map { String($0) } }
}

extension String {
    var lines: [Substring] {
        utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).map(Substring.init)
    }

    /// The words of a list with comments, each with its line.
    var listedWords: [(word: String, line: Int)] {
        lines.enumerated().flatMap { index, line in line.prefix { $0 != "#" }.words.map { ($0, index + 1) } }
    }

    /// Like `contains`, but on bytes, which is fast enough for a lock file of some megabytes.
    func has(_ part: String) -> Bool { unsafe strstr(self, part) != nil }
}
