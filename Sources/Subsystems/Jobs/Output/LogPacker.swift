import JobModel
import LinuxSystem
import Storage
import Synchronization

/// Moves small archived logs from their folders into a database, where they need no inodes.
///
/// It works in batches after the containers have ended, so that no job waits for a flush.
final class LogPacker: Sendable {
    /// The number of jobs whose logs share one transaction.
    private static let batchSize = 128
    /// How long a job's folder must be unchanged, because the log of a mirrored job is written in place.
    private static let minimumAge = Duration.seconds(10)

    private let files: LogFiles
    /// The jobs whose remaining folders cannot be packed, and are not read again by this process.
    private let skippedJobs = Mutex<Set<JobID>>([])

    init(_ files: LogFiles) { self.files = files }

    /// Packs all small logs, or stops early if the task is cancelled.
    func pack(now: Timestamp) async throws {
        let present = try await tryOnThread { [files] in try files.unpackedJobs() }
        let jobs = skippedJobs.withLock { skipped in
            skipped.formIntersection(present)
            return present.filter { !skipped.contains($0) }
        }
        for start in stride(from: 0, to: jobs.count, by: Self.batchSize) where !Task.isCancelled {
            try await tryOnThread { try self.pack(jobs[start...].prefix(Self.batchSize), now: now) }
        }
    }

    private func pack(_ jobs: ArraySlice<JobID>, now: Timestamp) throws {
        var logs: [(entry: PackedLogStore.Entry, file: PackedLogStore.File)] = []
        var jobsWithLargeLogs: [JobID] = []
        for job in jobs {
            for incarnation in files.unpackedIncarnations(of: job) {
                let key = ContainerKey(job: job, incarnation: incarnation)
                guard let entry = files.unpackedEntry(of: key), now - entry.archivedAt >= Self.minimumAge else { break }
                if let file = files.packableFile(of: key) {
                    logs.append((entry, file))
                } else {
                    jobsWithLargeLogs.append(job)
                }
            }
        }
        if !logs.isEmpty {
            try FileSystem.createFolder(files.packed.folder, mode: 0o700)
            try FileSystem.synchronizeFolder(of: files.packed.folder)
            try files.packed.insert(logs)
            for (entry, file) in logs { try files.finishPacking(entry, file) }
        }
        skippedJobs.withLock { $0.formUnion(jobsWithLargeLogs) }
    }
}
