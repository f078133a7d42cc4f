/// Saves the content that files had at the beginning of a segment, each file once.
struct SavedContent {
    /// For files that the job might delete or replace: each one, and all of a segment.
    private static let precautionLimit = (file: Int64(16) << 20, bytes: Int64(64) << 20, count: 1000)
    private static let holdLimit = 256

    private let writer: SegmentWriter
    /// On NFS an open file that is deleted stays under another name, and keeps its folder from being removed.
    private let holdsFiles: Bool
    private var saved: Set<FileID> = []
    private var precautions = (bytes: Int64(0), count: 0)
    /// Files that stay readable when they are deleted, the oldest first.
    private var held: [(file: OpenFile, version: FileVersion)] = []

    init(_ writer: SegmentWriter, holdsFiles: Bool) {
        self.writer = writer
        self.holdsFiles = holdsFiles
    }

    /// Whether a checkpoint may take more precautions; it leaves most for the files that the job then opens.
    var allowsCheckpointCopies: Bool { precautions.bytes < Self.precautionLimit.file }

    /// The job is about to overwrite the file.
    mutating func save(_ file: OpenFile, as version: FileVersion) {
        held.removeAll { $0.version.id == version.id }
        if !saved.contains(version.id), writer.save(file, as: version) { saved.insert(version.id) }
    }

    /// Nothing announces a deletion, so a small file is copied now and a large one is kept open.
    ///
    /// A hard link would cost less, but gzip and xz refuse a file that has one.
    mutating func protect(_ file: OpenFile, as version: FileVersion, mayCopy: Bool = true) {
        guard !saved.contains(version.id), !held.contains(where: { $0.version.id == version.id }) else { return }
        let limit = min(Self.precautionLimit.file, Self.precautionLimit.bytes - precautions.bytes)
        if precautions.count < Self.precautionLimit.count, writer.save(file, as: version, limit: mayCopy ? limit : 0) {
            saved.insert(version.id)
            precautions.bytes += min(limit, version.size)
            precautions.count += 1
        } else if holdsFiles {
            held.append((file, version))
            guard held.count > Self.holdLimit else { return }
            let oldest = held.removeFirst()
            if oldest.file.isDeleted { save(oldest.file, as: oldest.version) }
        }
    }

    mutating func saveDeletedFiles() {
        for (file, version) in held where file.isDeleted { save(file, as: version) }
    }
}
