import Checkpointing
package import ClusterModel
import ClusterState
import CoreMetrics
import LinuxSystem
import Logging
import Placement
import Replication
import Synchronization
import Telemetry
import Waiting

// Garbage collection and scrubbing of the checkpoints on this node's disk.
extension CheckpointReplicator {
    /// Calls `sweep` periodically, in a loop of its own so that deleting large files does not delay fetches.
    func sweepUntilCancelled() async {
        while !Task.isCancelled {
            await sweep()
            try? await Task.sleep(for: settings.sweepPeriod)
        }
    }

    /// Deletes the files of checkpoints that were removed from the cluster state, and reports missing files.
    ///
    /// It acts only on a difference that two consecutive sweeps have found, so operations in progress can finish.
    func sweep() async {
        let storedRecords: [CheckpointRecord]
        do { storedRecords = try await checkpointStore.catalog() } catch {
            logger.warning("checkpoint.catalog.failed", metadata: ["error": "\(error)"])
            return
        }
        let isFull = await checkpointStore.isNearlyFull()
        full.withLock { $0 = isFull }
        await deleteOrphans(among: storedRecords)
        let state = await replica.state
        guard state.keepsCopies, await checkpointStore.mountProblem() == nil else { return }
        let keysOnDisk = Set(storedRecords.map { Key(job: $0.job, generation: $0.generation) })
        scrub.update(keysOnDisk.map { "\($0.job)/\($0.generation)" }, now: .now)
        // The next sweep repeats the following proposals, so none waits for a leader or is retried.
        guard await replica.leader != nil else { return }
        await reportMissing(keysOnDisk, state)
        await freeSpace(state)
    }

    /// Proposes to delete the oldest unneeded checkpoints when the space limit is nearly reached.
    private func freeSpace(_ state: ClusterState) async {
        guard let space = await checkpointStore.space() else { return }
        let plan = CheckpointEvictionPlan().commands(state, of: node, used: space.used, bound: space.bound, now: now())
        for command in plan { guard (try? await replica.propose(command)) != nil else { return } }
    }

    private func deleteOrphans(among storedRecords: [CheckpointRecord]) async {
        let deleted = await checkpoints(.deleted, among: storedRecords) ?? []
        let candidates = Set(deleted.map { Key(job: $0.job, generation: $0.generation) })
        for key in candidates.intersection(orphanedCopies).sorted(by: {
            ($0.job, $0.generation) < ($1.job, $1.generation)
        }) {
            logger.info(
                "checkpoint.stray.removed",
                metadata: ["job": "\(key.job)", "generation": "\(key.generation)"]
            )
            await bestEffort("delete a checkpoint", of: key.job) {
                try await checkpointStore.remove(job: key.job, generation: key.generation)
            }
        }
        orphanedCopies = candidates
    }

    private func reportMissing(_ keysOnDisk: Set<Key>, _ state: ClusterState) async {
        var candidates: Set<Key> = []
        for job in state.jobs(in: .checkpointed) {
            for entry in job.checkpoints.catalog
            where entry.state == .complete && entry.copies != nil && entry.holders.contains(node) {
                let key = Key(job: job.id, generation: entry.generation)
                if !keysOnDisk.contains(key) { candidates.insert(key) }
            }
        }
        let reason = "Its files are gone from the store."
        for key in candidates.intersection(missingCopies).sorted(by: {
            ($0.job, $0.generation) < ($1.job, $1.generation)
        }) {
            let outcome = try? await replica.propose(
                .copy(.copyDamaged(job: key.job, generation: key.generation, node: node, reason: reason, time: now()))
            )
            if outcome == nil { break }
        }
        missingCopies = candidates
    }

    // MARK: Scrubbing

    func scrubUntilCancelled() async {
        guard settings.scrubPeriod != nil else { return }
        while !Task.isCancelled {
            let hasCheckpoints = await replica.state.count(of: .checkpointed) > 0
            try? await replica.idleBackoff.wait(.seconds(1), wakingOn: hasCheckpoints ? nil : .cluster)
            await scrubOnce()
        }
    }

    /// Verifies one checkpoint if one is due, and reports damage so that the leader has the copy replaced.
    func scrubOnce() async {
        guard let name = scrub.next(now: .now), let slash = name.lastIndex(of: "/"),
            let number = UInt32(name[name.index(after: slash)...])
        else { return }
        let key = Key(
            job: JobID(rawValue: String(name[..<slash])),
            generation: CheckpointGeneration(rawValue: number)
        )
        guard let entry = await replica.state.job(key.job)?.checkpoint(key.generation), entry.state == .complete,
            entry.holders.contains(node)
        else { return }
        do {
            try await checkpointStore.verify(
                job: key.job,
                generation: key.generation,
                bytesPerSecond: settings.scrubRate
            )
            metrics?.checked.increment()
        } catch CopyProblem.damaged(let reason) {
            metrics?.checked.increment()
            _ = await actOnDamage(key.job, key.generation, reason: reason)
        } catch {
            logger.info("checkpoint.scrub.postponed", metadata: ["job": "\(key.job)", "reason": "\(error)"])
        }
    }
}

// On-demand verification of copies, and the handling of damage.
extension CheckpointReplicator {
    /// How long a check that has found damage waits for the leader.
    private static let damageReportWait = Duration.seconds(3)

    /// Returns the running check of a copy, or starts one.
    func beginCheck(_ job: JobID, _ generation: CheckpointGeneration) -> RunningCheck {
        let key = Key(job: job, generation: generation)
        if let running = checks[key] { return running }
        let progress = CheckProgress()
        let task = Task(name: "copy.check") {
            defer { checks[key] = nil }
            let check = try await verifyCopy(job, generation, progress)
            metrics?.checked.increment()
            return check
        }
        let running = RunningCheck(task: task, progress: progress)
        checks[key] = running
        return running
    }

    /// Reports a damaged copy, and deletes it if another node has a copy; otherwise marks the checkpoint as damaged.
    ///
    /// If no leader answers soon, that goes on in the background.
    ///
    /// - Returns: whether another node has a copy.
    package func actOnDamage(_ job: JobID, _ generation: CheckpointGeneration, reason: String) async -> Bool {
        let key = Key(job: job, generation: generation)
        let report =
            damageReports[key]
            ?? Task(name: "copy.damage") {
                defer { damageReports[key] = nil }
                return await handleDamage(key, reason)
            }
        damageReports[key] = report
        _ = try? await waitUntil(within: Self.damageReportWait, every: .milliseconds(20)) {
            damageReports[key] != report
        }
        guard damageReports[key] == report else { return await report.value }
        return await replica.state.job(job)?.checkpoint(generation)?.holders.contains { $0 != node } == true
    }

    private func handleDamage(_ key: Key, _ reason: String) async -> Bool {
        logger.error(
            "checkpoint.damaged",
            metadata: ["job": "\(key.job)", "generation": "\(key.generation)", "reason": "\(reason)"]
        )
        metrics?.damaged.increment()
        if await reportDamagedCopy(key.job, key.generation, reason: reason) {
            metrics?.replaced.increment()
            return true
        }
        await bestEffort("mark a checkpoint as damaged", of: key.job) {
            try await checkpointStore.markDamaged(job: key.job, generation: key.generation, reason: reason)
        }
        await propose(
            .checkpoint(.checkpointDamaged(job: key.job, generation: key.generation, reason: reason, time: now()))
        )
        return false
    }

    /// The node label that tells the leader that this node has no space for copies; empty if it has space.
    package nonisolated var labels: [Label] { isFull ? [CopyPlan.fullLabel] : [] }
}
