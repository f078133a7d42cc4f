import Checkpointing
import JobModel
import ClusterState
import Copies
import ImageStore
import LinuxSystem
import Logging
import Replication

// Keeps this node's checkpoint files consistent with the catalog, the list of checkpoints in the replicated state.
extension NodeController {
    /// Deletes the files of retired checkpoints, which are those that the catalog has marked for deletion.
    ///
    /// A failed deletion is retried periodically and after each state change.
    func deleteRetiredCheckpoints(_ state: ClusterState) async {
        guard !isStopping else { return }
        let retiring = state.retiringCheckpoints
        removalsFailed.formIntersection(retiring.map(JobGeneration.init))
        for (job, generation) in retiring where runners[job]?.operation?.kind != .restore {
            guard let entry = state.job(job)?.checkpoint(generation), entry.holders.contains(node) else { continue }
            let metadata: Logger.Metadata = ["job": "\(job)", "generation": "\(generation)"]
            do {
                try await checkpointStore.remove(job: job, generation: generation)
                try await replica.propose(
                    entry.copies == nil
                        ? .checkpoint(.checkpointRetired(job: job, generation: generation))
                        : .copy(.copyGone(job: job, generation: generation, node: node, time: now()))
                )
            } catch let error as ImageStoreError where error.code == .busy {
                // Another node or a verification is still reading the files, which is normal.
                logger.debug("checkpoint.remove.postponed", metadata: metadata)
            } catch {
                // Warn only once, because the failure may last for days.
                guard removalsFailed.insert(JobGeneration(job: job, generation: generation)).inserted else { continue }
                logger.warning(
                    "checkpoint.remove.failed",
                    metadata: metadata.merging(["error": "\(error)"]) { $1 }
                )
            }
        }
    }

    /// Removes the files of deleted checkpoints, and marks catalog entries without good files as damaged.
    func compareCatalog(_ state: ClusterState, stored: [CheckpointRecord]) async {
        for checkpoint in stored where state.verdict(on: checkpoint, on: node, wasKnown: false) == .deleted {
            logger.info(
                "checkpoint.stray.removed",
                metadata: ["job": "\(checkpoint.job)", "generation": "\(checkpoint.generation)"]
            )
            await bestEffort("remove a deleted checkpoint", of: checkpoint.job) {
                try await checkpointStore.remove(job: checkpoint.job, generation: checkpoint.generation)
            }
        }
        for record in state.jobs(in: .checkpointed) {
            for entry in record.checkpoints.catalog where entry.state == .complete && entry.holders.contains(node) {
                let onDisk = stored.first { $0.job == record.id && $0.generation == entry.generation }
                // A checkpoint that cannot be read now is checked when it is needed.
                if onDisk?.isUnread == true { continue }
                let reason = onDisk == nil ? "its files are gone from the store." : onDisk?.damage
                guard let reason else { continue }
                if await copies.reportDamagedCopy(record.id, entry.generation, reason: reason) { continue }
                await writer.report([
                    .checkpoint(
                        .checkpointDamaged(job: record.id, generation: entry.generation, reason: reason, time: now())
                    )
                ])
            }
        }
    }
}
