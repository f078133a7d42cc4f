import ClusterState
import ControlMessages
import JobModel
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport

// The checkpoints of ended jobs count for their owner's disk share, so the commands for kept output cover them too.
extension FileService {
    /// The most jobs in one reply.
    static let keptCheckpointLimit = 1000

    /// The ended jobs with checkpoints that a request names: the caller's own, or any for an administrator.
    func keptCheckpoints(
        _ request: WireKeptOutputRequest,
        _ call: RPCCall
    ) async -> [(job: JobRecord, description: WireKeptOutput)] {
        let user = UserID(rawValue: call.peer.commonName)
        let numbered = JobNumber(request.job) == nil ? nil : try? await replica.resolve(request.job).id.rawValue
        let state = await replica.state
        let removed = state.trash.removedCheckpoints
        let named = state.jobs(in: .keepingCheckpoint).lazy
            .filter { !$0.isInTrash && !$0.hasCheckpoint(removedAt: removed[$0.id]) }
            .filter { $0.checkpoints.catalog.contains(where: \.isPresent) }
            .filter { $0.role != .member && ($0.submitter == user || call.peer.right == .admin && !request.all) }
            .map { (job: $0, description: WireKeptOutput(checkpointOf: $0)) }
            .filter { $0.description.isNamed(numbered ?? request.job) }
        return Array(named.prefix(Self.keptCheckpointLimit))
    }

    /// Deletes checkpoints in a cluster without a trash.
    func discardCheckpoints(of jobs: [JobRecord], for call: RPCCall) async throws {
        let user = UserID(rawValue: call.peer.commonName)
        for job in jobs {
            // Read the record again, since the job may have been continued meanwhile.
            guard let job = await replica.state.job(job.id), job.keepsCheckpoint else { continue }
            let removals = job.checkpoints.catalog.filter(\.isPresent).map {
                CheckpointRemoval(job: job.id, generation: $0.generation, isForced: true, by: user, time: now())
            }
            let outcomes = try await replica.propose(removals.map { .checkpoint(.removeCheckpoint($0)) })
            if let refusal = outcomes.compactMap(\.refusal).first { throw refusal }
        }
    }
}

extension WireKeptOutput {
    init(checkpointOf record: JobRecord) {
        let entries = record.checkpoints.catalog.filter(\.isPresent)
        self.init()
        id = record.id.rawValue
        job = record.id.rawValue
        name = record.specification.name
        user = record.submitter.rawValue
        node = Set(entries.flatMap(\.holders)).sorted().map(\.rawValue).joined(separator: ",")
        sizeBytes = UInt64(clamping: entries.reduce(ByteCount.zero) { $0 + $1.stored }.rawValue)
        keptUnixSeconds = record.ended?.seconds ?? 0
        expiresUnixSeconds = record.checkpointKeptUntil?.seconds ?? 0
    }
}
