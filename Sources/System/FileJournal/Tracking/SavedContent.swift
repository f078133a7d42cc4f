/// Saves the content that files had at the beginning of a journal segment, at most once per file.
struct SavedContent {
    /// The limits on precautionary copies of files that the job might delete or replace: per file, and per segment.
    private static let eagerCopyLimit = (file: Int64(16) << 20, bytes: Int64(64) << 20, count: 1000)
    private static let openFileLimit = 256

    private let writer: SegmentWriter
    /// Whether files may be kept open; on NFS a deleted open file is renamed, and blocks the removal of its folder.
    private let holdsFiles: Bool
    private var saved: Set<FileID> = []
    private var eagerCopies = (bytes: Int64(0), count: 0)
    /// The files that are kept open so that they stay readable after deletion, oldest first.
    private var openFiles: [(file: OpenFile, version: FileVersion)] = []

    init(_ writer: SegmentWriter, holdsFiles: Bool) {
        self.writer = writer
        self.holdsFiles = holdsFiles
    }

    /// Whether a checkpoint may make more copies; most of the budget is kept for files that the job opens later.
    var allowsCheckpointCopies: Bool { eagerCopies.bytes < Self.eagerCopyLimit.file }

    /// Saves a file that the job is about to overwrite.
    mutating func save(_ file: OpenFile, as version: FileVersion) {
        openFiles.removeAll { $0.version.id == version.id }
        if !saved.contains(version.id), writer.save(file, as: version) { saved.insert(version.id) }
    }

    /// Guards against deletion, which causes no fanotify event: copies a small file now, and keeps a large one open.
    ///
    /// A hard link would cost less, but gzip and xz refuse a file with several links.
    mutating func protect(_ file: OpenFile, as version: FileVersion, mayCopy: Bool = true) {
        guard !saved.contains(version.id), !openFiles.contains(where: { $0.version.id == version.id }) else { return }
        let limit = min(Self.eagerCopyLimit.file, Self.eagerCopyLimit.bytes - eagerCopies.bytes)
        if eagerCopies.count < Self.eagerCopyLimit.count, writer.save(file, as: version, limit: mayCopy ? limit : 0) {
            saved.insert(version.id)
            eagerCopies.bytes += min(limit, version.size)
            eagerCopies.count += 1
        } else if holdsFiles {
            openFiles.append((file, version))
            guard openFiles.count > Self.openFileLimit else { return }
            let oldest = openFiles.removeFirst()
            if oldest.file.isDeleted { save(oldest.file, as: oldest.version) }
        }
    }

    mutating func saveDeletedFiles() {
        for (file, version) in openFiles where file.isDeleted { save(file, as: version) }
    }
}
