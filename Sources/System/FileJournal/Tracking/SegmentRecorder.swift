internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// Writes one journal segment for one mount, recording the state of each path before the job can change it.
final class SegmentRecorder {
    private enum Limit {
        static let paths = 250_000
        /// The maximum number of entries in one listed folder, not counting the job's own files.
        static let folder = 5000
        /// The maximum number of entries in all listings together.
        static let listings = 100_000
        /// Folders in which the job only reads are listed until this many entries are recorded.
        static let inputListings = 20_000
        /// The number of entries that a checkpoint lists outside the job's working folders.
        static let scan = 1000
        /// The number of the job's closed files whose content a checkpoint protects against deletion.
        static let protectedFiles = 256
        /// An empty file younger than this many nanoseconds is assumed to have been created by the current open.
        static let creationAge: Int64 = 10_000_000_000
    }

    let writer: SegmentWriter
    private(set) var jobFiles: JobFiles
    /// Folders that were too large to list.
    private var oversizedFolders: Set<MountPath>
    private let tree: MountTree
    private let events: FileEvents?
    private var content: SavedContent
    private var sessions: WriteSessions?
    private var seenEntries: [MountPath: FileEntry] = [:]
    private var firstVersions: [FileID: FileVersion] = [:]
    private var subfolders: [MountPath: [MountPath]] = [:]
    private var workFolders: Set<MountPath> = []
    private var readFiles: Set<FileID> = []
    private var createdFiles: Set<FileID> = []
    private var writes: [FileID: WriteAccess] = [:]
    private var appendedFiles: Set<FileID> = []
    private var writtenByOthers: Set<FileID> = []
    private var openedByOtherWriters: Set<FileID> = []
    private var hasGap = false
    private var hasRun = false

    /// Creates a recorder.
    ///
    /// Without `events`, it records only the state at the checkpoint.
    init(_ writer: SegmentWriter, tree: MountTree, events: FileEvents?, jobFiles: JobFiles, after: SegmentRecorder?) {
        self.writer = writer
        self.tree = tree
        self.events = events
        self.jobFiles = jobFiles
        oversizedFolders = after?.oversizedFolders ?? []
        sessions = tree.isNetwork ? WriteSessions() : nil
        content = SavedContent(writer, holdsFiles: sessions == nil)
    }

    // MARK: The baseline

    /// Records the state of the mount while the job is frozen, and returns the files to flush.
    func recordBaseline(_ open: [(path: MountPath, use: UsedFile.Use)]) -> [OpenFile] {
        observe(.top)
        let folders = jobFiles.recentFolders.filter { observe($0)?.kind == .folder }
        for folder in folders { addWorkFolder(folder, isNew: false) }
        for (path, use) in open where use == .workingDirectory && observe(path) != nil { addWorkFolder(path) }
        scan()
        for entry in seenEntries.values where jobFiles.inputs.contains(entry.id) { add(.input(entry.id)) }
        let own = recordOwnFiles()
        jobFiles.prune(keeping: Set(own.map(\.entry.id)), folders: jobFiles.recentFolders.filter(workFolders.contains))
        var files: [MountPath: OpenFile] = [:]
        for (path, use) in open {
            guard let entry = observe(path) else { continue }
            if entry.kind == .folder {
                list(path)
            } else if entry.kind == .file {
                guard let file = files[path] ?? (try? tree.open(path)) else {
                    recordGap()
                    continue
                }
                add(.open(entry.id))
                let access = Self.access(use, to: entry)
                record(file, entry, at: path, access: access)
                guard access != nil else { continue }
                files[path] = file
                if sessions != nil { add(.unwatched(entry.id)) }
            }
        }
        for (path, entry) in own.prefix(Limit.protectedFiles) where files[path] == nil {
            guard let file = try? tree.open(path, id: entry.id) else { continue }
            content.protect(file, as: entry.version, mayCopy: content.allowsCheckpointCopies)
            recordTailHash(file, entry.version)
            // On NFS, the file was already flushed when the job closed it.
            if sessions == nil { files[path] = file }
        }
        add(.resumed)
        return Array(files.values)
    }

