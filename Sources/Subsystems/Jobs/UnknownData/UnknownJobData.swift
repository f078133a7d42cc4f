import Checkpointing
import ClusterState
package import ControlMessages
package import Copies
package import FoundationEssentials
package import JobModel
import Transport

/// The checkpoints on this node that the cluster state has no record of, listed as one item per job.
package struct UnknownCheckpoints: UnknownDataStore {
    package let kind = WireUnknownItem.Kind.checkpoint
    private let node: NodeID
    private let replicator: CheckpointReplicator

    package init(node: NodeID, replicator: CheckpointReplicator) {
        self.node = node
        self.replicator = replicator
    }

    private func records() async throws -> [JobID: [CheckpointRecord]] {
        guard let all = try await replicator.unknownCheckpoints() else {
            throw RPCFailure(.unavailable, "the checkpoint disk is absent, or the node is still catching up")
        }
        return Dictionary(grouping: all, by: \.job)
    }

    package func unknownItems() async throws -> [WireUnknownItem] {
        var items: [WireUnknownItem] = []
        for (job, records) in try await records() {
            guard let newest = records.last else { continue }
            let title = await replicator.unknownJobs.nameAndOwner(of: job)
            var item = WireUnknownItem(kind, job.rawValue)
            item.user = title?.user.rawValue ?? ""
            item.detail = "checkpoint \(newest.generation)" + (title.map { " of '\($0.name)'" } ?? "")
            item.sizeBytes = records.reduce(0) { $0 + $1.storedBytes.rawValue }
            item.timeUnixSeconds = newest.taken.seconds
            items.append(item)
        }
        return items
    }

    package func adoptionRecord(of item: WireUnknownItem) async throws -> Data {
        let completeCheckpoints =
            try await records()[JobID(rawValue: item.name)]?.filter { $0.state == .complete } ?? []
        return try JSONEncoder().encode(completeCheckpoints.map { CatalogEntry($0, on: node, completedIterations: 0) })
    }

    package func delete(_ item: WireUnknownItem) async throws {
        try await replicator.deleteUnknownCheckpoints(of: JobID(rawValue: item.name))
    }
}

/// The logs of jobs that the cluster state has no record of.
///
/// They are listed as a single item, because backups omit archived jobs and a restore can leave very many such logs.
package struct UnknownLogs: UnknownDataStore {
    package let kind = WireUnknownItem.Kind.logs
    private let node: NodeID
    private let unknownJobs: UnknownJobs
    private let host: any ContainerHost

    package init(node: NodeID, unknownJobs: UnknownJobs, host: any ContainerHost) {
        self.node = node
        self.unknownJobs = unknownJobs
        self.host = host
    }

    private func jobs() async throws -> [JobID] {
        guard let unknown = await unknownJobs.all, !unknown.isEmpty else { return [] }
        return try await host.archivedJobs().filter(unknown.contains)
    }

    package func unknownItems() async throws -> [WireUnknownItem] {
        let jobs = try await jobs()
        guard let first = jobs.first else { return [] }
        var item = WireUnknownItem(kind, node.rawValue)
        item.detail = jobs.count == 1 ? "job \(first)" : "\(jobs.count) jobs, such as \(first)"
        return [item]
    }

    package func adoptionRecord(of item: WireUnknownItem) throws -> Data {
        throw RPCFailure(
            .invalid,
            "logs cannot be adopted; they are in `logs` and `logs-packed` of the state folder of node \(node)"
        )
    }

    package func delete(_ item: WireUnknownItem) async throws {
        for job in try await jobs() { try await host.deleteJobData(job) }
    }
}
