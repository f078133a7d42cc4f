import ClusterState
import JobModel
import LinuxSystem
import Logging

// A member's part in the checkpoints and restores of its gang. Every member locks its network (blocks all traffic) and
// waits at a barrier in the replicated state before any member is dumped, so that the dumps form a consistent snapshot.
extension JobRunner {
    /// How long a member waits for the others with its network locked.
    ///
    /// This is below the 30 s after which Dask drops connections.
    private static let lockTimeout = Duration.seconds(15)
    private static let unlockAttempts = 3

    /// Takes this member's part of the gang's current checkpoint, unless that part is already stored.
    ///
    /// It does not wait for one of the node's checkpoint slots, because that would stall all other members.
    func checkpointMember(_ record: JobRecord, _ key: ContainerKey) {
        guard let open = record.checkpoints.open, record.checkpoint(open.generation) == nil, isRunning else { return }
        runOperation(.checkpoint) { [self] in
            if await lockWithGang(open.generation, key), await waitForMemory(open.generation, key) {
                await takeCheckpoint(open, of: record, key)
                if open.stops, await isStoppedWithGang(open.generation) { return }
            }
            await resume(key, cpuLimit: record.cpuLimit)
        }
    }

    /// Asks the whole gang to stop with a checkpoint, unless this member is migrating.
    func stopGangForShutdown(_ record: JobRecord) {
        guard record.migrations.current == nil else { return }
        runOperation(.report) { [self] in await report([.checkpoint(.stopForShutdown(job: job, time: now()))]) }
    }

    /// Locks the network and waits for all members to do the same.
    ///
    /// On a timeout or abort, it unlocks the network and fails the checkpoint.
    private func lockWithGang(_ generation: CheckpointGeneration, _ key: ContainerKey) async -> Bool {
        do { try await host.abilities.network?.lockNetwork(key) } catch {
            await checkpointFailed(generation, "\(error)", isInterrupted: false)
            return false
        }
        let deadline = ContinuousClock.now + Self.lockTimeout
        let record = await waitForRecord(after: reachBarrier(key, generation), deadline: deadline) {
            $0.checkpoints.barrier == .open || $0.checkpoints.open?.generation != generation
        }
        if let record { return record.checkpoints.open?.generation == generation }
        // Unlock before reporting, because the report waits for a leader.
        await bestEffort("unlock the network", of: key) { try await host.abilities.network?.unlockNetwork(key) }
        let hasTimedOut = ContinuousClock.now >= deadline
        let reason = hasTimedOut ? await barrierTimeoutReason() : "it was interrupted before the dump"
        await checkpointFailed(generation, reason, isInterrupted: !hasTimedOut)
        return false
    }

    /// Waits for the end of a post-copy, as CRIU cannot dump missing pages; false if the checkpoint is aborted.
    ///
    /// The network is locked already, so the other members are dumped meanwhile and do not time out.
    private func waitForMemory(_ generation: CheckpointGeneration, _ key: ContainerKey) async -> Bool {
        guard postCopy != nil else { return true }
        // The end of a post-copy reconciles the job, which evaluates this condition again.
        let record = await waitForRecord { postCopy == nil || $0.checkpoints.open?.generation != generation }
        if let record { return record.checkpoints.open?.generation == generation }
        await bestEffort("unlock the network", of: key) { try await host.abilities.network?.unlockNetwork(key) }
        await checkpointFailed(generation, "it was interrupted before the dump", isInterrupted: true)
        return false
    }

    private func barrierTimeoutReason() async -> String {
        let state = await newestState
        let members = state.job(job)?.parent.map { state.members(of: $0) } ?? []
        let lateMember =
            members.first { $0.checkpoints.barrier == nil }?.node.map { "node \($0)" } ?? "the other members"
        return "it waited \(Self.lockTimeout.text) for \(lateMember) to lock the network"
    }

    /// Keeps the container frozen until the gang's checkpoint ends, and returns whether every member stored its part.
    private func isStoppedWithGang(_ generation: CheckpointGeneration) async -> Bool {
        _ = await waitForRecord { $0.checkpoints.open?.generation != generation }
        return await newestState.job(job)?.checkpoint(generation)?.state == .complete
    }

    /// Thaws and unlocks the container, or else kills it: a rollback is better than a gang that hangs.
    private func resume(_ key: ContainerKey, cpuLimit: VCPUCount?) async {
        for _ in 1...Self.unlockAttempts {
            guard isRunning else { return }
            do {
                try await host.abilities.checkpoints?.thaw(key)
                try await host.abilities.network?.unlockNetwork(key)
                bestEffort("set the CPU limit", of: key) { try host.setCPULimit(cpuLimit, of: key) }
                return await setFrozen(key, false, cpuLimit: cpuLimit)
            } catch {
                logger.warning("container.thaw.failed", metadata: ["container": "\(key)", "error": "\(error)"])
                try? await Task.sleep(for: settings.stopRetry)
            }
        }
        await bestEffort("kill a frozen member", of: key) { try await host.stop(key, grace: .zero) }
    }

    /// Waits until all members have the files of a generation; false if the restore is aborted.
    ///
    /// The gang's start timeout bounds the wait.
    func waitToRestoreWithGang(_ generation: CheckpointGeneration, _ key: ContainerKey) async -> Bool {
        let record = await waitForRecord(after: reachBarrier(key, generation)) {
            $0.checkpoints.barrier == .open || $0.state != .restoring || $0.incarnation != key.incarnation
        }
        return record?.checkpoints.barrier == .open && record?.incarnation == key.incarnation
    }

    private func reachBarrier(_ key: ContainerKey, _ generation: CheckpointGeneration) -> Command {
        .checkpoint(.barrierReached(job: job, incarnation: key.incarnation, generation: generation, time: now()))
    }

    /// Reports a command, and then waits for a record that meets the condition.
    ///
    /// Returns nil if the command is refused, the deadline passes or the operation is aborted, even without a leader.
    private func waitForRecord(
        after command: Command? = nil,
        deadline: ContinuousClock.Instant? = nil,
        until isMet: (JobRecord) -> Bool
    ) async -> JobRecord? {
        let (records, sink) = AsyncStream<JobRecord?>.makeStream(bufferingPolicy: .bufferingNewest(1))
        await onAbort { _ in sink.finish() }
        let observer = Task(name: "gang.barrier") {
            if let command, await report([command]).first?.acceptance == nil { return sink.finish() }
            guard !Task.isCancelled else { return }
            operation?.recordChanged = { sink.yield($0) }
            sink.yield(await newestState.job(job))
        }
        let timer = Task(name: "gang.barrier.timeout") {
            guard let deadline else { return }
            try? await Task.sleep(until: deadline, clock: .continuous)
            sink.finish()
        }
        defer { for task in [observer, timer] { task.cancel() } }
        for await record in records where record.map(isMet) ?? true { return record }
        return nil
    }
}
