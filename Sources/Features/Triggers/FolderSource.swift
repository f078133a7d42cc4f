import AccessRules
import Functions
import Glibc
import JobModel
import LinuxSystem
import Synchronization

/// Lists and watches the folder whose new files trigger a function, keeping state between listings.
final class FolderSource: Sendable {
    private struct State {
        var files: FileCompletionTracker
        /// When files were last closed by a writer or moved in.
        var closeTimes: [[UInt8]: Timestamp] = [:]
        /// Each listed file's ctime at its last close, for files whose mtime was set explicitly.
        var writeTimes: [[UInt8]: Timestamp] = [:]
        var watch: FolderWatch?
        /// The relative path of each watched folder, with a trailing slash, by watch descriptor.
        var watchedFolders: [Int32: String] = [:]
        var walkCount = 0
    }

    /// One pass through the folder, on one thread.
    private struct Walk {
        var files: FileCompletionTracker
        var listing = SourceListing()
        var writeTimes: [[UInt8]: Timestamp] = [:]
        var entriesLeft = SourceListing.entryLimit
        /// The device to stay on, if mounts below the folder must be skipped.
        var device: UInt64?
    }

    private static let depthLimit = 32
    private static let watchLimit = 8192
    private static let closeTimeLimit = 200_000
    private static let walkLimit = 2

    private let path: String
    private let marker: String?
    private let state: Mutex<State>

    init(_ path: String, of trigger: FunctionTrigger) {
        self.path = path
        marker = trigger.marker
        state = Mutex(State(files: FileCompletionTracker(trigger)))
    }

    /// Lists the folder as `account`, or as the agent if that is nil.
    ///
    /// It returns on cancellation even if the file system hangs.
    func list(
        as account: UnixUser?,
        opening open: @escaping @Sendable () throws -> PathDescriptor?
    ) async throws -> SourceListing {
        try state.withLock { state in
            guard state.walkCount < Self.walkLimit else {
                throw ListingError("earlier listings of \(path) have not returned; check its file system or NFS server")
            }
            state.walkCount += 1
        }
        let (results, continuation) = AsyncThrowingStream.makeStream(of: SourceListing.self)
        Task(name: "trigger.folder") {
            let result = await onThread { Result { try self.walk(open(), as: account) } }
            state.withLock { $0.walkCount -= 1 }
            continuation.yield(with: result)
        }
        for try await listing in results { return listing }
        throw CancellationError()
    }

    /// Calls `onChange` for each batch of events until the task is cancelled.
    func watch(_ onChange: @escaping @Sendable () -> Void) async {
        guard let watch = try? FolderWatch() else { return }
        state.withLock {
            $0.watch = watch
            $0.watchedFolders = [:]
        }
        defer { state.withLock { if $0.watch === watch { $0.watch = nil } } }
        // Request a listing now, because listing is what adds the folders to the watch.
        onChange()
        await withTaskCancellationHandler {
            await onThread { while let events = watch.next() { if self.record(events) { onChange() } } }
        } onCancel: {
            watch.stop()
        }
    }

    /// Records inotify events, and returns whether they call for a new listing.
    private func record(_ events: [FolderWatch.Event]) -> Bool {
        let events = events.filter { $0.name == marker || !SourceListing.isTemporary($0.name) }
        let now = WallClock.now()
        state.withLock { state in
            for event in events {
                if event.kind == .unwatched { state.watchedFolders[event.folder] = nil }
                // Beyond the limit a close is not recorded, so the file must stay unchanged for the full settle time.
                guard event.kind == .file, let folder = state.watchedFolders[event.folder],
                    state.closeTimes.count < Self.closeTimeLimit
                else { continue }
                state.closeTimes[Array((folder + event.name).utf8)] = now
            }
        }
        return events.contains { $0.kind != .unwatched }
    }

    private func walk(_ root: PathDescriptor?, as account: UnixUser?) throws -> SourceListing {
        guard let root, root.status?.kind == .folder else {
            throw ListingError(
                "there is no folder \(path); create it, or name the nodes that have it in the function's `constraints`"
            )
        }
        let began = WallClock.now()
        var walk = Walk(files: state.withLock { $0.files })
        func read() throws {
            let folder = try OpenFolder(root)
            // Do not cross mount points, because the user's path restrictions were checked only for this file system.
            if account != nil { walk.device = folder.device }
            try visit(folder, at: "", marked: nil, depth: 0, &walk)
        }
        do {
            if let account {
                try FileSystem.withCredentials(user: account.uid, group: account.gid, groups: account.groups, read)
            } else {
                try read()
            }
        } catch let error as SystemError {
            if error.code == E2BIG { throw ListingError.tooManyEntries }
            let remedy = error.code == EACCES ? "; let the Unix user \(account?.description ?? "root") read it" : ""
            throw ListingError(error.reason + remedy)
        }
        walk.files.endListing()
        state.withLock { [files = walk.files, writeTimes = walk.writeTimes] state in
            state.writeTimes = writeTimes
            state.files = files
            state.closeTimes = state.closeTimes.filter { $0.value >= began }
        }
        return walk.listing
    }

