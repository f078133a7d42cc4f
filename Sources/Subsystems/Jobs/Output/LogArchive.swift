import JobModel
import Containers
import ControlMessages
import FoundationEssentials
import LinuxSystem

/// The logs of removed containers, with a folder for each incarnation of each job.
///
/// A shim writes into its container's folder. When the container is removed, one rename moves its logs here. At most
/// `incarnationLimit` incarnations of a job are kept, so a job that restarts often cannot fill the disk.
struct LogArchive: Sendable {
    let folder: String
    let incarnationLimit = 16

    init(folder: String) { self.folder = folder }

    /// Moves a container's logs into the archive, and returns false if it has none.
    @discardableResult
    func keep(_ logs: String, of key: ContainerKey) throws -> Bool {
        guard FileSystem.exists(logs) else { return false }
        let jobFolder = "\(folder)/\(key.job)"
        try FileSystem.createFolder(jobFolder, mode: 0o700)
        let target = "\(jobFolder)/\(key.incarnation)"
        try FileSystem.removeAll(target)
        // The rename is not fsynced, because that would stall all jobs of the node. The log lines are not synced
        // either.
        try FileSystem.move(logs, to: target, durably: false)
        let kept = incarnations(of: key.job)
        for old in kept.dropLast(incarnationLimit) { try FileSystem.removeAll("\(jobFolder)/\(old)") }
        return true
    }

    /// Deletes all logs of a job.
    func remove(_ job: JobID) throws { try FileSystem.removeAll("\(folder)/\(job)") }

    /// Whether a container's log is complete, with no file lost to rotation.
    static func isComplete(_ logs: String) -> Bool {
        (try? FileSystem.list(logs))?.first.map { Int($0.prefix(while: \.isNumber)) == 1 } ?? true
    }

    /// The sorted IDs of the jobs that have archived logs.
    func jobs() throws -> [JobID] {
        guard FileSystem.exists(folder) else { return [] }
        return try FileSystem.list(folder).map { JobID(rawValue: $0) }.sorted()
    }

    func incarnations(of job: JobID) -> [Incarnation] {
        ((try? FileSystem.list("\(folder)/\(job)")) ?? []).compactMap { UInt32($0) }.sorted()
            .map(Incarnation.init(rawValue:))
    }

    /// Emits the lines of all incarnations, oldest first; `present` lists the logs of containers that still exist.
    func read(
        _ query: LogQuery,
        present: @Sendable () -> [(incarnation: Incarnation, folder: String)],
        isOver: @Sendable () async -> Bool,
        _ emit: @Sendable ([WireLogLine]) async throws -> Void
    ) async throws {
        var cursor: (incarnation: Incarnation, position: LogPosition)?
        if let count = query.tailLineCount { cursor = try await emitTail(count, query, present, emit) }
        let began = ContinuousClock.now
        while true {
            // Check for the end before reading, so that the job's last lines are not missed.
            let isLast = query.follows ? await isOver() : true
            var isIdle = true
            var hasMoved = false
            for (incarnation, folder) in folders(of: query.job, present) {
                if let cursor, incarnation < cursor.incarnation { continue }
                var position = cursor?.incarnation == incarnation ? cursor?.position ?? .beginning : .beginning
                let reader = LogReader(folder: folder) { false }
                while true {
                    let lines = reader.next(&position)
                    cursor = (incarnation, position)
                    if lines.isEmpty { break }
                    isIdle = false
                    let selectedLines = lines.filter(query.includes).map { $0.wire(of: incarnation) }
                    if !selectedLines.isEmpty { try await emit(selectedLines) }
                }
                // If the container was removed meanwhile, the next round reads the rest from the archive.
                hasMoved = hasMoved || !FileSystem.exists(folder)
            }
            if isLast && !hasMoved { return }
            // Poll quickly at first, because `godwit run` of a short command waits for this.
            let pause = min(max(began.duration(to: .now) / 20, .milliseconds(4)), .milliseconds(100))
            if isIdle { try await Task.sleep(for: pause) }
        }
    }

    func folders(
        of job: JobID,
        _ present: () -> [(incarnation: Incarnation, folder: String)]
    ) -> [(incarnation: Incarnation, folder: String)] {
        let liveLogs = present()
        let archived = incarnations(of: job).filter { incarnation in
            !liveLogs.contains { $0.incarnation == incarnation }
        }
        return (archived.map { ($0, "\(folder)/\(job)/\($0)") } + liveLogs).sorted { $0.incarnation < $1.incarnation }
    }

    private func emitTail(
        _ count: Int,
        _ query: LogQuery,
        _ present: () -> [(incarnation: Incarnation, folder: String)],
        _ emit: ([WireLogLine]) async throws -> Void
    ) async throws -> (Incarnation, LogPosition)? {
        var batches: [[WireLogLine]] = []
        var remainingCount = count
        var end: (Incarnation, LogPosition)?
        for (incarnation, folder) in folders(of: query.job, present).reversed() {
            // Read extra lines if one stream is filtered out.
            let factor = query.includesOutput && query.includesErrors ? 1 : 8
            let (lines, position) = try LogReader(folder: folder) { false }.tail(max(1, remainingCount) * factor)
            if end == nil { end = (incarnation, position) }
            let selectedLines = lines.filter(query.includes).suffix(wholeLines: remainingCount, isPartial: \.isPartial)
            batches.append(selectedLines.map { $0.wire(of: incarnation) })
            remainingCount -= selectedLines.count { !$0.isPartial } + (selectedLines.last?.isPartial ?? false ? 1 : 0)
            if remainingCount <= 0 { break }
        }
        for batch in batches.reversed() where !batch.isEmpty {
            for start in stride(from: 0, to: batch.count, by: 500) {
                try await emit(Array(batch[start..<min(start + 500, batch.count)]))
            }
        }
        return end
    }
}

extension LogQuery {
    func includes(_ line: LogLine) -> Bool { line.stream == .standardError ? includesErrors : includesOutput }
}

extension LogLine {
    func wire(of incarnation: Incarnation) -> WireLogLine {
        var message = WireLogLine()
        message.incarnation = incarnation.rawValue
        message.timeUnixSeconds = writtenAt.seconds
        message.isStderr = stream == .standardError
        message.text = Data(bytes)
        message.isPartial = isPartial
        return message
    }
}
