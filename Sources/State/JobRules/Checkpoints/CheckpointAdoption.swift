package import JobModel
import NodeRules
import StateCore

/// A request to add checkpoints that were found on nodes' disks to a job's catalog, its list of checkpoints.
///
/// Such checkpoints are left over when the cluster's state is restored from a backup that predates them.
package struct CheckpointAdoption: Sendable, Codable, Equatable {
    package var job: JobID
    /// One entry for each copy, with the node that has it.
    package var entries: [CatalogEntry]
    /// The submission that recreates the job, if the restored state lacks the job itself.
    package var submission: Submission?
    package var by: UserID
    package var time: Timestamp

    package init(job: JobID, entries: [CatalogEntry], submission: Submission? = nil, by: UserID, time: Timestamp) {
        self.job = job
        self.entries = entries
        self.submission = submission
        self.by = by
        self.time = time
    }
}

extension JobRecord {
    /// Whether the checkpoint files alone suffice to resume the job.
    ///
    /// The files record neither the job's current iteration nor the state of a gang (multi-node job) or service.
    fileprivate var canAdoptCheckpoints: Bool {
        role.isRunnable && specification.type.hasSelfContainedCheckpoints && totalIterations == 1
            && specification.steps == nil
    }
}

extension JobSpecification {
    fileprivate var writesMountedFiles: Bool {
        runsOnNodeFiles || mounts.contains { !$0.isReadOnly } || volumes.contains { !$0.isReadOnly }
    }
}

extension JobTable {
    mutating func adopt(_ adoption: CheckpointAdoption, in cluster: JobContext) throws(Refusal) -> Acceptance {
        var table = self
        var acceptance = Acceptance()
        if let submission = adoption.submission { acceptance = try table.submit(submission, in: cluster) }
        let adopted = try table.change(adoption.job, at: adoption.time, in: cluster) { (change) throws(Refusal) in
            try change.adopt(adoption.entries, by: adoption.by)
        }
        self = table
        guard adoption.submission != nil else { return adopted }
        acceptance.decisions += adopted.decisions
        acceptance.usage += adopted.usage
        return acceptance
    }
}

extension JobChange {
    /// Suspends a job whose checkpoint from before a disaster recovery is gone, and returns whether it did so.
    ///
    /// A newer checkpoint, which the recovered state does not list, has probably replaced the missing checkpoint.
    /// Restarting the job would reset its files, which would then no longer match that newer checkpoint.
    mutating func suspendIfCatalogIsStale(after failed: Resumption, because why: String) -> Bool {
        guard let recoveryTime, record.canAdoptCheckpoints, let entry = record.checkpoint(failed.generation),
            entry.state == .damaged, entry.taken < recoveryTime
        else { return false }
        let sentence =
            "\(why) The cluster was restored, so a node may have a newer checkpoint. An administrator resumes the job "
            + "with `godwit cluster unknown adopt checkpoint/\(record.id)`; \(record.restoreCommand("--from-beginning")) "
            + "restarts it."
        enter(.suspended, .reported(.warned, sentence))
        return true
    }

    fileprivate mutating func adopt(_ copies: [CatalogEntry], by user: UserID) throws(Refusal) {
        let discard = "Delete them with `godwit cluster unknown remove`."
        guard record.canAdoptCheckpoints else {
            throw refuse("checkpoints of gangs, services and jobs with iterations or steps cannot be adopted", discard)
        }
        // A newly found copy replaces an entry that was marked as damaged because its known copies are missing.
        record.checkpoints.catalog.removeAll { listed in
            listed.state == .damaged && copies.contains { $0.generation == listed.generation && $0.seal == listed.seal }
        }
        let entries = merge(copies)
        guard let newest = entries.last else {
            throw refuse("no eligible node has a generation that the catalog lacks", discard)
        }
        if let own = record.checkpoints.good.last, own.consumed > newest.consumed, own.taken > newest.taken {
            throw refuse("its checkpoint \(own.generation) has more progress than the unknown ones", discard)
        }
        // Retire the checkpoints taken since the cluster was restored, so that the job's next recovery does not prefer
        // them.
        for index in record.checkpoints.catalog.indices where record.checkpoints.catalog[index].taken > newest.taken {
            retire(index)
        }
        record.checkpoints.catalog = (record.checkpoints.catalog + entries).sorted { $0.generation < $1.generation }
        record.checkpoints.lastGeneration = max(record.checkpoints.lastGeneration, newest.generation)
        if !record.state.mayHaveContainer { record.incarnation = max(record.incarnation, newest.incarnation) }
        emit(.reported(.checkpointed, "Checkpoint \(newest.generation) was adopted by \(user)."))
        let hasRunSince = record.state.mayHaveContainer || record.firstStarted ?? .epoch > newest.taken
        var doubts: [Doubt] = []
        if hasRunSince, record.specification.writesMountedFiles {
            let message = "It ran again before checkpoint \(newest.generation) was adopted. Check its mounted files"
            doubts.append(Doubt(.files, message))
        }
        if !record.specification.datasetReferences.isEmpty, record.datasets?.firstUse ?? time > newest.taken {
            doubts.append(Doubt(.input, "Checkpoint \(newest.generation) may have read other versions of its datasets"))
        }
        for doubt in doubts where !has(.resultDoubts) { try warnAboutFiles(doubt.text) }
        try requestRestore(newest.generation, by: user)
        for doubt in doubts where has(.resultDoubts) { try recordDoubt(doubt) }
    }

    /// Merges the copies into one entry for each generation that the catalog lacks, in ascending order.
    private func merge(_ copies: [CatalogEntry]) -> [CatalogEntry] {
        var entries: [CatalogEntry] = []
        for var copy in copies where record.checkpoint(copy.generation) == nil {
            // The generation and incarnation come from a node's disk. Reject huge values, which could make the job's
            // counters overflow later.
            guard copy.generation > .beginning, max(copy.generation.rawValue, copy.incarnation.rawValue) < 1 << 31,
                let holder = nodes[copy.node], holder.state.isLive, holder.mayHoldCheckpoints(of: record)
            else { continue }
            if let index = entries.firstIndex(where: { $0.generation == copy.generation }) {
                guard entries[index].seal == copy.seal, !entries[index].holders.contains(holder.node) else { continue }
                entries[index].changeCopies { $0.holders.append(holder.node) }
            } else {
                copy.state = .complete
                copy.copies = nil
                copy.completedIterations = record.progress.completedIterations
                entries.append(copy)
            }
        }
        return entries.sorted { $0.generation < $1.generation }
    }
}
