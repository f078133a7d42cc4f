import JobModel

/// Decides which files of a folder are no longer being written.
///
/// It is pure, and remembers only recent files from one listing to the next.
struct SettlingFiles: Sendable {
    /// A file as one listing saw it.
    struct File {
        /// As bytes, since strings that look alike compare as equal.
        var path: [UInt8]
        var version: String
        var isEmpty = false
        /// By the clock of the file system.
        var changed: Timestamp
        /// Whether other machines write to its file system.
        var isShared = false
        /// When the marker that applies to it appeared.
        var marked: Timestamp?
    }

    private struct Sighting {
        var version: String
        /// When this version was first seen.
        var since: Timestamp
        var isFinished: Bool
    }

    /// Older files count without being opened, unless they were seen unfinished.
    static let recent = Duration.seconds(3600)
    /// How far the clock of a file server may be behind, plus the time for which NFS caches attributes.
    static let sharedMargin = Duration.seconds(120)
    /// How often a file that is still open is looked at again.
    static let openPause = Duration.seconds(5)

    private let settleTime: Duration
    /// A user who asks for a longer wait has programs that close a file and open it again.
    private let trustsClose: Bool
    private var earlier: [[UInt8]: Sighting] = [:]
    private var present: [[UInt8]: Sighting] = [:]

    init(_ trigger: FunctionTrigger) {
        settleTime = trigger.settleTime
        trustsClose = trigger.settleTime <= FunctionTrigger(trigger.source).settleTime
    }

    /// How long a file must still wait; nil if it is finished.
    ///
    /// `closed` is when a writer was seen to close it, or to move it in.
    mutating func delay(of file: File, closed: Timestamp?, now: Timestamp, isOpen: () -> Bool) -> Duration? {
        let known = earlier[file.path]
        let age = now - file.changed
        var sighting =
            known.flatMap { $0.version == file.version ? $0 : nil }
            ?? Sighting(version: file.version, since: now, isFinished: false)
        if age > Self.recent + settleTime, known == nil || sighting.isFinished { return nil }
        defer { present[file.path] = sighting }
        if sighting.isFinished { return nil }
        if isOpen() { return Self.openPause }
        // A file is often created empty, and then opened again.
        let isAnnounced = trustsClose && !file.isEmpty && closed.map { $0 >= file.changed } == true
        let isMarked = !file.isShared && file.marked.map { $0 >= file.changed } == true
        let unchanged = max(now - sighting.since, file.isShared ? age - Self.sharedMargin : age)
        sighting.isFinished = isAnnounced || isMarked || unchanged >= settleTime
        return sighting.isFinished ? nil : settleTime - unchanged
    }

    /// Forgets the files that the listing did not have.
    mutating func endListing() {
        earlier = present
        present = [:]
    }
}
