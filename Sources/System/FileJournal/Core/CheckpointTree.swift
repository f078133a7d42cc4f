/// The names that a mount had at a checkpoint, and who has changed them since.
///
/// Most records have paths. A path is resolved to the folder that it named when the record was written.
struct CheckpointTree: Sendable {
    /// The metadata of each name at the checkpoint.
    private(set) var entries: [EntryName: FileEntry] = [:]
    /// A name of each file and folder in ``entries``.
    private(set) var names: [FileID: EntryName] = [:]
    /// Names that are known to have been free.
    private(set) var absentNames: Set<EntryName> = []
    /// The folders whose entries were all recorded.
    private(set) var listedFolders: Set<FileID> = []
    /// The folders that the journal names without their metadata, and which therefore have invented IDs.
    private(set) var assumedFolders: Set<FileID> = []
    /// The original ID of each folder that has since been seen with another, as some file systems have on each node.
    private(set) var aliases: [FileID: FileID] = [:]
    private(set) var changes: [EntryName: NameHistory] = [:]
    /// The names from which the job has removed something that the journal does not describe.
    private(set) var unrecordedLosses: Set<EntryName> = []
    /// The names from which the job has removed something that somebody else had put there since the checkpoint.
    private(set) var foreignLosses: Set<EntryName> = []
    /// The files and folders to which the job has given a name that was free.
    private(set) var namedByJob: Set<FileID> = []

    /// The folder at each path, as of the latest record.
    private var folders: [MountPath: FileID] = [:]
    private let firstSeenFolders: [MountPath: FileEntry]

    init(_ segments: [Segment]) {
        var seen: [MountPath: FileEntry] = [:]
        for segment in segments {
            for case .seen(let path, let entry) in segment.records where entry.kind == .folder && seen[path] == nil {
                seen[path] = entry
            }
        }
        firstSeenFolders = seen
    }

    /// Whether every folder was listed.
    var isFullyListed: Bool {
        !entries.isEmpty && entries.values.allSatisfy { $0.kind != .folder || listedFolders.contains($0.id) }
    }

    /// Whether the name is known not to have existed at the checkpoint.
    func wasAbsent(_ name: EntryName) -> Bool {
        guard entries[name] == nil, name != .top else { return false }
        return absentNames.contains(name) || listedFolders.contains(name.folder) || names[name.folder] == nil
    }

    func original(_ id: FileID) -> FileEntry? { names[id].flatMap { entries[$0] } }

    func resolved(_ id: FileID) -> FileID { aliases[id] ?? id }

    // MARK: Replay

    mutating func name(at path: MountPath) -> EntryName {
        path.parent.map { EntryName(folder: folder(at: $0), leaf: path.leaf) } ?? .top
    }

    /// The folder at a path; a journal of format 0.6 can use a path before it describes the folders above.
    mutating func folder(at path: MountPath) -> FileID {
        if let id = folders[path] { return id }
        for missing in ([path] + path.ancestors).prefix(while: { folders[$0] == nil }).reversed() {
            let version = FileVersion(id: stableHash(missing.text.utf8), size: 0, modified: 0)
            if firstSeenFolders[missing] == nil { assumedFolders.insert(version.id) }
            let assumed = FileEntry(kind: .folder, version: version, mode: 0o700, user: .max, group: .max)
            see(firstSeenFolders[missing] ?? assumed, at: missing, isNew: false)
        }
        return folders[path] ?? 0
    }

    mutating func see(_ entry: FileEntry, at path: MountPath, isNew: Bool) {
        let name = name(at: path)
        if entry.kind == .folder { enter(entry.id, as: name, at: path) }
        guard entries[name] == nil, !wasAbsent(name), !unrecordedLosses.contains(name) else { return }
        if isNew || entry.kind == .folder && names[resolved(entry.id)] != nil {
            absentNames.insert(name)
        } else {
            entries[name] = entry
            names[entry.id] = names[entry.id] ?? name
        }
    }

    mutating func seeNewFolder(_ id: FileID, at path: MountPath) {
        let name = name(at: path)
        enter(id, as: name, at: path)
        if entries[name] == nil { absentNames.insert(name) }
    }

    mutating func list(_ path: MountPath) { listedFolders.insert(folder(at: path)) }

    /// Notes that the job's open has created a file, for which there is no other record if names are not watched.
    mutating func create(_ id: FileID, at path: MountPath) {
        let name = name(at: path)
        if entries[name] == nil { absentNames.insert(name) }
        var history = changes[name] ?? NameHistory(authors: entries[name] == nil ? [] : [.unknown])
        history.authors.insert(.job)
        history.lastAuthor = .job
        history.result = id
        changes[name] = history
    }

    mutating func change(_ recorded: EntryName, _ change: NameChange, to id: FileID, by author: Author) {
        let name = EntryName(folder: resolved(recorded.folder), leaf: recorded.leaf)
        var history = changes[name] ?? NameHistory()
        if author == .job {
            let isFirst = history.authors.isEmpty
            let isOriginalFolder = names[name.folder] != nil
            history.wasForeign = history.lastAuthor == .other || isFirst && isOriginalFolder && wasAbsent(name)
            history.wasUnrecorded = isFirst && entries[name] == nil && !history.wasForeign
            // Somebody has freed the name while no tracker was running.
            if isFirst, change == .made, entries[name] != nil { history.authors.insert(.other) }
            if change != .changed, entries[name] == nil { absentNames.insert(name) }
            if change == .made { namedByJob.insert(id) }
            history.result = resolved(id)
        }
        history.authors.insert(author)
        history.lastAuthor = author
        changes[name] = history
    }

    /// Notes that the job's latest change of a name has removed what was there.
    mutating func replace(_ recorded: EntryName) {
        let name = EntryName(folder: resolved(recorded.folder), leaf: recorded.leaf)
        if changes[name]?.wasForeign == true { foreignLosses.insert(name) }
        if changes[name]?.wasUnrecorded == true { unrecordedLosses.insert(name) }
    }

    private mutating func enter(_ id: FileID, as name: EntryName, at path: MountPath) {
        if let old = entries[name], old.kind == .folder, names[id] == nil, changes[name] == nil { aliases[id] = old.id }
        folders[path] = resolved(id)
    }
}
