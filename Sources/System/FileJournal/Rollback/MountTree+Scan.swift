internal import Glibc
internal import LinuxSystem

extension MountTree {
    private static let scanLimit = 500_000
    private static let searchLimit = 5000
    private static let folderSearchLimit = (folders: 100_000, nanoseconds: Int64(10_000_000_000))
    private static let networkClockTolerance: Int64 = 2_000_000_000

    /// Reads the current state of the paths in a history, including new subfolders of its listed folders.
    func scan(for history: FileHistory) throws -> MountScan {
        let isNetwork = isNetwork
        var scanResult = MountScan(clockTolerance: isNetwork ? Self.networkClockTolerance : 0)
        var queue = history.listedFolders.sorted()[...]
        while let folder = queue.popFirst() {
            do {
                for (path, entry) in try list(folder, limit: Self.scanLimit - scanResult.entries.count) {
                    scanResult.entries[path] = entry
                    let isNew = history.originalEntries[path]?.kind != .folder && !history.listedFolders.contains(path)
                    if entry.kind == .folder, isNew { queue.append(path) }
                }
            } catch let error as SystemError where [ENOENT, ENOTDIR, ELOOP].contains(error.code) {
                continue
            } catch let error as SystemError where [E2BIG, EACCES, EXDEV].contains(error.code) {
                scanResult.unreadableFolders.insert(folder)
            }
        }
        for path in history.absentAtCheckpoint.union(history.originalEntries.keys) where scanResult.entries[path] == nil
        {
            do { scanResult.entries[path] = try entry(path) } catch let error as SystemError where error.code == EACCES
            {
                scanResult.entries[path] = history.originalEntries[path]
                scanResult.unreadableFolders.insert(path)
            }
        }
        for (path, entry) in scanResult.entries
        where history.writes[entry.id] != nil || history.writtenBeforeCheckpoint[entry.id] != nil {
            guard let file = try? open(path, id: entry.id) else { continue }
            if !isNetwork, file.hasWriter { scanResult.openForWriting.insert(entry.id) }
            if try Self.isDatabase(file, at: path) { scanResult.databases.insert(entry.id) }
            guard let old = history.originalPaths[entry.id].flatMap({ history.originalEntries[$0] }),
                old.size <= entry.size
            else { continue }
            if try history.tailHashes[old.version] == file.tailHash(before: old.size) {
                scanResult.extendedFiles.insert(entry.id)
            }
        }
        // Skip the search if the journal is incomplete: any unlisted folder then causes the whole mount to be reported
        // as possibly changed.
        if history.hasRun, history.isComplete {
            scanResult.unlistedFolders = try unlistedFolders(of: history, scanResult)
        }
        return scanResult
    }

    /// The modification times of the folders that a history has not listed; nil if there are too many.
    private func unlistedFolders(of history: FileHistory, _ scanResult: MountScan) throws -> [MountPath: Int64]? {
        let limit = Self.folderSearchLimit
        let deadline = MonotonicClock.nanoseconds() + limit.nanoseconds
        var times: [MountPath: Int64] = [:]
        var stack = scanResult.entries.map { (path: $0, entry: $1) }
        while let (path, entry) = stack.popLast() {
            guard entry.kind == .folder, times[path] == nil, !history.listedFolders.contains(path),
                !history.wasAbsent(path)
            else { continue }
            guard times.count < limit.folders, MonotonicClock.nanoseconds() < deadline else { return nil }
            times[path] = entry.version.modified
            do {
                stack += try list(path, limit: limit.folders, skippingFiles: true)
            } catch let error as SystemError where [ENOENT, ENOTDIR, ELOOP, EACCES, EXDEV].contains(error.code) {
                continue
            } catch let error as SystemError where [E2BIG, ENAMETOOLONG, ESTALE].contains(error.code) {
                return nil
            }
        }
        return times
    }

    /// Finds files modified after a time, with a bounded breadth-first search from the top of the mount.
    func filesModified(after time: Int64) -> [MountPath] {
        var queue: ArraySlice<MountPath> = [.top]
        var found: [MountPath] = []
        var remainingEntries = Self.searchLimit
        while remainingEntries > 0, let folder = queue.popFirst() {
            let entries = (try? list(folder, limit: remainingEntries)) ?? []
            remainingEntries -= entries.count + 1
            queue += entries.filter { $0.entry.kind == .folder }.map(\.path)
            found += entries.filter { $0.entry.kind == .file && $0.entry.version.modified > time }.map(\.path)
        }
        return found
    }

    private static func isDatabase(_ file: OpenFile, at path: MountPath) throws -> Bool {
        let magic = Array("SQLite format 3".utf8)
        return try path.isDatabaseJournal
            || file.read(at: 0, count: Int64(magic.count)) == magic
    }
}
