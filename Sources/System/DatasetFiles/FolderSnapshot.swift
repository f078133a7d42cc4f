internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// The files of a user's folder that an upload sends, with their digests.
package struct FolderSnapshot: Sendable {
    private static let largeBytes: Int64 = 256 << 20
    /// An ignored folder with this much may be the program's data.
    private static let notableBytes: Int64 = 10 << 20

    package let manifest: Manifest
    package let folder: SourceFolder
    private let root: PathDescriptor
    /// The modification times of the files when they were listed.
    private let stamps: [String: String]

    /// Lists and reads a folder; `cacheFolder` remembers the digests of a project's large files.
    ///
    /// - Throws: ``ContentError``, also if no file is left.
    package init(
        _ path: String,
        rules: UploadRules,
        cacheFolder: String? = nil,
        report: (TransferEvent) -> Void = { _ in }
    ) throws {
        guard FileSystem.status(path, followingLinks: true)?.kind == .folder else {
            throw ContentError("\(path) is not a folder on this machine")
        }
        root = try ContentError.redactingPath(path) { try PathDescriptor(path) }
        folder = SourceFolder(root, allowsGrowth: rules.isWorkingFolder)
        let filter = try UploadFilter(root, rules: rules)
        var cache = DigestCache(in: rules.isWorkingFolder ? cacheFolder : nil, for: root)
        var keys: [String: String] = [:]
        var entries: [Manifest.Entry]
        do {
            entries = try folder.list { path, entry in
                guard try filter.includes(path, entry.status) else { return false }
                keys[path] = cache.key(for: entry)
                return true
            }
            entries = try Self.checkingLinks(entries, in: path, realPath: root.realPath, rules)
            for index in entries.indices {
                if let digest = keys[entries[index].path].flatMap({ cache[$0] }) { entries[index].content = digest }
            }
            for warning in Self.warnings(about: entries, in: path, filter, rules) { report(.warning(warning)) }
            entries = try Self.hashed(entries, in: folder, at: root, rules, report)
        } catch let error as ContentError where error.path != nil && rules.isWorkingFolder {
            throw ContentError("\(error); to leave it out, name it in .godwitignore", path: error.path)
        }
        for entry in entries { if let key = keys[entry.path] { cache[key] = entry.content } }
        cache.save()
        let fetched = entries.filter { filter.fetched[$0.path] == $0.content }.map(\.path)
        if let first = fetched.first {
            let line = "!/" + String(decoding: PathPatterns.names(of: first)[0], as: UTF8.self)
            report(
                .warning("fetched results are not uploaded (\(shortList(fetched))); \(line) in .godwitignore adds them")
            )
        }
        entries = Self.keeping(entries) {
            $0.kind == .folder ? !filter.optionalFolders.contains($0.path) : filter.fetched[$0.path] != $0.content
        }
        stamps = Dictionary(entries.filter(\.isFile).map { ($0.path, $0.stamp) }) { $1 }
        if case .buildContext = rules { for index in entries.indices { entries[index].stamp = "" } }
        // A folder can be a target of make too.
        for index in entries.indices where rules.isProject && entries[index].kind == .folder {
            let status = FileSystem.status("\(root.path)/\(entries[index].path)")
            entries[index].stamp = status.map { "\($0.modified.rawValue)" } ?? ""
        }
        manifest = try Manifest(entries: entries)
        guard manifest.fileCount == 0 else { return }
        let question =
            rules == .everything(except: []) && filter.credentialPaths.isEmpty
            ? "; is it mounted?" : " that are not ignored or excluded"
        throw ContentError("\(path) has no files\(question)")
    }

    private init(_ other: Self, manifest: Manifest) {
        self.manifest = manifest
        folder = other.folder
        root = other.root
        stamps = other.stamps
    }

    /// The snapshot with only some files and links, and their folders.
    package func keeping(_ isKept: (String) -> Bool) throws -> FolderSnapshot {
        try Self(self, manifest: Manifest(entries: Self.keeping(manifest.entries) { isKept($0.path) }))
    }

    /// Reads a file of the snapshot that has at most `limit` bytes.
    package func read(_ path: String, limit: Int) throws -> [UInt8] {
        guard let index = manifest.entries.firstIndex(where: { $0.path == path && $0.isFile }) else {
            throw ContentError("there is no such file, or it is ignored", path: path)
        }
        guard manifest.entries[index].size <= limit else {
            throw ContentError("it is larger than \(ByteCount.bytes(Int64(limit)))", path: path)
        }
        guard manifest.entries[index].size > 0 else { return [] }
        let reader = ContentReader(Selection(indices: [index]), of: manifest, in: folder)
        var bytes: [UInt8] = []
        while let piece = try reader.next() { bytes += piece }
        return bytes
    }

    /// The folder's absolute path.
    package var path: String? { root.realPath }

    /// The output of `git describe --long` in the folder; nil if it is in no repository with a tag.
    package var gitVersion: String? { root.realPath.flatMap(GitRepository.version) }

    /// The files that have changed or gone since they were read.
    package var changedPaths: [String] {
        manifest.entries.filter { $0.isFile && Self.current($0, at: root)?.stamp != stamps[$0.path] }.map(\.path)
    }

    /// The entries that pass a test, and the folders that hold them.
    static func keeping(_ entries: [Manifest.Entry], where isKept: (Manifest.Entry) -> Bool) -> [Manifest.Entry] {
        var parents: Set<String> = []
        var kept: [Manifest.Entry] = []
        for entry in entries.reversed() where isKept(entry) || entry.kind == .folder && parents.contains(entry.path) {
            if let parent = Manifest.split(entry.path).folder { parents.insert(parent) }
            kept.append(entry)
        }
        return kept.reversed()
    }

    /// A file's entry as it would be listed now; nil if it is no file any more.
    private static func current(_ entry: Manifest.Entry, at root: PathDescriptor) -> Manifest.Entry? {
        guard let status = FileSystem.status("\(root.path)/\(entry.path)"), status.kind == .file else { return nil }
        return Manifest.Entry(
            entry.kind,
            path: entry.path,
            size: status.size.rawValue,
            stamp: "\(status.modified.rawValue)"
        )
    }

    private static func hashed(
        _ entries: [Manifest.Entry],
        in folder: SourceFolder,
        at root: PathDescriptor,
        _ rules: UploadRules,
        _ report: (TransferEvent) -> Void
    ) throws -> [Manifest.Entry] {
        let total: Int64 = entries.reduce(0) { $1.content.isEmpty ? $0 &+ $1.size : $0 }
        var done = Int64(0)
        func hashed(_ entry: Manifest.Entry) throws -> Manifest.Entry {
            try folder.hashed([entry]) { report(.progress(.reading, doneBytes: done + $0, totalBytes: total)) }[0]
        }
        return try entries.compactMap { entry in
            guard entry.isFile, entry.content.isEmpty else { return entry }
            defer { done += entry.size }
            do { return try hashed(entry) } catch  where rules.isWorkingFolder {
                // Editors and running programs replace and delete files at any time.
                return try current(entry, at: root).map(hashed)
            }
        }
    }

    /// Refuses links that lead out of the folder: their targets may be private, yet a program may need them.
    private static func checkingLinks(
        _ entries: [Manifest.Entry],
        in path: String,
        realPath: String?,
        _ rules: UploadRules
    ) throws -> [Manifest.Entry] {
        let direct = entries.map { entry in
            entry.leadsOut ? realPath.flatMap { Self.direct(entry, within: $0) } ?? entry : entry
        }
        let outer = direct.filter(\.leadsOut).map(\.path)
        guard !outer.isEmpty else { return direct }
        throw ContentError(
            "these links lead out of \(path): \(shortList(outer)); leave them out "
                + (rules.isWorkingFolder ? "in .godwitignore" : "with --exclude")
                + ", or upload a copy made with `cp -rL`"
        )
    }

    /// The link with a direct, relative target, if one that is absolute or has a `..` ends within the folder `root`.
    private static func direct(_ link: Manifest.Entry, within root: String) -> Manifest.Entry? {
        let isAbsolute = link.content.utf8.first == UInt8(ascii: "/")
        let start = isAbsolute ? "" : "\(root)/\(Manifest.split(link.path).folder ?? "")"
        var names = PathPatterns.names(of: "\(start)/\(link.content)")
        if let last = names.lastIndex(of: Array("..".utf8)) {
            let folder = try? PathDescriptor("/" + PathPatterns.path(of: names[...last]))
            guard let resolved = folder?.realPath else { return nil }
            names.replaceSubrange(...last, with: PathPatterns.names(of: resolved))
        }
        let inside = PathPatterns.names(of: root)
        guard names.starts(with: inside) else { return nil }
        let up = String(repeating: "../", count: PathPatterns.names(of: link.path).count - 1)
        return Manifest.Entry(
            .link,
            path: link.path,
            content: "./" + up + PathPatterns.path(of: names[inside.count...])
        )
    }

    /// Whether a folder has many bytes or many files; it stops reading as soon as that is clear.
    private static func isLarge(_ folder: String) -> Bool {
        var pending = [folder]
        var bytes = Int64(0)
        var count = 0
        while let next = pending.popLast(), bytes < notableBytes, count < 1000 {
            let status = FileSystem.status(next)
            if status?.kind == .file { bytes += status?.size.rawValue ?? 0 }
            guard status?.kind == .folder, let names = try? FileSystem.list(next) else { continue }
            count += names.count
            pending += names.prefix(1000).map { "\(next)/\($0)" }
        }
        return bytes >= notableBytes || count >= 1000
    }

    private static func warnings(
        about entries: [Manifest.Entry],
        in path: String,
        _ filter: UploadFilter,
        _ rules: UploadRules
    ) -> [String] {
        guard rules.isWorkingFolder else { return filter.note(about: path, option: "--exclude").map { [$0] } ?? [] }
        let large = entries.filter { $0.size > largeBytes && filter.fetched[$0.path] == nil }
            .map { "\($0.path) (\(ByteCount.bytes($0.size)))" }
        let notes = [
            (filter.credentialPaths, "not uploaded, since they may hold secrets; see `godwit secret set`"),
            (
                filter.ignoredFolders.prefix(100).filter { isLarge("\(path)/\($0)") }.map { $0 + "/" }
                    + filter.ignoredFiles.filter { $1.bytes >= notableBytes || $1.count >= 1000 }.keys,
                "not uploaded, since git ignores it; name it in .godwitignore, with ! to add it, or without to end this note"
            ),
            (filter.specialPaths, "sockets, pipes and devices are not uploaded"),
            (large, "each run copies all files; make large ones a dataset, and name them in .godwitignore"),
        ]
        return notes.filter { !$0.0.isEmpty }.map { "\(shortList($0.0)): \($0.1)" }
    }
}
