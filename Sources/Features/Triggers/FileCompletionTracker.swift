import JobModel

/// Decides which files of a folder are no longer being written.
///
/// It does no I/O, and remembers only recently changed files from one listing to the next.
struct FileCompletionTracker: Sendable {
    /// A file as one listing saw it.
    struct File {
        /// The path as bytes, because Swift strings with different Unicode normalization compare as equal.
        var path: [UInt8]
        var version: String
        var isEmpty = false
        /// The file's ctime, according to the file system's clock.
        var changeTime: Timestamp
        /// Whether other machines can write to the file system, as with NFS.
        var isOnNetwork = false
        /// When the marker file that declares this file complete appeared.
        var markerTime: Timestamp?
    }

    private struct Observation {
        var version: String
        /// When this version was first seen.
        var firstSeen: Timestamp
        var isFinished: Bool
    }

    /// Files older than this count as finished without a check, unless an earlier listing saw them unfinished.
    static let maximumCheckedAge = Duration.seconds(3600)
    /// How far the clock of a file server may be behind, plus the time for which NFS caches attributes.
    static let networkClockMargin = Duration.seconds(120)
    /// How often a file that is still open is checked again.
    static let openFileRecheckDelay = Duration.seconds(5)

    private let settleTime: Duration
    /// Whether a file counts as finished once its writer closes it.
    ///
    /// The settle time is how long a file must stay unchanged. Setting it above the default disables this shortcut,
    /// because it suggests writers that close and reopen files.
    private let trustsClose: Bool
    private var previousListing: [[UInt8]: Observation] = [:]
    private var currentListing: [[UInt8]: Observation] = [:]

    init(_ trigger: FunctionTrigger) {
        settleTime = trigger.settleTime
        trustsClose = trigger.settleTime <= FunctionTrigger(trigger.source).settleTime
    }

    /// How much longer to wait before checking a file again; nil if the file is finished.
    ///
    /// `closed` is when a writer was seen to close the file, or to move it into the folder.
    mutating func delay(of file: File, closed: Timestamp?, now: Timestamp, isOpen: () -> Bool) -> Duration? {
        let known = previousListing[file.path]
        let age = now - file.changeTime
        var observation =
            known.flatMap { $0.version == file.version ? $0 : nil }
            ?? Observation(version: file.version, firstSeen: now, isFinished: false)
        if age > Self.maximumCheckedAge + settleTime, known == nil || observation.isFinished { return nil }
        defer { currentListing[file.path] = observation }
        if observation.isFinished { return nil }
        if isOpen() { return Self.openFileRecheckDelay }
        // Closing an empty file proves nothing, because a file is often created empty and then opened again.
        let wasClosed = trustsClose && !file.isEmpty && closed.map { $0 >= file.changeTime } == true
        let isMarked = !file.isOnNetwork && file.markerTime.map { $0 >= file.changeTime } == true
        let unchangedTime = max(now - observation.firstSeen, file.isOnNetwork ? age - Self.networkClockMargin : age)
        observation.isFinished = wasClosed || isMarked || unchangedTime >= settleTime
        return observation.isFinished ? nil : settleTime - unchangedTime
    }

    /// Forgets the files that were not in this listing.
    mutating func endListing() {
        previousListing = currentListing
        currentListing = [:]
    }
}
