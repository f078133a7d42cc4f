/// The state of a mount at a checkpoint and the job's changes since, reconstructed from the journal.
///
/// A path is journaled before the job can write to it. The first record of a path since the checkpoint therefore shows
/// the state that the restored job expects.
struct FileHistory: Sendable {
    /// The location of a file's saved content.
    struct Copy: Equatable, Sendable {
        var segment: SegmentID
        var offset: Int64
    }

    /// The metadata of each path at the checkpoint.
    private(set) var originalEntries: [MountPath: FileEntry] = [:]
    /// A path of each file in ``originalEntries``.
    private(set) var originalPaths: [FileID: MountPath] = [:]
    /// Paths that the job has created.
    private(set) var absentAtCheckpoint: Set<MountPath> = []
    /// The folders whose entries were all recorded.
    private(set) var listedFolders: Set<MountPath> = []
    /// The folders that were first listed after the job had resumed, with their modification times then.
    private(set) var lateListings: [MountPath: Int64] = [:]
    private(set) var workFolders: Set<MountPath> = []
    /// The files that the job wrote before the checkpoint.
    private(set) var writtenBeforeCheckpoint: [FileID: Ownership] = [:]
    /// The files that were open at the checkpoint, or were opened since.
    private(set) var usedFiles: Set<FileID> = []
    /// The files that were open at the checkpoint.
    private(set) var openAtCheckpoint: Set<FileID> = []
    /// The files that the job read before the checkpoint.
    private(set) var inputs: Set<FileID> = []
    private(set) var createdFiles: Set<FileID> = []
    private(set) var writes: [FileID: WriteAccess] = [:]
    private(set) var appendedFiles: Set<FileID> = []
    private(set) var copies: [FileVersion: Copy] = [:]
    /// A hash of each version's last bytes, to check later that the file was only appended to.
    private(set) var tailHashes: [FileVersion: UInt64] = [:]
    /// The files that a process outside the job has written.
    private(set) var writtenByOthers: Set<FileID> = []
    /// The files that another process had open for writing.
    private(set) var openedByOtherWriters: Set<FileID> = []
    /// The files that another machine could have written unnoticed.
    private(set) var unwatchedFiles: Set<FileID> = []
    private(set) var closedSizes: [FileID: Int64] = [:]

    /// The time of the checkpoint.
    let startTime: Int64
    /// When the last journaled container exited, if that was recorded.
    let endTime: Int64?
    /// Whether the journal recorded every file that was opened, by every container since the checkpoint.
    let isComplete: Bool
    /// False if the checkpoint stopped the job and no container has run since.
    let hasRun: Bool
    /// Whether the checkpoint has a listing of every folder.
    private(set) var coversMount = false

    /// Replays the journal's segments, starting with that of the checkpoint.
    ///
    /// `incarnations` is the number of incarnations (starts or restores of the job) that they should cover.
    init(_ segments: [Segment], incarnations: Int, isStopped: Bool) {
        let containerSegments = segments.filter { !$0.id.isRollback }
        let isContiguous =
            Set(segments.map(\.id.incarnation)).count >= incarnations
            && zip(containerSegments, containerSegments.dropFirst()).allSatisfy { earlier, later in
                later.previous == (later.id.incarnation == earlier.id.incarnation ? earlier.id.number : 0)
            }
        startTime = segments.first?.startTime ?? 0
        hasRun = !(isStopped && isContiguous && containerSegments.count == 1)
        isComplete =
            isContiguous
            && containerSegments.dropFirst(isStopped ? 1 : 0).allSatisfy {
                ($0.endTime != nil || $0.isLost) && !$0.records.contains(.gap)
            }
        endTime = containerSegments.last?.endTime
        let startsFromScratch = segments.first?.attempt != nil
        for (index, segment) in segments.enumerated() {
            let successorStart =
                segments[index...].first { $0.id.incarnation > segment.id.incarnation }?.startTime ?? .max
            var hasResumed = index > 0
            for record in segment.records {
                switch record {
                // A frozen container can still exist when the job's next container starts. Its journal then attributes
                // the next container's writes to an outside process, so ignore those records.
                case .shared(_, let time) where time >= successorStart: break
                // The segment in which the job created the file may have been pruned.
                case .owned(let path, let id, let ownership) where startsFromScratch && ownership.contains(.created):
                    add(.created(path, id), of: segment)
                    if ownership.contains(.shared) { writtenByOthers.insert(id) }
                case .open(let id) where index == 0: openAtCheckpoint.insert(id)
                case .resumed: hasResumed = true
                case .modified(let path, let time):
                    if hasResumed, !listedFolders.contains(path), !wasAbsent(path) { lateListings[path] = time }
                default: add(record, of: segment)
                }
            }
            if index == 0 {
                coversMount =
                    !originalEntries.isEmpty
                    && originalEntries.allSatisfy { $1.kind != .folder || listedFolders.contains($0) }
            }
        }
    }

