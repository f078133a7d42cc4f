internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// The files that a fetch would replace although no fetch wrote them as they are.
package struct FetchConflict: Error, CustomStringConvertible {
    /// The paths within the target.
    package let paths: [String]

    package var description: String { "the results would replace your own files or changes: \(shortList(paths))" }
}

/// Merges a version into a user's folder, which may hold other files.
///
/// Files are downloaded beside the ``FetchRecord``, and renamed when all are verified. What they displace is moved
/// to ``PreviousFiles``. No link is followed.
package final class FetchTarget {
    /// An entry to write, and what was in its place when the fetch was planned.
    private struct Change {
        let index: Int
        let before: FileSystem.Status?
    }

    private static let lockSeconds = 60

    private let root: PathDescriptor
    private let folder: SourceFolder
    private let manifest: Manifest
    private let run: FetchedRun
    /// The folder of the record, locked against other fetches.
    private let lock: OwnedDescriptor
    private var record: FetchRecord
    private var changes: [Change] = []
    /// The files of earlier fetches that the version has too.
    private var shared: [String] = []
    /// The user's own files that the version has with the same content and a later time, such as a stamp of make.
    private var touched: [String] = []
    /// The other files of the results that this one takes the place of, unless they were edited.
    private var stale: [(path: String, status: FileSystem.Status)] = []
    private var replacesEdits = false
    private var staging: TargetFolder?

    /// How many files and links are already as the version has them.
    package private(set) var unchangedCount = 0
    /// The folder, within the target, to which files were moved aside; nil if none were.
    package private(set) var previousFolder: String?
    /// A note about the entries that are never written.
    package private(set) var warning: String?

    /// Compares the version with the folder, which is created if it is missing.
    ///
    /// - Throws: ``FetchConflict`` unless `overwrites` is set, ``GoodResultInPlace``, or ``ContentError``.
    package init(_ path: String, manifest: Manifest, of run: FetchedRun, overwrites: Bool) throws {
        let isNew = !FileSystem.exists(path)
        try FileSystem.createFolder(path)
        root = try PathDescriptor(path)
        folder = SourceFolder(root)
        self.manifest = manifest
        self.run = run
        lock = try Self.lock(root, named: path)
        record = FetchRecord(in: "/proc/self/fd/\(lock.rawValue)")
        if isNew { record.folders.insert("") }
        try plan(overwrites: overwrites)
    }

    private var recordFolder: String { "/proc/self/fd/\(lock.rawValue)" }

    /// How many files and links are written.
    package var writtenCount: Int { changes.count { manifest.entries[$0.index].kind != .folder } }

    /// Returns the files to download, without those of an interrupted fetch, and the writer that takes them.
    package func prepare() throws -> (missing: Selection, writer: ContentWriter) {
        // Staged files are numbered, so that nothing of the version's tree is made before it is complete.
        let files = changes.map(\.index).filter { manifest.entries[$0].isFile }
        let staged = try Manifest(
            entries: files.map { index in
                var entry = manifest.entries[index]
                entry.path = Self.stagedName(index)
                return entry
            }
        )
        let name = "part-\(staged.digest.prefix(12))"
        for other in try FileSystem.list(recordFolder) where other.hasPrefix("part-") {
            let path = "\(recordFolder)/\(other)"
            if other != name || FileSystem.status(path)?.kind != .folder { try FileSystem.removeAll(path) }
        }
        let target = TargetFolder(root: "\(recordFolder)/\(name)", manifest: staged)
        guard unsafe mkdir(target.root, 0o777) == 0 || errno == EEXIST else {
            throw SystemError.last("create", FetchRecord.folderName)
        }
        staging = target
        let missing = try target.prepare()
        let selection = Selection(indices: missing.indices.map { files[$0] }, offset: missing.offset)
        return (selection, ContentWriter(missing, into: target))
    }

    /// Moves the downloaded files into place.
    package func finish() throws {
        guard let staging else { return }
        // The staging folder shows what the user's umask allows.
        let allowedMode = FileSystem.status(staging.root)?.mode ?? 0o700
        let result = Result {
            let previous = try moveAsideEarlierResult()
            for change in changes {
                let entry = manifest.entries[change.index]
                let staged = "\(staging.root)/\(Self.stagedName(change.index))"
                try inPlace(of: entry.path) { place in
                    let status = FileSystem.status(place)
                    if status?.kind == .folder, entry.kind == .folder { return }
                    guard status == change.before else {
                        throw ContentError("it has changed during the download; fetch again", path: entry.path)
                    }
                    if status != nil { try previous?.take(place, as: entry.path) }
                    try put(entry, from: staged, at: place, allowedMode)
                    if let time = entry.modified { FileSystem.setModificationTime(time, of: place) }
                }
                if entry.kind == .folder {
                    record.files[entry.path] = nil
                    record.folders.insert(entry.path)
                } else if change.before == nil || record.files[entry.path] != nil {
                    // A file of the user that is overwritten stays theirs, and so part of their project.
                    record.files[entry.path] = entry.content
                    record.assign(entry.path, to: run)
                }
            }
            guard run.isGood, run.isWhole else { return }
            for path in shared { record.assign(path, to: run) }
            let unchanged = Set(shared + touched)
            for entry in manifest.entries where unchanged.contains(entry.path) {
                guard let time = entry.modified else { continue }
                try inPlace(of: entry.path) { FileSystem.setModificationTime(time, of: $0) }
            }
        }
        record.prune(in: root.path)
        try record.write(in: recordFolder)
        try result.get()
        try FileSystem.removeAll(staging.root)
    }

    /// Moves aside the files that only the earlier result has; nil if this fetch displaces nothing.
    private func moveAsideEarlierResult() throws -> PreviousFiles? {
        guard !stale.isEmpty || changes.contains(where: { $0.before != nil }) else { return nil }
        let previous = try PreviousFiles(in: recordFolder, before: run, isDisposable: stale.isEmpty && !replacesEdits)
        previousFolder = "\(FetchRecord.folderName)/\(previous.name)"
        for path in shared where run.isWhole { try inPlace(of: path) { try previous.copy($0, as: path) } }
        for (path, status) in stale {
            try inPlace(of: path) { if FileSystem.status($0) == status { try previous.take($0, as: path) } }
        }
        let needed = Set(manifest.entries.map(\.path))
        var parents = Set(stale.compactMap { Manifest.split($0.path).folder })
        while !parents.isEmpty {
            let emptied = parents.filter { path in
                record.folders.contains(path) && !needed.contains(path)
                    && (try? inPlace(of: path) { unsafe rmdir($0) }) == 0
            }
            parents = Set(emptied.compactMap { Manifest.split($0).folder })
        }
        return previous
    }

    /// Finds the results that this one takes the place of: those with a path in common, and failed ones beside it.
    ///
    /// Runs that write different files into one folder, as in a sweep, therefore keep them.
    private func planEarlierResults() throws {
        let paths = Set(manifest.entries.filter { $0.kind != .folder }.map(\.path))
        let tops = Set(paths.map(FetchRecord.top))
        let neighbours = record.files.keys.filter {
            record.run(of: $0) != run.id && tops.contains(FetchRecord.top(of: $0)) && status(of: $0) != nil
        }
        func hasFailed(_ path: String) -> Bool { record.failedRuns?.contains(record.run(of: path)) == true }
        if !run.isGood, !changes.isEmpty, !neighbours.allSatisfy(hasFailed) { throw GoodResultInPlace() }
        guard run.isWhole else { return }
        let runs = Set(neighbours.filter { hasFailed($0) || run.isGood && paths.contains($0) }.map(record.run(of:)))
        let entries = Set(manifest.entries.map(\.path))
        for (path, fetched) in record.files where runs.contains(record.run(of: path)) && !entries.contains(path) {
            if let status = status(of: path), content(of: path, status) == fetched { stale.append((path, status)) }
        }
    }

    private func status(of path: String) -> FileSystem.Status? { try? inPlace(of: path) { FileSystem.status($0) } }

    private func plan(overwrites: Bool) throws {
        var conflicts: [String] = []
        var skipped: [String] = []
        var skippedFolders: Set<String> = []
        var newFolders: Set<String> = []
        for (index, entry) in manifest.entries.enumerated() {
            let (parent, name) = Manifest.split(entry.path)
            let isInSkipped = parent.map(skippedFolders.contains) == true
            // git runs programs that files in `.git` name.
            if isInSkipped || [".git", FetchRecord.folderName].contains(name.lowercased()) || entry.leadsOut {
                if !isInSkipped { skipped.append(entry.path) }
                skippedFolders.insert(entry.path)
                continue
            }
            let status =
                parent.map(newFolders.contains) == true ? nil : try inPlace(of: entry.path) { FileSystem.status($0) }
            if status?.kind == .folder {
                if entry.kind == .folder { continue }
                throw ContentError("the results have a file where you have a folder; move it away", path: entry.path)
            }
            if let status {
                let content = content(of: entry.path, status)
                if content == entry.content, (status.kind == .file) == entry.isFile {
                    unchangedCount += 1
                    if record.files[entry.path] == content {
                        shared.append(entry.path)
                    } else if let time = entry.modified, time > status.modified {
                        touched.append(entry.path)
                    }
                    continue
                }
                if content == nil || content != record.files[entry.path] {
                    // The job has only returned what it was given, so the local file is the newer one.
                    if entry.kind != .folder, run.inputs[entry.path] == entry.content { continue }
                    conflicts.append(entry.path)
                }
            }
            if entry.kind == .folder { newFolders.insert(entry.path) }
            changes.append(Change(index: index, before: status))
        }
        try planEarlierResults()
        replacesEdits = !conflicts.isEmpty
        guard conflicts.isEmpty || overwrites else { throw FetchConflict(paths: conflicts) }
        if !skipped.isEmpty { warning = "\(shortList(skipped)): .git, .godwit and links that lead out are not fetched" }
    }

    /// The digest or link target of what is at a path; nil if it has none that can be read.
    private func content(of path: String, _ status: FileSystem.Status) -> String? {
        if status.kind == .symbolicLink { return try? inPlace(of: path) { FileSystem.linkTarget($0) } }
        let local = Manifest.Entry(.file, path: path, size: status.size.rawValue)
        return status.kind == .file ? try? folder.hashed([local]) { _ in }[0].content : nil
    }

    private func inPlace<Value: Sendable>(of path: String, _ body: (String) throws -> Value) throws -> Value {
        try ContentError.redactingPath(path) {
            try folder.inParent(of: path) { try body("/proc/self/fd/\($0)/\($1)") }
        }
    }

    private func put(_ entry: Manifest.Entry, from staged: String, at place: String, _ allowedMode: UInt32) throws {
        guard entry.isFile else {
            let result = entry.kind == .folder ? unsafe mkdir(place, 0o777) : unsafe symlink(entry.content, place)
            guard result == 0 else { throw SystemError.last("create", place) }
            return
        }
        let mode = allowedMode & (entry.kind == .executable ? 0o777 : 0o666)
        _ = unsafe chmod(staged, mode)
        if unsafe rename(staged, place) == 0 { return }
        guard errno == EXDEV else { throw SystemError.last("replace", place) }
        // The folder is a mount point.
        let copy = "\(FileSystem.parent(of: place))/.godwit-\(UInt64.random(in: 0 ... .max))"
        defer { _ = unsafe unlink(copy) }
        let file = try FileSystem.create(copy, mode: mode)
        try OwnedDescriptor(opening: staged, O_RDONLY).copy(to: file, path: place)
        try FileSystem.move(copy, to: place, durably: false)
    }

    /// A name that sorts as its index does.
    private static func stagedName(_ index: Int) -> String { "\(Manifest.entryLimit + index)" }

    private static func lock(_ root: PathDescriptor, named name: String) throws -> OwnedDescriptor {
        let shown = "\(name)/\(FetchRecord.folderName)"
        let path = "\(root.path)/\(FetchRecord.folderName)"
        guard unsafe mkdir(path, 0o700) == 0 || errno == EEXIST else { throw SystemError.last("create", shown) }
        guard FileSystem.status(path)?.kind == .folder else { throw ContentError("\(shown) is no folder; remove it") }
        let folder = try ContentError.redactingPath(shown) {
            try OwnedDescriptor(opening: path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
        }
        var waits = 0
        // Some network file systems cannot lock a folder, and answer with another error.
        while flock(folder.rawValue, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK {
            guard waits < lockSeconds * 10 else { throw ContentError("another fetch writes to \(name); wait for it") }
            waits += 1
            usleep(100_000)
        }
        if case let ignore = "/proc/self/fd/\(folder.rawValue)/.gitignore", FileSystem.status(ignore) == nil {
            try FileSystem.create(ignore, mode: 0o644).write(Array("*\n".utf8))
        }
        return folder
    }
}
