/// Decides which differences between a mount and a checkpoint are the job's own, and how to undo them.
///
/// Each difference is undone, reported as a conflict (the job's own change, which cannot be undone), reported as
/// uncertain (the writer is unknown), or ignored as another writer's change that does not concern the job. The
/// invariant is that no step touches a file that somebody else may have written.
struct RollbackPlanner {
    private let history: FileHistory
    private let scanResult: MountScan
    /// Whether other jobs could write the mount since the checkpoint.
    private let hasOtherWriters: Bool
    /// The new path of each file that was created, renamed or linked since the checkpoint.
    private var newPaths: [FileID: MountPath] = [:]
    private var plan = RollbackPlan()

    static func plan(_ history: FileHistory, now: MountScan, hasOtherWriters: Bool) -> RollbackPlan {
        var planner = Self(history: history, scanResult: now, hasOtherWriters: hasOtherWriters)
        if history.hasRun { planner.planRollback() } else { planner.findChangesWhileStopped() }
        let uncertainPaths = planner.plan.uncertainPaths.filter { !planner.isLeftToOtherMember($0) }
        planner.plan.uncertainPaths = uncertainPaths
        return planner.plan
    }

    private mutating func findChangesWhileStopped() {
        for (path, entry) in history.originalEntries where history.isUsedByJob(entry.id) {
            if scanResult.entries[path]?.version.hasSameSizeAndTime(entry.version) != true {
                plan.uncertainPaths.insert(path)
            }
        }
        plan.uncertainPaths.formUnion(history.absentAtCheckpoint.filter { scanResult.entries[$0] != nil })
    }

    private mutating func planRollback() {
        let newEntries = scanResult.entries.filter { path, entry in
            guard let old = history.originalEntries[path] else { return history.wasAbsent(path) }
            return !isSame(old, entry)
        }.sorted { $0.key < $1.key }
        for (path, entry) in newEntries { newPaths[entry.id] = path }
        plan.sharedFiles = Set(
            scanResult.entries.values.filter { history.writes[$0.id] != nil && isKnownShared($0) }.map(\.id)
        )
        let files = history.originalEntries.filter { $0.value.kind == .file }.sorted { $0.key < $1.key }
        for (path, old) in files { restoreFile(old, at: path) }
        let moved = Set(plan.moves.values)
        var isOnlyWriter = !hasOtherWriters
        for (path, entry) in newEntries where entry.kind == .file && !moved.contains(path) {
            removeNewFile(entry, at: path)
            if !history.isUsedByJob(entry.id), !plan.removals.contains(path) { isOnlyWriter = false }
        }
        planFoldersAndLinks(newEntries.filter { $0.value.kind != .file }, isOnlyWriter: isOnlyWriter)
        dropBlockedSteps()
        reportUntrackedChanges()
    }

    private func isSame(_ old: FileEntry, _ current: FileEntry) -> Bool {
        guard old.kind == current.kind else { return false }
        guard old.kind == .file else { return old.target == current.target }
        // Some file systems report a different file ID on each node.
        return old.id == current.id
            || old.version.hasSameSizeAndTime(current.version) && history.writes[old.id] != .maps
                && !history.usedFiles.contains(current.id) && history.originalPaths[current.id] == nil
    }

    // MARK: Who wrote a file

    private func isLeftToOtherMember(_ path: MountPath) -> Bool {
        let files = [history.originalEntries[path], scanResult.entries[path]].compactMap { $0?.id }
        return !files.isEmpty
            && files.allSatisfy { id in
                let isOwn =
                    history.writes[id] != nil || history.writtenBeforeCheckpoint[id] != nil
                    || history.createdFiles.contains(id)
                return scanResult.writtenByMembers.contains(id) && !isOwn
            }
    }

    private func isKnownShared(_ entry: FileEntry) -> Bool {
        history.writtenByOthers.contains(entry.id) || history.closedSizes[entry.id] ?? entry.size != entry.size
            || history.endTime.map { entry.version.modified > $0 &+ scanResult.clockTolerance } ?? false
    }

    private func mayBeShared(_ entry: FileEntry) -> Bool {
        let id = entry.id
        if isKnownShared(entry) { return true }
        if hasOtherWriters, history.openedByOtherWriters.contains(id) || scanResult.openForWriting.contains(id) {
            return true
        }
        if history.isComplete, !history.unwatchedFiles.contains(id) { return false }
        let ownership = history.writtenBeforeCheckpoint[id] ?? []
        let isCreator = ownership.contains(.created) || history.createdFiles.contains(id)
        let isLikelyShared = !isCreator || history.appendedFiles.contains(id) || scanResult.databases.contains(id)
        return ownership.contains(.shared)
            || hasOtherWriters && scanResult.writtenByOtherJobs?.contains(id) ?? isLikelyShared
    }