    /// Watches the job's recently written files again after a restore or migration; earlier segments already describe
    /// the mount.
    func resumeWatches() {
        for (id, own) in jobFiles.files where own.ownership.contains(.active) {
            if (try? tree.open(own.path, id: id)).map({ events?.setWatched($0, true) }) != true { add(.unwatched(id)) }
        }
    }

    private static func access(_ use: UsedFile.Use, to entry: FileEntry) -> WriteAccess? {
        switch use {
        case .descriptor(let flags, let position): WriteAccess(flags: flags, isAtEnd: position >= entry.size)
        case .mapping(let isWritten): isWritten ? .maps : nil
        case .workingDirectory: nil
        }
    }

    /// Lists folders breadth first, from the job's folders and then from the top, so that a small mount is fully known.
    private func scan() {
        var queue = workFolders.sorted()[...]
        var rest: [MountPath] = seenEntries[.top]?.kind == .folder ? [.top] : []
        var visited: Set<MountPath> = []
        var remainingEntries = Limit.scan
        while remainingEntries > 0, let folder = queue.popFirst() ?? rest.popLast() {
            guard visited.insert(folder).inserted else { continue }
            let count = seenEntries.count
            list(folder, limit: remainingEntries)
            // Charge a folder that was too large to list against the budget too.
            remainingEntries -= subfolders[folder] == nil ? Limit.scan / 4 : max(1, seenEntries.count - count)
            queue += subfolders[folder] ?? []
        }
    }

    /// Records the job's files that still exist, and returns them, most recently written first.
    private func recordOwnFiles() -> [(path: MountPath, entry: FileEntry)] {
        let paths = Dictionary(seenEntries.map { ($1.id, $0) }) { first, _ in first }
        return jobFiles.recentFiles.compactMap { id, own in
            let path = paths[id] ?? own.path
            let isListed = path.parent.map { subfolders[$0] != nil } ?? false
            guard let entry = isListed ? seenEntries[path] : observe(path), entry.id == id else { return nil }
            add(.owned(path, id, own.ownership))
            return (path, entry)
        }
    }

    // MARK: Events

    /// Handles an open(2) in which the job is blocked.
    ///
    /// The call may have created the file, but has not truncated it yet.
    func handleOpen(_ file: OpenFile, at path: MountPath, flags: Int32?) {
        hasRun = true
        guard seenEntries.count + createdFiles.count < Limit.paths, let entry = metadata(file) else {
            return recordGap()
        }
        guard entry.kind == .file else { return list(path) }
        // Without flags, the job was killed during this open, so assume that it may have created the file.
        let flags = flags ?? O_RDONLY | O_CREAT
        if flags & O_CREAT != 0, isNew(entry), createdFiles.insert(entry.id).inserted { add(.created(path, entry.id)) }
        let isCreated = createdFiles.contains(entry.id)
        if !isCreated { recordEntry(entry, at: path) }
        let access = WriteAccess(flags: flags)
        record(file, entry, at: path, access: access ?? (isCreated && writes[entry.id] == nil ? .extends : nil))
        if access != nil, sessions?.open(entry.version, at: MonotonicClock.nanoseconds()) == true {
            recordForeignWrite(to: entry.id)
        }
    }

    func handleClose(_ file: OpenFile) {
        guard let entry = metadata(file) else { return }
        sessions?.close(entry.version, at: MonotonicClock.nanoseconds())
    }

    func recordForeignWrite(to id: FileID) {
        if jobFiles.files[id] != nil, writtenByOthers.insert(id).inserted {
            add(.shared(id, time: WallClock.now().rawValue))
        }
    }

    func recordForeignClose(of id: FileID) {
        if jobFiles.files[id] != nil, openedByOtherWriters.insert(id).inserted { add(.exposed(id)) }
    }

    func recordGap() { if !exchange(&hasGap, with: true) { add(.gap) } }

    func saveDeletedFiles() { content.saveDeletedFiles() }

    /// Saves deleted files and writes the summary records, without ending the segment.
    func summarize() {
        content.saveDeletedFiles()
        for record in sessions?.summary ?? [] { add(record) }
        writer.flush()
    }

    func finish() {
        summarize()
        add(.end(time: WallClock.now().rawValue))
        writer.flush()
    }

