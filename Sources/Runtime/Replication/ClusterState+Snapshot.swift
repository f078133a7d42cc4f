import JobModel
package import ClusterState
import Storage
import Waiting

// A snapshot is one JSON document. A large state is instead split into compressed parts: first everything except the
// jobs, then the jobs in batches.
extension ClusterState {
    fileprivate static let jobsPerPart = 256

    /// Whether the state has so many jobs that its snapshot is written in parts.
    var isLarge: Bool { jobCount > Self.jobsPerPart }

    fileprivate var hasJobBatches: Bool { version >= StateVersion.firstWithJobBatches }

    init(snapshot bytes: [UInt8], with features: StateExtension) throws {
        let userInfo = features.userInfo
        guard var parts = PackedParts(reading: bytes), let rest = try parts.next(Self.self, userInfo: userInfo) else {
            self =
                try bytes.isEmpty
                ? Self(with: features) : StateCoding.decode(Self.self, from: bytes, userInfo: userInfo)
            return
        }
        self = rest
        var jobParts: [PackedParts.Part] = []
        while let part = try parts.nextPart() { jobParts.append(part) }
        let hasJobBatches = hasJobBatches
        try jobParts.decodeInParallel(batchSize: 1) { part in
            try hasJobBatches
                ? part.decode(JobBatch.self, userInfo: userInfo).jobs
                : part.decode([JobRecord].self, userInfo: userInfo)
        } then: {
            loadJobs($0)
        }
    }

    /// Decodes a snapshot off the caller's actor.
    static func decoding(
        snapshot bytes: [UInt8],
        with features: StateExtension
    ) async -> Result<ClusterState, any Error> {
        await DedicatedExecutor(name: "godwit-snapshot").run {
            Result { try ClusterState(snapshot: bytes, with: features) }
        }
    }

    /// Encodes a snapshot off the caller's actor.
    package func snapshot() async throws -> [UInt8] { try await SnapshotEncoder().encode(self) }
}

/// Encodes outside the cooperative thread pool, because heartbeats wait for the few threads of that pool.
private actor SnapshotEncoder {
    private nonisolated let executor = DedicatedExecutor(name: "godwit-snapshot")
    nonisolated var unownedExecutor: UnownedSerialExecutor { unsafe executor.asUnownedSerialExecutor() }

    func encode(_ state: ClusterState) throws -> [UInt8] {
        guard state.isLarge else { return try StateCoding.encode(state) }
        var parts = PackedParts()
        try parts.append(state.replacingJobs(by: []))
        var sortKey: JobSortKey?
        while case let part = Array(state.jobs(in: .all, after: sortKey).prefix(ClusterState.jobsPerPart)),
            let last = part.last
        {
            try Task.checkCancellation()
            if state.hasJobBatches { try parts.append(JobBatch(jobs: part)) } else { try parts.append(part) }
            sortKey = last.sortKey
        }
        return parts.bytes
    }
}