    private func visit(
        _ folder: OpenFolder,
        at prefix: String,
        marked above: Timestamp?,
        depth: Int,
        _ walk: inout Walk
    ) throws {
        addToWatch(folder, at: prefix)
        let entries = try folder.entries(limit: walk.entriesLeft + 2)
        let isShared = folder.isOnNetwork
        walk.entriesLeft -= entries.count
        let marked = [above, entries.first { marker != nil && $0.name == marker }?.changeTime].compactMap(\.self).min()
        for entry in entries {
            func skip(_ cause: SkippedFiles.Cause) {
                walk.listing.summary.skipped.add(prefix + entry.displayName, because: cause)
            }
            if entry.displayName == marker { continue }
            if SourceListing.isTemporary(entry.displayName) {
                skip(.temporary)
                continue
            }
            guard let name = entry.name, FunctionCall.Input.isValidName(prefix + name) else {
                skip(.name)
                continue
            }
            if entry.status.kind == .file {
                var file = FileCompletionTracker.File(
                    path: Array((prefix + name).utf8),
                    version: "\(entry.status.size.rawValue) \(entry.status.modified.rawValue)",
                    changeTime: entry.changeTime
                )
                file.isEmpty = entry.status.size == .zero
                file.isOnNetwork = isShared
                file.markerTime = marked
                // If the mtime was set explicitly (it differs from the ctime), a new file can have the same size and
                // mtime as the file that it replaced. The time of writing or creation then tells the two apart.
                let created =
                    entry.changeTime == entry.status.modified
                    ? nil : lastWrite(of: file, &walk) ?? folder.creationTime(of: name)
                add(file, size: entry.status.size, created: created, to: &walk) {
                    // Its writer may have finished since the folder was read. The listed version would then be a part
                    // of the file, and the next listing would call the function again.
                    folder.isBeingWritten(name) || folder.status(of: name) != entry.status
                }
            } else if entry.status.kind == .folder, depth < Self.depthLimit {
                do {
                    let inner = try OpenFolder(name, in: folder)
                    guard walk.device == nil || inner.device == walk.device else {
                        skip(.unlistedFolder)
                        continue
                    }
                    try visit(inner, at: "\(prefix)\(name)/", marked: marked, depth: depth + 1, &walk)
                } catch let error as SystemError where [EACCES, ENOENT, ENOTDIR, ELOOP].contains(error.code) {
                    if error.code == EACCES { skip(name == "lost+found" ? .special : .unlistedFolder) }
                }
            } else {
                skip(entry.status.kind == .folder ? .unlistedFolder : .special)
            }
        }
    }

    /// When a file was last seen being written or moved in.
    ///
    /// The ctime alone does not show this, because `chmod` changes it too.
    private func lastWrite(of file: FileCompletionTracker.File, _ walk: inout Walk) -> Timestamp? {
        let time = state.withLock { state in
            let isClosed = state.closeTimes[file.path].map { $0 >= file.changeTime } ?? false
            return isClosed ? file.changeTime : state.writeTimes[file.path]
        }
        if walk.writeTimes.count < Self.closeTimeLimit { walk.writeTimes[file.path] = time }
        return time
    }

    private func add(
        _ file: FileCompletionTracker.File,
        size: ByteCount,
        created: Timestamp?,
        to walk: inout Walk,
        isOpen: () -> Bool
    ) {
        guard marker == nil || file.markerTime != nil else { return walk.listing.addUnfinished(settlingIn: nil) }
        let closed = state.withLock { $0.closeTimes[file.path] }
        if let delay = walk.files.delay(of: file, closed: closed, now: WallClock.now(), isOpen: isOpen) {
            return walk.listing.addUnfinished(settlingIn: delay)
        }
        let name = String(decoding: file.path, as: UTF8.self)
        let arrived = max(file.changeTime, file.markerTime ?? .epoch)
        var object = SourceObject(name: name, version: file.version, size: size, arrivalTime: arrived)
        if let created, created <= file.changeTime { object.creationTime = created }
        walk.listing.objects.append(object)
    }

    /// Watches a folder, which must happen before it is read so that no new file is missed.
    private func addToWatch(_ folder: OpenFolder, at prefix: String) {
        guard let watch = state.withLock({ $0.watchedFolders.count < Self.watchLimit ? $0.watch : nil }),
            let number = watch.add(folder)
        else { return }
        state.withLock { if $0.watch === watch { $0.watchedFolders[number] = prefix } }
    }
}
