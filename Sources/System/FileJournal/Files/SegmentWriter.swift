internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// Appends records and saved content to one segment.
///
/// After a failed write it appends nothing more, so the segment has no end record and counts as incomplete.
final class SegmentWriter {
    private static let byteLimit: Int64 = 2 << 30
    /// Reflinks need offsets that are multiples of the block size.
    private static let alignment: Int64 = 4096

    let id: SegmentID
    let startTime = WallClock.now().rawValue
    private(set) var failure: (any Error)?
    private let records: OpenFile
    private let data: OpenFile
    private var pending = ""
    private var dataEnd: Int64 = 0
    private var budget: Int64
    private var isDirty = false

    init(_ id: SegmentID, after previous: SegmentID? = nil, in folder: JournalFolder) throws {
        self.id = id
        records = try folder.open(id.recordsName, O_WRONLY | O_CREAT | O_APPEND)
        data = try folder.open(id.dataName, O_WRONLY | O_CREAT)
        budget = min(Self.byteLimit, storageBudget(in: folder.path))
        add(.begin(time: startTime, previous: previous?.number ?? 0))
    }

    func add(_ record: JournalRecord) { pending += record.line }

    /// Saves the first `version.size` bytes of a file, by a reflink or else by a copy of at most `limit` bytes.
    func save(_ file: OpenFile, as version: FileVersion, limit: Int64 = .max) -> Bool {
        if version.size > 0, !file.clone(to: data, at: dataEnd) {
            guard version.size <= min(limit, budget), (try? file.copy(version.size, to: data, at: dataEnd)) != nil
            else { return false }
            budget -= version.size
        }
        add(.copied(version, offset: dataEnd))
        dataEnd += (version.size + Self.alignment - 1) / Self.alignment * Self.alignment
        return true
    }

    func flush() {
        defer { pending.removeAll(keepingCapacity: true) }
        guard failure == nil, !pending.isEmpty else { return }
        isDirty = true
        do { try records.append(pending) } catch { failure = error }
    }

    /// Returns the files to flush, in order, so that the segment survives a crash of the machine.
    func takeDirtyFiles() -> [OpenFile] {
        flush()
        return exchange(&isDirty, with: false) ? [data, records] : []
    }
}
