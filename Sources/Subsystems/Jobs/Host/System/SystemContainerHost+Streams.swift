import ClusterState
import Containers
import ControlMessages
import Copies
import FoundationEssentials
import Glibc
import JobModel
import LinuxSystem

extension RecordedStreams {
    /// The copy of stdout and stderr in the dump folder of a checkpoint or migration.
    fileprivate static func dumped(in folder: String) -> Self { Self(prefix: folder + "/godwit-stream-") }

    /// The copy that a completed iteration leaves beside its log, where it counts against the owner's log quota.
    fileprivate static func afterIterations(_ count: Int, in logs: String) -> Self {
        Self(prefix: "\(logs)/after-\(count).")
    }
}

// Preserves the stdout and stderr that are stored with a job's `output` across checkpoints, migrations and iterations.
extension SystemContainerHost {
    /// The stdout and stderr of a new container's earlier iterations; nil if the job does not store them.
    func earlierOutput(of plan: ContainerPlan) -> EarlierOutput? {
        guard plan.storesStreams else { return nil }
        guard plan.completedIterations > 0 else { return .empty }
        return streams(of: plan.key.job, afterIterations: plan.completedIterations).last.map { .recorded($0) } ?? .lost
    }

    /// The stdout and stderr saved in a checkpoint; nil if the job does not store them.
    ///
    /// It is also nil for a checkpoint of release 0.5.0, which saved none.
    func earlierOutput(of plan: ContainerPlan, images: String) -> EarlierOutput? {
        let dumped = RecordedStreams.dumped(in: images)
        return plan.storesStreams && dumped.exists ? .recorded(dumped) : nil
    }

    private func streams(of job: JobID, afterIterations count: Int) -> [RecordedStreams] {
        let logs = archive.folders(of: job) { unarchivedLogs(of: job) }
        return logs.map { RecordedStreams.afterIterations(count, in: $0.folder) }.filter(\.exists)
    }

    // MARK: Dumps

    /// Copies the output so far while the job still runs, so that only the remainder is copied during the freeze.
    func precopyStreams(of key: ContainerKey, into folders: CheckpointFolders) async throws {
        guard let streams = runtime.recordedStreams(of: id(key)) else { return }
        let free = try FileSystem.space(at: folders.root).available
        guard streams.size <= free else {
            throw ContainerError(
                .diskFull,
                "The job has printed \(streams.size) for its `output`, and \(scratchFolder) has space for \(free).",
                remedy: "Give checkpoints.tmpfs more space, or let the job write to a file in a mount."
            )
        }
        // Stop after 3 s, because the whole preparation of a dump is limited to 10 s.
        let end = ContinuousClock.now + .seconds(3)
        try await tryOnThread { try streams.update(.dumped(in: folders.root), until: end) }
    }

    /// Puts the output up to the dump beside CRIU's images; the container is still frozen.
    func captureStreams(of key: ContainerKey, into folders: CheckpointFolders) async throws {
        let followed = FollowedOutput(logs: runtime.logsFolder(of: id(key)))
        let recorded = runtime.recordedStreams(of: id(key))
        if followed.exists || recorded != nil { try await runtime.flushStreams(of: id(key)) }
        if followed.exists { try followed.save(inDump: folders.images) }
        guard let streams = recorded else { return }
        try await tryOnThread {
            let copy = RecordedStreams.dumped(in: folders.root)
            try streams.update(copy)
            try copy.link(to: .dumped(in: folders.images))
        }
    }

    // MARK: After the container has ended

    /// Writes `stdout` and `stderr` of a container that has ended; returns a warning if lines may be missing or
    /// repeated.
    func writeStreams(of key: ContainerKey, for job: JobRecord, into folder: String) async throws -> String? {
        let remedy = "`godwit job logs` may have the rest."
        let incomplete = "Its stored stdout and stderr are incomplete: "
        let causes = "they exceeded \(runtime.streamLimit), or a disk was full"
        if let reused = reusedLogs(of: key)?.folder {
            try await writeLog(of: key.job, only: key.incarnation, into: folder)
            return LogArchive.isComplete(reused) ? nil : "\(incomplete)its log exceeded \(runtime.streamLimit)."
        }
        let logs = runtime.logsFolder(of: id(key))
        guard let streams = runtime.recordedStreams(of: id(key)) else {
            try await writeLog(of: key.job, only: nil, into: folder)
            if key.incarnation.rawValue == 1, LogArchive.isComplete(logs) { return nil }
            return "Its stored stdout and stderr may lack or repeat lines, because the job began under an older "
                + "release or without `output`. Compare them with `godwit job logs`."
        }
        try await tryOnThread { try streams.link(to: RecordedStreams(prefix: folder + "/"), withMark: false) }
        if case .iterations(let count, _, _, _) = job.specification.objective,
            try await runtime.exit(of: id(key)).cause == .code(0)
        {
            let completedCount = job.progress.completedIterations + 1
            if completedCount < count {
                try await tryOnThread { try streams.link(to: .afterIterations(completedCount, in: logs)) }
            }
            // Keep the previous iteration's copy, in case this iteration must be repeated.
            for old in self.streams(of: key.job, afterIterations: completedCount - 2) { try old.remove() }
        }
        if streams.isComplete { return nil }
        let migrationCause = job.progress.completedIterations > 0 ? "earlier iterations ran on another node, " : ""
        return "\(incomplete)\(migrationCause)\(causes). \(remedy)"
    }

    private func writeLog(of job: JobID, only incarnation: Incarnation?, into folder: String) async throws {
        for isErrors in [false, true] {
            let path = "\(folder)/\(isErrors ? JobOutput.streamNames.errors : JobOutput.streamNames.output)"
            try FileSystem.removeAll(path)
            let file = BlockingStream(try FileSystem.create(path, mode: 0o644))
            var query = LogQuery(job: job)
            query.includesOutput = !isErrors
            query.includesErrors = isErrors
            try await read(query, isOver: { true }) { lines in
                var bytes: [UInt8] = []
                for line in lines where incarnation == nil || line.incarnation == incarnation?.rawValue {
                    bytes += line.isPartial ? line.text : line.text + [UInt8(ascii: "\n")]
                }
                guard await file.write(bytes) else { throw SystemError("write", path, code: ENOSPC) }
            }
        }
    }
}
