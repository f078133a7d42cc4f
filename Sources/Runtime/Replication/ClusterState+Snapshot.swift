import JobModel
package import ClusterState
import Storage
import Waiting

// A snapshot is one JSON document. A large state is instead split into compressed parts: first everything except the
// jobs, then the jobs in batches.
extension ClusterState {
    private static let jobsPerPart = 256

    /// Whether the state has so many jobs that its snapshot is written in parts.
    var isLarge: Bool { has(.snapshotParts) && jobCount > Self.jobsPerPart }

    init(snapshot bytes: [UInt8]) throws {
        guard var parts = PackedParts(reading: bytes), let rest = try parts.next(ClusterState.self) else {
            self = bytes.isEmpty ? ClusterState() : try StateCoding.decode(ClusterState.self, from: bytes)
            return
        }
        self = rest
        while let part = try parts.next([JobRecord].self) { loadJobs(part) }
    }

    /// Decodes a snapshot off the caller's actor.
    static func decoding(snapshot bytes: [UInt8]) async -> Result<ClusterState, any Error> {
        await DedicatedExecutor(name: "godwit-snapshot").run { Result { try ClusterState(snapshot: bytes) } }
    }

    /// Encodes a snapshot off the caller's actor, and yields between its parts.
    @concurrent
    package func snapshot() async throws -> [UInt8] {
        guard isLarge else { return try StateCoding.encode(self) }
        var parts = PackedParts()
        try parts.append(replacingJobs(by: []))
        var sortKey: JobSortKey?
        while case let part = Array(jobs(in: .all, after: sortKey).prefix(Self.jobsPerPart)), let last = part.last {
            try Task.checkCancellation()
            try parts.append(part)
            sortKey = last.sortKey
            await Task.yield()
        }
        return parts.bytes
    }
}
