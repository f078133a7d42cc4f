internal import LinuxSystem

/// The other jobs that have had write access to a mount since a checkpoint.
package enum OtherWriters: Equatable, Sendable {
    case jobs([String])
    /// All of them journal the same folders, so the store knows their files; the listed ones must be found there.
    case journaled(including: [String])
    /// The jobs are too many to list, or not all of them are known.
    case unknown

    /// The files that these jobs have written, according to their journals beside a volume or their replicas.
    ///
    /// Returns nil if a journal is missing or has a gap.
    func writtenFiles(in mount: TrackedMount, for history: FileHistory, now: MountScan) -> Set<FileID>? {
        // Otherwise the job's own tracker has seen every other writer.
        guard !history.isComplete || !history.unwatchedFiles.isEmpty else { return nil }
        switch self {
        case .unknown: return nil
        case .jobs(let jobs): return Self.filesWritten(by: jobs, in: mount)
        case .journaled(let jobs):
            guard let own = mount.journal.replica, own.scope == .everything else { return nil }
            let time = max(0, history.startTime) - now.clockTolerance
            let ledger = WriteLedger(store: own.store)
            guard var keys = ledger.keys(besides: own, in: mount.source, since: time, expected: Set(jobs)) else {
                return nil
            }
            for (name, entry) in now.entries where history.isUsedByJob(entry.id) {
                if let path = now.path(of: name), keys.contains(WriteSummary.key(of: path)) { keys.insert(entry.id) }
            }
            return keys
        }
    }

    private static func filesWritten(by jobs: [String], in mount: TrackedMount) -> Set<FileID>? {
        var written = JobFiles()
        for job in jobs {
            let segments =
                mount.sharedFolder.map { Self.segments(of: job, in: $0) } ?? Self.segments(of: job, beside: mount)
            let records = segments.flatMap(\.records)
            let isWhole = mount.sharedFolder != nil || segments.allSatisfy { $0.isClosed || $0.id.isRollback }
            guard isWhole, !records.isEmpty, !records.contains(.gap) else { return nil }
            for record in records { written.update(from: record) }
        }
        return Set(written.files.keys)
    }

    /// The files that the other members of a gang are known to have written.
    ///
    /// Their journals need not be whole: a member may have lost its node, or have begun its own restore.
    static func filesWritten(byMembers members: [String], in mount: TrackedMount) -> Set<FileID> {
        var written = JobFiles()
        for member in members {
            let segments =
                mount.sharedFolder.map { Self.segments(of: member, in: $0) } ?? Self.segments(of: member, beside: mount)
            for record in segments.flatMap(\.records) { written.update(from: record) }
        }
        return Set(written.files.keys)
    }

    private static func segments(of job: String, in folder: String) -> [Segment] {
        let names = ((try? FileSystem.list(folder)) ?? []).filter { $0.hasPrefix("journal-\(job)-") }
        return names.map { JournalFolder(path: "\(folder)/\($0)") }.flatMap { journal in
            journal.ids.map { journal.read($0) }
        }
    }

    /// Returns none unless the job has a replica for the same folder in the same store.
    private static func segments(of job: String, beside mount: TrackedMount) -> [Segment] {
        guard let own = mount.journal.replica, own.scope == .everything else { return [] }
        let replicas = own.store.replicas(of: job).filter { !$0.signatures(for: mount.source).isEmpty }
        return replicas.flatMap { replica in replica.ids.map { replica.read($0, for: mount.journal) } }
    }
}