    /// Reads a file's metadata; switching to the job's credentials is slow, so only network mounts do it.
    private func metadata(_ file: OpenFile) -> FileEntry? {
        try? sessions == nil ? file.entry() : tree.asUser { try file.entry() }
    }

    private func isNew(_ entry: FileEntry) -> Bool {
        guard entry.size == 0, jobFiles.files[entry.id] == nil, firstVersions[entry.id] == nil else { return false }
        return (entry.birthTime == 0 ? entry.version.modified : entry.birthTime) > WallClock.now().rawValue
            - Limit.creationAge
    }

    private func record(_ file: OpenFile, _ entry: FileEntry, at path: MountPath, access: WriteAccess?) {
        let id = entry.id
        let earlier = writes[id]
        guard let access else {
            guard earlier == nil, readFiles.insert(id).inserted else { return }
            add(.read(id))
            // Jobs often write results beside their inputs, so list the folder before the first result appears.
            if let folder = path.parent, seenEntries.count < Limit.inputListings { list(folder) }
            if tree.mayRead(entry, at: path) { content.protect(file, as: entry.version) }
            return
        }
        if earlier == nil, events?.setWatched(file, true) != true { add(.unwatched(id)) }
        guard earlier != access else { return }
        if let earlier, earlier > access {
            // Still record a first append, which matters if others append to the file too.
            if access == .appends, appendedFiles.insert(id).inserted { add(.writes(path, entry.version, access)) }
            return
        }
        writes[id] = access
        add(.writes(path, entry.version, access))
        if let folder = path.parent { addWorkFolder(folder) }
        // A file that has only grown still begins with its first version.
        guard !createdFiles.contains(id), earlier ?? .appends <= .extends, tree.mayRead(entry, at: path) else { return }
        let version = earlier == nil ? entry.version : firstVersions[id] ?? entry.version
        if access <= .extends { content.protect(file, as: version) } else { content.save(file, as: version) }
        if access <= .probablyExtends { recordTailHash(file, version) }
    }

    private func recordTailHash(_ file: OpenFile, _ version: FileVersion) {
        if let hash = try? file.tailHash(before: version.size) { add(.sampled(version, hash: hash)) }
    }

    // MARK: Listings

    /// Marks a working folder and lists it with its ancestors, because renames and deletions cause no events.
    private func addWorkFolder(_ folder: MountPath, isNew: Bool = true) {
        if isNew { jobFiles.update(from: .worksIn(folder)) }
        guard workFolders.insert(folder).inserted else { return }
        writer.add(.worksIn(folder))
        for path in folder.ancestors.reversed() + [folder] { list(path) }
    }

    private func list(_ folder: MountPath, limit: Int? = nil) {
        guard subfolders[folder] == nil, !oversizedFolders.contains(folder), seenEntries.count < Limit.listings else {
            return
        }
        observe(folder)
        guard let entries = try? tree.list(folder, limit: limit ?? Limit.folder + jobFiles.files.count) else {
            if limit == nil, seenEntries[folder] != nil, oversizedFolders.count < Limit.folder {
                oversizedFolders.insert(folder)
            }
            return
        }
        for (path, entry) in entries { recordEntry(entry, at: path, isListing: true) }
        subfolders[folder] = entries.filter { $0.entry.kind == .folder }.map(\.path)
        add(.modified(folder, time: (try? tree.entry(folder))?.version.modified ?? .max))
        add(.listed(folder))
    }

    @discardableResult
    private func observe(_ path: MountPath) -> FileEntry? {
        if seenEntries[path] == nil, let entry = try? tree.entry(path) { recordEntry(entry, at: path) }
        return seenEntries[path]
    }

    private func recordEntry(_ entry: FileEntry, at path: MountPath, isListing: Bool = false) {
        // Skip entries that are newer than the segment: a new folder, or a file whose open is still queued.
        if hasRun, entry.birthTime > writer.startTime, entry.kind != .file || isListing && entry.size == 0 { return }
        if firstVersions[entry.id] == nil { firstVersions[entry.id] = entry.version }
        guard seenEntries[path] == nil else { return }
        seenEntries[path] = entry
        writer.add(.seen(path, entry))
    }

    private func add(_ record: JournalRecord) {
        jobFiles.update(from: record)
        writer.add(record)
    }
}
