/// Records, once in a segment, the metadata of paths and the entries of folders.
final class FolderListings {
    private enum Limit {
        /// The maximum number of entries in one listed folder, not counting the job's own files.
        static let folder = 5000
        /// The maximum number of entries in all listings together.
        static let listings = 100_000
        /// The number of entries that a checkpoint lists outside the job's working folders.
        static let scan = 1000
    }

    /// Whether the job has run during the segment, so that a listing can show what it has made.
    var hasRun = false
    /// The version that each file and folder had when it was first seen.
    private(set) var firstVersions: [FileID: FileVersion] = [:]
    /// What each path named when it was first seen since the last rename of a folder.
    private(set) var entries: [MountPath: FileEntry] = [:]
    private let writer: SegmentWriter
    private let tree: MountTree
    private let content: SavedContent
    private let events: NameEvents?
    private var folderIDs: [MountPath: FileID] = [:]
    private var newFolders: Set<FileID> = []
    private var seenNames: Set<EntryName> = []
    private var subfolders: [FileID: [MountPath]] = [:]
    /// Folders that were too large to list.
    private var oversizedFolders: Set<FileID>
    private var hasMissedChanges = false

    init(_ writer: SegmentWriter, tree: MountTree, content: SavedContent, events: NameEvents?, after: FolderListings?) {
        self.writer = writer
        self.tree = tree
        self.content = content
        self.events = events
        oversizedFolders = after?.oversizedFolders ?? []
    }

    func knows(_ id: FileID) -> Bool { firstVersions[id] != nil || newFolders.contains(id) }
    func isListed(_ id: FileID) -> Bool { subfolders[id] != nil }
    /// Whether the segment says if the name was in use.
    func isRecorded(_ name: EntryName) -> Bool { isListed(name.folder) || seenNames.contains(name) }

    /// Makes later records describe their folders again, because a folder was renamed or deleted.
    func forgetPaths() {
        folderIDs = [:]
        entries = [:]
    }

    func recordMissedChanges() { if !exchange(&hasMissedChanges, with: true) { writer.add(.missedChanges) } }

    /// The ID of a folder, which is recorded with the folders above it; nil if the path is no folder.
    func folderID(_ path: MountPath) -> FileID? {
        if let id = folderIDs[path] { return id }
        for folder in ([path] + path.ancestors).prefix(while: { folderIDs[$0] == nil }).reversed() {
            guard let entry = try? tree.entry(folder), entry.kind == .folder else { return nil }
            record(entry, at: folder)
        }
        return folderIDs[path]
    }

    func name(of path: MountPath) -> EntryName? {
        guard let parent = path.parent else { return .top }
        return folderID(parent).map { EntryName(folder: $0, leaf: path.leaf) }
    }

    @discardableResult
    func observe(_ path: MountPath) -> FileEntry? {
        if entries[path] == nil, let entry = try? tree.entry(path) { record(entry, at: path) }
        return entries[path]
    }

    func record(_ entry: FileEntry, at path: MountPath, isListing: Bool = false) {
        guard entries[path]?.id != entry.id, let name = name(of: path) else { return }
        if entry.kind == .folder { folderIDs[path] = entry.id }
        // Skip entries that are newer than the segment: a new folder, or a file whose open is still queued.
        if hasRun, entry.birthTime > writer.startTime, entry.kind != .file || isListing && entry.size == 0 {
            guard entry.kind == .folder else { return }
            newFolders.insert(entry.id)
            return writer.add(.folder(path, entry.id))
        }
        if firstVersions[entry.id] == nil { firstVersions[entry.id] = entry.version }
        entries[path] = entry
        if seenNames.insert(name).inserted || entry.kind == .folder { writer.add(.seen(path, entry)) }
    }

    /// Lists a folder, unless it has more entries than the limit and the number of the job's own files together.
    func list(_ folder: MountPath, ownFiles: Int) { list(folder, limit: Limit.folder + ownFiles, isLastAttempt: true) }

    /// Lists folders breadth first, from the job's folders and then from the top, so that a small mount is fully known.
    func scan(from workFolders: [MountPath]) {
        var queue = workFolders[...]
        var rest: [MountPath] = [.top]
        var visited: Set<MountPath> = []
        var remainingEntries = Limit.scan
        while remainingEntries > 0, let folder = queue.popFirst() ?? rest.popLast() {
            guard visited.insert(folder).inserted, let id = folderID(folder) else { continue }
            let count = seenNames.count
            list(folder, limit: remainingEntries, isLastAttempt: false)
            // Charge a folder that was too large to list against the budget too.
            remainingEntries -= isListed(id) ? max(1, seenNames.count - count) : Limit.scan / 4
            queue += (subfolders[id] ?? []).map(folder.appending)
        }
    }

    private func list(_ folder: MountPath, limit: Int, isLastAttempt: Bool) {
        guard let id = folderID(folder), !isListed(id) else { return }
        if events?.watch(id, at: folder) == false { recordMissedChanges() }
        guard !oversizedFolders.contains(id), seenNames.count < Limit.listings else { return }
        guard let found = try? tree.list(folder, limit: limit) else {
            if isLastAttempt, oversizedFolders.count < Limit.folder { oversizedFolders.insert(id) }
            return
        }
        // The job may have renamed the folder meanwhile, and then this is the listing of another one.
        guard !hasRun || (try? tree.entry(folder))?.id == id else { return forgetPaths() }
        for (path, entry) in found { record(entry, at: path, isListing: true) }
        subfolders[id] = found.filter { $0.entry.kind == .folder }.map(\.path.leaf)
        writer.add(.listed(folder))
        if events?.coversFileSystem == true { content.hold(found, in: folder) }
    }
}
