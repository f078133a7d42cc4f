internal import CFanotify
internal import Glibc

/// Saves the content that files had at the beginning of a journal segment, at most once per file.
final class SavedContent {
    /// The limits on precautionary copies of files that the job might delete or replace: per file, and per segment.
    private static let eagerCopyLimit = (file: Int64(16) << 20, bytes: Int64(64) << 20, count: 1000)
    /// The limits on copies of files that the job appends to, and could still truncate.
    private static let appendedCopyLimit = (file: Int64(64) << 20, bytes: Int64(256) << 20)
    private static let openFileLimit = 256

    private let writer: SegmentWriter
    private let tree: MountTree
    /// Whether files may be kept open; on NFS a deleted open file is renamed, and blocks the removal of its folder.
    private let holdsFiles: Bool
    private let listedFileLimit: Int
    private var saved: Set<FileID> = []
    private var eagerCopies = (bytes: Int64(0), count: 0)
    private var appendedBytes: Int64 = 0
    private var tailHashes: [FileVersion: UInt64] = [:]
    private var truncated: Set<FileID> = []
    /// The job's files that are kept open so that they stay readable after deletion, oldest first.
    private var openFiles: [(file: OpenFile, version: FileVersion)] = []
    /// `O_PATH` descriptors that do the same for the files of listed folders, which the job need not open to delete.
    private var listedFiles: [FileID: (file: OpenFile, version: FileVersion)] = [:]

    init(_ writer: SegmentWriter, tree: MountTree, holdsFiles: Bool, listedFileLimit: Int) {
        self.writer = writer
        self.tree = tree
        self.holdsFiles = holdsFiles
        self.listedFileLimit = holdsFiles ? listedFileLimit : 0
    }

    /// Whether a checkpoint may make more copies; most of the budget is kept for files that the job opens later.
    var allowsCheckpointCopies: Bool { eagerCopies.bytes < Self.eagerCopyLimit.file }

    /// Whether a file is too large for a precautionary copy, and has no other.
    func lacksCopy(of version: FileVersion) -> Bool {
        version.size > Self.eagerCopyLimit.file && !saved.contains(version.id)
    }

    /// Saves a file that the job is about to overwrite.
    func save(_ file: OpenFile, as version: FileVersion) {
        openFiles.removeAll { $0.version.id == version.id }
        listedFiles[version.id] = nil
        copy(file, as: version, limit: .max)
    }

    /// Saves an earlier version of a file, if the file still begins with it.
    func saveIfIntact(_ file: OpenFile, as version: FileVersion) {
        let isIntact = try? tree.asUser {
            try file.entry().version == version || tailHashes[version] == file.tailHash(before: version.size)
        }
        if isIntact == true, !truncated.contains(version.id) { save(file, as: version) }
    }

    /// Guards a file that the job appends to against truncation, for which the job need not wait.
    func protectAppended(_ file: OpenFile, as version: FileVersion) {
        guard !saved.contains(version.id) else { return }
        let limit = min(Self.appendedCopyLimit.file, Self.appendedCopyLimit.bytes - appendedBytes)
        guard copy(file, as: version, limit: limit) else { return keepOpen(file, as: version) }
        appendedBytes += min(limit, version.size)
    }

    /// Guards against deletion, for which the job does not wait: copies a small file now, and keeps a large one open.
    ///
    /// A hard link would cost less, but gzip and xz refuse a file with several links.
    func protect(_ file: OpenFile, as version: FileVersion, mayCopy: Bool = true) {
        guard !saved.contains(version.id) else { return }
        let limit = min(Self.eagerCopyLimit.file, Self.eagerCopyLimit.bytes - eagerCopies.bytes)
        guard eagerCopies.count < Self.eagerCopyLimit.count, copy(file, as: version, limit: mayCopy ? limit : 0) else {
            return keepOpen(file, as: version)
        }
        eagerCopies.bytes += min(limit, version.size)
        eagerCopies.count += 1
    }

    /// Records hashes of a version's first and last bytes, to check later that the file was only appended to.
    func sample(_ file: OpenFile, as version: FileVersion) {
        for part in Set([version, version.head]) where tailHashes[part] == nil {
            guard let hash = try? file.tailHash(before: part.size) else { continue }
            tailHashes[part] = hash
            writer.add(.sampled(part, hash: hash))
        }
    }

    /// Keeps the files of a listing readable after their deletion; nothing is read unless the job deletes them.
    func hold(_ listing: [(path: MountPath, entry: FileEntry)], in path: MountPath) {
        guard listedFiles.count < listedFileLimit, let folder = try? tree.subtree(path).top else { return }
        for (path, entry) in listing where entry.kind == .file && entry.size > 0 && !saved.contains(entry.id) {
            guard listedFiles.count < listedFileLimit else { break }
            let descriptor = unsafe godwit_open_beneath(folder.descriptor, path.name + [0], MountTree.pathOnly, 0)
            if descriptor >= 0 { listedFiles[entry.id] = (OpenFile(owning: descriptor), entry.version) }
        }
        withExtendedLifetime(folder) {}
    }

    func noteTruncation(of id: FileID) { truncated.insert(id) }

    /// Saves a file whose name the job may have removed, or lets go of one that somebody else has deleted.
    func handleLinkCountChange(of id: FileID, by author: Author) {
        guard let (file, version) = listedFiles[id] ?? openFiles.first(where: { $0.version.id == id }) else { return }
        // A file that still has a name may just have got another, which is not worth a large copy.
        let isWanted = author != .other && (file.isDeleted || version.size <= Self.eagerCopyLimit.file)
        // Opening it again checks that the job's user may read it.
        if isWanted, let readable = try? MountTree(top: file, user: tree.user).open(.top) {
            saveIfIntact(readable, as: version)
        }
        if file.isDeleted { listedFiles[id] = nil }
    }

    func saveDeletedFiles() {
        for (file, version) in openFiles where file.isDeleted { saveIfIntact(file, as: version) }
        openFiles.removeAll { $0.file.isDeleted }
    }

    @discardableResult
    private func copy(_ file: OpenFile, as version: FileVersion, limit: Int64) -> Bool {
        guard !saved.contains(version.id), writer.save(file, as: version, limit: limit) else { return false }
        saved.insert(version.id)
        listedFiles[version.id] = nil
        return true
    }

    private func keepOpen(_ file: OpenFile, as version: FileVersion) {
        guard holdsFiles, !openFiles.contains(where: { $0.version.id == version.id }) else { return }
        openFiles.append((file, version))
        guard openFiles.count > Self.openFileLimit else { return }
        let oldest = openFiles.removeFirst()
        if oldest.file.isDeleted { saveIfIntact(oldest.file, as: oldest.version) }
    }
}
