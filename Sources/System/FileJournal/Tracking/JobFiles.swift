/// The files that a job has written in a mount since it started from the beginning, and the folders where it works.
struct JobFiles {
    struct File {
        var path: MountPath
        var ownership: Ownership = []
        /// A sequence number that increases with each write.
        var order = 0
    }

    /// How many files and folders are remembered beyond a checkpoint.
    private static let limit = (files: 50_000, folders: 2000)

    private(set) var files: [FileID: File] = [:]
    /// The files that the job has read, which it might rename after processing them.
    private(set) var inputs: Set<FileID> = []
    private var folders: [MountPath: Int] = [:]
    private var order = 0

    /// The job's files, most recently written first.
    var recentFiles: [(key: FileID, value: File)] { files.sorted { $0.value.order > $1.value.order } }
    var recentFolders: [MountPath] { folders.sorted { $0.value > $1.value }.map(\.key) }

    mutating func update(from record: JournalRecord) {
        order += 1
        switch record {
        case .owned(let path, let id, let ownership):
            files[id] = File(path: path, ownership: ownership, order: files[id]?.order ?? -order)
        case .created(let path, let id): files[id] = File(path: path, ownership: [.created, .active], order: order)
        case .writes(let path, let version, _):
            let known = files[version.id]?.ownership ?? []
            files[version.id] = File(path: path, ownership: known.union(.active), order: order)
        case .shared(let id, _): files[id]?.ownership.insert(.shared)
        case .read(let id), .input(let id): if inputs.count < Self.limit.files { inputs.insert(id) }
        case .worksIn(let path): folders[path] = order
        default: break
        }
    }

    /// At a checkpoint, drops deleted and old entries, and clears the `active` flag of the rest.
    mutating func prune(keeping existing: Set<FileID>, folders existingFolders: [MountPath]) {
        files = Dictionary(
            uniqueKeysWithValues: recentFiles.filter { existing.contains($0.key) }.prefix(Self.limit.files).map {
                ($0, $1)
            }
        )
        for id in existing { files[id]?.ownership.remove(.active) }
        let kept = Set(existingFolders.prefix(Self.limit.folders))
        folders = folders.filter { kept.contains($0.key) }
    }
}
