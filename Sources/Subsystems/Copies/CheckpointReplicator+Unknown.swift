package import Checkpointing
package import ClusterModel
package import ClusterState
import Logging
import Replication

// Unknown checkpoints: they are on this node's disk, but the cluster state has no record of them.
extension CheckpointReplicator {
    /// The checkpoints that stay until an administrator adopts or deletes them; nil while that cannot be determined.
    package func unknownCheckpoints() async throws -> [CheckpointRecord]? {
        await checkpoints(.unknown, among: try await checkpointStore.catalog())
    }

    /// Deletes the unknown checkpoints of a job.
    package func deleteUnknownCheckpoints(of job: JobID) async throws {
        for record in try await unknownCheckpoints() ?? [] where record.job == job {
            try await checkpointStore.remove(job: job, generation: record.generation)
        }
    }

    /// The stored checkpoints that the cluster state classifies as `verdict`: current, deleted or unknown.
    ///
    /// Returns nil while the disk is unmounted or the local replica lags.
    func checkpoints(_ verdict: DataVerdict, among stored: [CheckpointRecord]) async -> [CheckpointRecord]? {
        guard await checkpointStore.mountProblem() == nil else { return nil }
        do { try await unknownJobs.update(checkpointed: Set(stored.map(\.job))) } catch { logSaveFailure(error) }
        guard let unknown = await unknownJobs.all else { return nil }
        let state = await replica.state
        var matches: [CheckpointRecord] = []
        for record in stored {
            let query = CheckpointVerdictQuery(
                job: record.job,
                generation: record.generation,
                taken: record.taken,
                wasKnown: !unknown.contains(record.job)
            )
            var found = query.answer(in: state, for: node)
            // The leader has already said that it lacks the unknown jobs.
            if state.isWorkerView, found != .wanted, query.wasKnown {
                guard let confirmed = try? await replica.answer(query, for: node, retries: false) else { return nil }
                found = confirmed
            }
            if found == verdict { matches.append(record) }
        }
        return matches.filter { fetches[Key(job: $0.job, generation: $0.generation)] == nil }
    }

    func recordJobNames(of changed: [JobID], in state: ClusterState) async {
        let jobsWithCopies = changed.compactMap { state.job($0) }.filter {
            $0.checkpoints.catalog.contains { $0.holders.contains(node) }
        }
        guard !jobsWithCopies.isEmpty else { return }
        do { try await unknownJobs.recordJobNames(of: jobsWithCopies) } catch { logSaveFailure(error) }
    }

    private func logSaveFailure(_ error: any Error) {
        logger.warning("unknown.notes.failed", metadata: ["error": "\(error)"])
    }

    /// Returns a message if an unknown checkpoint on this node has the same number as one in the catalog.
    func conflict(with key: Key) async -> String? {
        guard let entry = await replica.state.job(key.job)?.checkpoint(key.generation), !entry.holders.contains(node),
            await checkpointStore.contains(job: key.job, generation: key.generation),
            let localRecord = try? await checkpointStore.catalog().first(where: {
                $0.job == key.job && $0.generation == key.generation
            }
            ),
            localRecord.seal != nil, localRecord.seal != entry.seal
        else { return nil }
        return "Node \(node) has an unknown checkpoint with that number. An administrator deletes it with `godwit "
            + "cluster unknown remove checkpoint/\(key.job)`."
    }
}

extension ClusterState {
    /// Decides whether a checkpoint in a node's store is current, deleted or unknown.
    package func verdict(on record: CheckpointRecord, on node: NodeID, wasKnown: Bool) -> DataVerdict {
        verdict(onCheckpoint: record.generation, of: record.job, taken: record.taken, on: node, wasKnown: wasKnown)
    }
}

extension CatalogEntry {
    /// Describes a checkpoint in a node's store.
    package init(_ stored: CheckpointRecord, on node: NodeID, completedIterations: Int) {
        self.init(
            generation: stored.generation,
            taken: stored.taken,
            node: node,
            incarnation: stored.incarnation,
            frozen: stored.frozen,
            total: stored.total,
            raw: stored.rawBytes,
            stored: stored.storedBytes,
            consumed: stored.ledger,
            completedIterations: completedIterations,
            seal: stored.seal,
            shared: stored.sharedBytes > .zero ? stored.sharedBytes : nil
        )
    }
}
