/// The changes that roll a mount back to a checkpoint, and the differences that will remain.
struct RollbackPlan: Equatable, Sendable {
    /// The method for restoring a file's content.
    enum Content: Equatable, Sendable {
        case truncated
        case rewritten(FileHistory.Copy)
        /// An empty file needs no copy, nor does one with a link in the journal.
        case recreated(FileHistory.Copy?)
    }

    /// One operation on a name, and on what it holds at that moment.
    enum Step: Equatable, Sendable {
        case remove(FileEntry)
        case move(FileEntry, from: EntryName)
        /// Creates a folder or a symbolic link.
        case create(FileEntry)
        case setMode(UInt32)
        /// `current` is the file as it was scanned, unless it is recreated.
        case restore(FileEntry, Content, current: FileEntry?)
    }

    /// The files, links and folders that the job has made, which are removed; files are moved to a backup.
    var removals: Set<EntryName> = []
    /// The folders and links that the job has deleted.
    var creations: Set<EntryName> = []
    /// The current name of each renamed file or folder, keyed by its original name.
    var moves: [EntryName: EntryName] = [:]
    var contents: [EntryName: Content] = [:]
    var modes: Set<EntryName> = []
    /// Changes that concern the job, but are somebody else's or of unknown origin.
    var uncertainNames: Set<EntryName> = []
    /// The job's own changes that cannot be undone.
    var conflicts: Set<EntryName> = []
    /// Open files that are recreated with a new inode number, which a program may notice.
    var namesWithNewInode: Set<EntryName> = []
    /// Files for which planning detected a writer outside the job.
    var sharedFiles: Set<FileID> = []

    /// The names that the steps change.
    var names: Set<EntryName> { removals.union(creations).union(moves.keys).union(contents.keys).union(modes) }

    /// The operations in the order in which they can be carried out.
    ///
    /// `subject` is the name in the plan that a step serves.
    func steps(to tree: CheckpointTree, from now: MountScan) -> [(subject: EntryName, name: EntryName, step: Step)] {
        func current(_ name: EntryName) -> FileEntry? { now.entries[moves[name] ?? name] }
        func parentsFirst(_ names: some Sequence<EntryName>, in folders: [FileID: EntryName]) -> [EntryName] {
            names.map { ($0, $0.path(in: folders) ?? .top) }.sorted { $0.1 < $1.1 }.map(\.0)
        }
        var steps: [(subject: EntryName, name: EntryName, step: Step)] = []
        let removed = parentsFirst(removals, in: now.folders)
        // The job may have taken away a permission that the later steps need.
        for name in parentsFirst(modes, in: tree.names) + removed.filter({ now.entries[$0]?.kind == .folder }) {
            guard let entry = current(name) else { continue }
            let mode = entry.mode | (entry.kind == .folder ? 0o700 : 0o600)
            if mode != entry.mode { steps.append((name, moves[name] ?? name, .setMode(mode))) }
        }
        // Rename in two steps, because entries may have swapped names, or folders their places in the tree.
        var parked: [EntryName: EntryName] = [:]
        for name in parentsFirst(moves.keys, in: tree.names) {
            guard let source = moves[name], let entry = now.entries[source] else { continue }
            let place = source.chain(in: now.folders).first { now.folders[$0.folder].map(removals.contains) != true }
            let leaf = MountPath.top.appending(
                ".godwit-moving-\(stableHash("\(name.folder)\(name.leaf.text)".utf8))".utf8
            )
            let temporary = EntryName(folder: (place ?? source).folder, leaf: leaf)
            parked[name] = temporary
            if source != temporary { steps.append((name, temporary, .move(entry, from: source))) }
        }
        for name in removed.reversed() {
            if let entry = now.entries[name] { steps.append((name, name, .remove(entry))) }
        }
        for name in parentsFirst(creations.union(moves.keys).union(contents.keys), in: tree.names) {
            guard let old = tree.entries[name] else { continue }
            if let source = parked[name], let entry = current(name) {
                steps.append((name, name, .move(entry, from: source)))
            }
            if creations.contains(name) { steps.append((name, name, .create(old))) }
            if let content = contents[name] {
                steps.append((name, name, .restore(old, content, current: current(name))))
            }
        }
        let newFolders = creations.filter { tree.entries[$0]?.kind == .folder }
        for name in parentsFirst(modes.union(newFolders), in: tree.names).reversed() {
            if let old = tree.entries[name] { steps.append((name, name, .setMode(old.mode))) }
        }
        return steps
    }
}
