import Checkpointing
package import ClusterModel
import ClusterState
import CoreMetrics
import Logging
import Placement
import Replication
import Synchronization
import Telemetry

// What lies on the disk of this node, and whether it is good.
extension CopyKeeper {
    /// Apart from the reconcile passes: large files take their time to be deleted.
    func sweepUntilCancelled() async {
        while !Task.isCancelled {
            await sweep()
            try? await Task.sleep(for: settings.sweepPeriod)
        }
    }

    /// Deletes files that the state has deleted, and tells of those that are gone.
    ///
    /// Either only when it was so at the last pass too: what is under way between disk and catalog is set straight by
    /// then.
    func sweep() async {
        let stored: [CheckpointRecord]
        do { stored = try await images.catalog() } catch {
            logger.warning("checkpoint.catalog.failed", metadata: ["error": "\(error)"])
            return
        }
        let isFull = await images.isNearlyFull()
        full.withLock { $0 = isFull }
        await deleteStrays(among: stored)
        let state = await replica.state
        guard state.keepsCopies, await images.absence() == nil else { return }
        let here = Set(stored.map { Key(job: $0.job, generation: $0.generation) })
        scrub.follow(here.map { "\($0.job)/\($0.generation)" }, now: .now)
        await tellMissing(here, state)
        await makeRoom(state)
    }

    /// Lets the oldest checkpoints go that nobody needs when all of them take more than they should.
    private func makeRoom(_ state: ClusterState) async {
        guard let space = await images.space() else { return }
        let plan = SpacePlan().commands(state, of: node, used: space.used, bound: space.bound, now: now())
        for command in plan { await propose(command) }
    }

    private func deleteStrays(among stored: [CheckpointRecord]) async {
        let deleted = await checkpoints(.deleted, among: stored) ?? []
        let found = Set(deleted.map { Key(job: $0.job, generation: $0.generation) })
        for key in found.intersection(strays).sorted(by: { ($0.job, $0.generation) < ($1.job, $1.generation) }) {
            logger.info(
                "checkpoint.stray.removed",
                metadata: ["job": "\(key.job)", "generation": "\(key.generation)"]
            )
            try? await images.remove(job: key.job, generation: key.generation)
        }
        strays = found
    }

    private func tellMissing(_ here: Set<Key>, _ state: ClusterState) async {
        var found: Set<Key> = []
        for job in state.jobs(in: .checkpointed) {
            for entry in job.catalog
            where entry.state == .complete && entry.copies != nil && entry.holders.contains(node) {
                let key = Key(job: job.id, generation: entry.generation)
                if !here.contains(key) { found.insert(key) }
            }
        }
        let reason = "Its files are gone from the store."
        for key in found.intersection(missing).sorted(by: { ($0.job, $0.generation) < ($1.job, $1.generation) }) {
            await propose(
                .copy(.copyDamaged(job: key.job, generation: key.generation, node: node, reason: reason, time: now()))
            )
        }
        missing = found
    }

    // MARK: Reading everything once in a while

    func scrubUntilCancelled() async {
        guard settings.scrubPeriod != nil else { return }
        while !Task.isCancelled {
            let hasCheckpoints = await replica.state.count(of: .checkpointed) > 0
            try? await replica.idleBackoff.wait(.seconds(1), minding: hasCheckpoints ? nil : .cluster)
            await scrubOnce()
        }
    }

    /// Reads one checkpoint if one is due; what is damaged is told, and fetched again when the plan says so.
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
            try await images.verify(job: key.job, generation: key.generation, bytesPerSecond: settings.scrubRate)
            metrics?.checked.increment()
        } catch CopyProblem.damaged(let reason) {
            metrics?.checked.increment()
            await setStraight(key, reason)
        } catch {
            logger.info("checkpoint.scrub.postponed", metadata: ["job": "\(key.job)", "reason": "\(error)"])
        }
    }
}

// Checks that somebody asked for.
extension CopyKeeper {
    /// The check of a copy that is under way, or one that begins.
    func beginCheck(_ job: JobID, _ generation: CheckpointGeneration) -> RunningCheck {
        let key = Key(job: job, generation: generation)
        if let running = checks[key] { return running }
        let progress = CheckProgress()
        let task = Task(name: "copy.check") {
            defer { checks[key] = nil }
            let check = try await examine(job, generation, progress)
            metrics?.checked.increment()
            return check
        }
        let running = RunningCheck(task: task, progress: progress)
        checks[key] = running
        return running
    }

    /// Tells of damage and gives the files up for good ones of another holder; marks them when there are none.
    ///
    /// - Returns: whether another holder has them.
    package func actOnDamage(_ job: JobID, _ generation: CheckpointGeneration, reason: String) async -> Bool {
        await setStraight(Key(job: job, generation: generation), reason)
    }

    @discardableResult
    private func setStraight(_ key: Key, _ reason: String) async -> Bool {
        logger.error(
            "checkpoint.damaged",
            metadata: ["job": "\(key.job)", "generation": "\(key.generation)", "reason": "\(reason)"]
        )
        metrics?.damaged.increment()
        if await foundDamage(key.job, key.generation, reason: reason) {
            metrics?.replaced.increment()
            return true
        }
        try? await images.markDamaged(job: key.job, generation: key.generation, reason: reason)
        await propose(
            .checkpoint(.checkpointDamaged(job: key.job, generation: key.generation, reason: reason, time: now()))
        )
        return false
    }

    /// The label by which the others know that this node has no room for their copies; none while it has.
    package nonisolated var labels: [Label] { isFull ? [CopyPlan.fullLabel] : [] }
}