    /// Whether the path is known not to have existed at the checkpoint.
    func wasAbsent(_ path: MountPath) -> Bool {
        guard originalEntries[path] == nil, let parent = path.parent else { return false }
        if absentAtCheckpoint.contains(path) || listedFolders.contains(parent) { return true }
        return originalEntries[parent].map { $0.kind != .folder } ?? wasAbsent(parent)
    }

    /// Whether the job has ever written the file, or has had it open since the checkpoint.
    func isUsedByJob(_ id: FileID) -> Bool { usedFiles.contains(id) || writtenBeforeCheckpoint[id] != nil }

    private mutating func add(_ record: JournalRecord, of segment: Segment) {
        switch record {
        case .seen(let path, let entry):
            guard originalEntries[path] == nil, !wasAbsent(path) else { return }
            if createdFiles.contains(entry.id) {
                absentAtCheckpoint.insert(path)
            } else {
                originalEntries[path] = entry
                originalPaths[entry.id] = originalPaths[entry.id] ?? path
            }
        case .listed(let path): listedFolders.insert(path)
        case .worksIn(let path): workFolders.insert(path)
        case .owned(_, let id, let ownership): writtenBeforeCheckpoint[id] = writtenBeforeCheckpoint[id] ?? ownership
        case .read(let id): usedFiles.insert(id)
        case .input(let id): inputs.insert(id)
        case .created(let path, let id):
            guard originalPaths[id] == nil else { return }
            createdFiles.insert(id)
            usedFiles.insert(id)
            if originalEntries[path] == nil { absentAtCheckpoint.insert(path) }
        case .writes(_, let version, let access): addWrite(to: version, access, isRollback: segment.id.isRollback)
        case .copied(let version, let offset):
            guard copies[version] == nil, version.size == 0 || version.size <= segment.dataSize - offset else { return }
            copies[version] = Copy(segment: segment.id, offset: offset)
        case .sampled(let version, let hash): tailHashes[version] = tailHashes[version] ?? hash
        case .shared(let id, _): writtenByOthers.insert(id)
        case .exposed(let id): openedByOtherWriters.insert(id)
        case .unwatched(let id): unwatchedFiles.insert(id)
        case .closed(let id, let size): closedSizes[id] = size
        // Nobody has watched for other writers since.
        case .lost: unwatchedFiles.formUnion(writes.keys)
        case .begin, .origin, .resumed, .modified, .open, .gap, .end: break
        }
    }

    private mutating func addWrite(to version: FileVersion, _ access: WriteAccess, isRollback: Bool) {
        let id = version.id
        let closedSize = closedSizes.removeValue(forKey: id)
        // An unexpected size or time reveals another writer. A size of 0 is no evidence, because NFS can truncate a
        // file before the job's own open is reported.
        if !isRollback, version.size > 0 {
            let expected = writes[id] == nil ? originalPaths[id].flatMap { originalEntries[$0] }?.version : nil
            if expected ?? version != version || closedSize ?? version.size != version.size {
                writtenByOthers.insert(id)
            }
        }
        usedFiles.insert(id)
        writes[id] = max(access, writes[id] ?? access)
        if access == .appends { appendedFiles.insert(id) }
    }
}