    /// How the job has written a file; nil if it has not.
    ///
    /// If the journal is incomplete and no other job could write the mount, the job is assumed to have kept writing the
    /// files that it had created and was writing before the checkpoint.
    private func access(to id: FileID) -> WriteAccess? {
        if let access = history.writes[id] { return access }
        let wasWriting = history.writtenBeforeCheckpoint[id] == [.created, .active]
        return wasWriting && !history.isComplete && !hasOtherWriters ? .probablyExtends : nil
    }

    // MARK: Files

    private mutating func restoreFile(_ old: FileEntry, at path: MountPath) {
        if let current = scanResult.entries[path], isSame(old, current) {
            return restoreContent(old, of: current, at: path)
        }
        // Another task may have claimed this input by renaming or deleting it.
        let mayBeClaimed =
            hasOtherWriters && history.writtenBeforeCheckpoint[old.id] == nil && history.writes[old.id] == nil
        if let source = newPaths.removeValue(forKey: old.id), let current = scanResult.entries[source] {
            let isKnown = history.isUsedByJob(old.id) || history.inputs.contains(old.id)
            guard isKnown, !mayBeClaimed, !mayBeShared(current) else { return markUncertain(path) }
            plan.moves[path] = source
            return restoreContent(old, of: current, at: path)
        }
        if let occupant = scanResult.entries[path], !history.isUsedByJob(occupant.id) {
            if history.isUsedByJob(old.id) || !isForeign(occupant) { markUncertain(path) }
        } else if history.writtenByOthers.contains(old.id) || !history.isUsedByJob(old.id) {
            markUncertain(path)
        } else if let copy = history.copies[old.version] {
            plan.contents[path] = .recreated(copy)
            if mayBeClaimed { markUncertain(path) }
            if history.openAtCheckpoint.contains(old.id), !path.isDatabaseJournal {
                plan.pathsWithNewInode.insert(path)
            }
        } else if history.usedFiles.contains(old.id) {
            plan.conflicts.insert(path)
        } else {
            markUncertain(path)
        }
    }

    private mutating func restoreContent(_ old: FileEntry, of current: FileEntry, at path: MountPath) {
        let isChanged = !old.version.hasSameSizeAndTime(current.version) || history.writes[old.id] == .maps
        guard let access = access(to: old.id) else {
            // truncate(2) causes no open event, so the job may have shrunk the file without a journal record.
            let mayBeOwn = !history.isComplete || current.size < old.size
            if isChanged, mayBeOwn || history.isUsedByJob(old.id) { markUncertain(path) }
            return
        }
        if mayBeShared(current) {
            if isChanged { markUncertain(path) }
            return
        }
        if old.mode != current.mode { plan.modes.insert(path) }
        if let copy = history.copies[old.version] {
            // Rewrite even a file that looks unchanged, because some file systems store times in whole seconds.
            plan.contents[path] = .rewritten(copy)
        } else if isChanged, access <= .probablyExtends, scanResult.extendedFiles.contains(old.id) {
            plan.contents[path] = .truncated
            if access == .probablyExtends { markUncertain(path) }
        } else if isChanged, history.writes[old.id] == nil {
            markUncertain(path)
        } else if isChanged {
            plan.conflicts.insert(path)
        }
    }

    private mutating func removeNewFile(_ entry: FileEntry, at path: MountPath) {
        let keepsName = history.originalPaths[entry.id].map {
            scanResult.entries[$0]?.id == entry.id || plan.moves[$0] != nil
        }
        let isNewLink = keepsName == true && history.isUsedByJob(entry.id)
        let replacesLostFile =
            history.originalEntries[path]?.kind == .file && plan.moves[path] == nil && plan.contents[path] == nil
        // If the job is killed while its open(2) waits for the fanotify reply, the kernel drops the event and leaves an
        // empty file.
        let killWindowNanoseconds: Int64 = 2_000_000_000
        let isAbortedOpen =
            entry.size == 0 && !hasOtherWriters && history.isComplete && !scanResult.openForWriting.contains(entry.id)
            && history.endTime.map { entry.version.modified > max(history.startTime, $0 &- killWindowNanoseconds) }
                == true
        if history.createdFiles.contains(entry.id) || isNewLink || isAbortedOpen, !mayBeShared(entry), !replacesLostFile
        {
            plan.removals.insert(path)
        } else if !isForeign(entry) {
            markUncertain(path)
        }
    }

