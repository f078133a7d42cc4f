/// Notices other machines' writes on a network file system, where they cause no events.
///
/// If a file's size changes between the job's close and its next open, another machine has written it. Writes while the
/// job has the file open cannot be detected, so a file that stays open for long is reported as unwatched.
struct WriteSessions {
    private struct File {
        var openCount = 0
        var openedAt: Int64 = 0
        var closedSize: Int64?
        var isUnwatched = false
    }

    /// The longest open, in nanoseconds, during which other writers are assumed to be absent.
    private static let shortSession: Int64 = 1_000_000_000

    private var files: [FileID: File] = [:]

    /// Records an open, and returns whether somebody else has written the file since the last close.
    ///
    /// An empty file does not count, because this open may have truncated it.
    mutating func open(_ version: FileVersion, at time: Int64) -> Bool {
        var file = files[version.id] ?? File()
        let expected = file.closedSize.take() ?? version.size
        if file.openCount == 0 { file.openedAt = time }
        file.openCount += 1
        files[version.id] = file
        return version.size != expected && version.size > 0
    }

    mutating func close(_ version: FileVersion, at time: Int64) {
        guard var file = files[version.id] else { return }
        file.openCount = max(0, file.openCount - 1)
        if file.openCount == 0 { file.closedSize = version.size }
        if time - file.openedAt > Self.shortSession { file.isUnwatched = true }
        files[version.id] = file
    }

    /// The records to append at the end of a segment.
    var summary: [JournalRecord] {
        files.flatMap { id, file in
            (file.closedSize.map { [JournalRecord.closed(id, size: $0)] } ?? [])
                + (file.isUnwatched || file.openCount > 0 ? [.unwatched(id)] : [])
        }
    }
}