    /// Whether a process outside the job certainly created the file.
    ///
    /// This excludes a file older than the checkpoint, which the job may have renamed, and an empty file, which the job
    /// may have been opening when it was killed.
    private func isForeign(_ entry: FileEntry) -> Bool {
        history.isComplete && entry.kind == .file && !history.isUsedByJob(entry.id) && entry.size > 0
            && entry.version.modified > history.startTime
    }

    // MARK: Folders and links

    /// Plans the steps for folders and links, whose creation and deletion cause no fanotify events.
    ///
    /// They are attributed to the job if they are in its working folders and nobody else writes there.
    private mutating func planFoldersAndLinks(_ newEntries: [(key: MountPath, value: FileEntry)], isOnlyWriter: Bool) {
        let workFolders = Set(history.workFolders.flatMap { [$0] + $0.ancestors })
        let vacatedPaths = plan.removals.union(plan.moves.values)
        let vacatedFolders = Set(vacatedPaths.flatMap(\.ancestors))
        func isOwn(_ path: MountPath) -> Bool {
            let isInNewWorkFolder = ([path] + path.ancestors).contains {
                history.wasAbsent($0) && (workFolders.contains($0) || vacatedFolders.contains($0))
            }
            let base =
                path.ancestors.first { history.originalEntries[$0] != nil && scanResult.entries[$0] != nil } ?? .top
            return isOnlyWriter && (isInNewWorkFolder || base == .top || workFolders.contains(base))
        }
        var childCounts: [MountPath?: Int] = [:]
        for path in scanResult.entries.keys where !vacatedPaths.contains(path) {
            childCounts[path.parent, default: 0] += 1
        }
        for (path, entry) in newEntries.reversed() where childCounts[path, default: 0] == 0 {
            let isUsed = entry.kind == .folder && (workFolders.contains(path) || vacatedFolders.contains(path))
            guard isUsed || isOwn(path), !scanResult.unreadableFolders.contains(path) else {
                markUncertain(path)
                continue
            }
            if entry.kind == .folder { plan.newFolders.insert(path) } else { plan.removals.insert(path) }
            childCounts[path.parent, default: 0] -= 1
        }
        let needed = workFolders.union((Array(plan.moves.keys) + plan.contents.keys).flatMap(\.ancestors))
        for (path, old) in history.originalEntries
        where old.kind != .file && scanResult.entries[path].map({ isSame(old, $0) }) != true {
            switch old.kind {
            case .folder where needed.contains(path) || isOwn(path):
                plan.missingFolders.insert(path)
                if !history.listedFolders.contains(path) { markUncertain(path) }
            case .link where isOwn(path): plan.missingLinks.insert(path)
            default: markUncertain(path)
            }
        }
    }

    // MARK: Changes that cannot be undone

    /// Drops steps whose target path stays occupied, repeatedly, because a file that cannot move may block another.
    private mutating func dropBlockedSteps() {
        var targets = plan.missingFolders.union(plan.missingLinks).union(plan.moves.keys)
        for case (let path, .recreated) in plan.contents { targets.insert(path) }
        while true {
            let freed = plan.removals.union(plan.newFolders).union(plan.moves.values)
            let blocked = targets.filter { scanResult.entries[$0] != nil && !freed.contains($0) }
            if blocked.isEmpty { return }
            targets.subtract(blocked)
            for path in blocked {
                plan.moves[path] = nil
                plan.contents[path] = nil
                plan.modes.remove(path)
                plan.missingFolders.remove(path)
                plan.missingLinks.remove(path)
                markUncertain(path)
            }
        }
    }

    private mutating func reportUntrackedChanges() {
        if !history.isComplete && !history.coversMount || scanResult.unlistedFolders == nil { markUncertain(.top) }
        plan.uncertainPaths.formUnion(scanResult.unreadableFolders)
        // chmod(2) causes no event, so a user may have changed the mode. Undoing that could expose the file.
        for (path, old) in history.originalEntries where !plan.modes.contains(path) {
            guard let current = scanResult.entries[plan.moves[path] ?? path], isSame(old, current) else { continue }
            if current.mode != old.mode { markUncertain(path) }
        }
        // Without an earlier listing, only a folder's modification time shows that something in it was made, renamed or
        // deleted.
        for (path, modified) in history.lateListings.merging(scanResult.unlistedFolders ?? [:], uniquingKeysWith: max) {
            if modified > history.startTime &- scanResult.clockTolerance { markUncertain(path) }
        }
    }

    private mutating func markUncertain(_ path: MountPath) { plan.uncertainPaths.insert(path) }
}
