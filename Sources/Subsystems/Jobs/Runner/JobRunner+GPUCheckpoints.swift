import ClusterState
import JobModel
import LinuxSystem
import Logging

/// The state of a container whose GPUs are fully or partly suspended.
struct SuspendedGPUs {
    /// The migration for which the GPUs were suspended.
    var migration: UInt64?
    var resumeTask: Task<Void, Never>?
    /// The number of attempts to resume that failed in the driver.
    var failures = 0
    /// When the GPUs became temporarily unavailable.
    var waitingSince: ContinuousClock.Instant?
}

// Suspends a container's GPUs before a dump. If the container keeps running afterwards, its GPUs are resumed, and it is
// killed if that fails.
extension JobRunner {
    private static let gpuResumeAttempts = 3
    private static let gpuWaitLimit = Duration.seconds(600)

    /// Suspends the GPUs of a job that has opted in; returns the memory that they held, or why it failed.
    func suspendGPUs(_ record: JobRecord, _ key: ContainerKey) async -> (memory: ByteCount, failure: String?) {
        guard record.specification.resources.checkpointsGPUs, let gpus = host.abilities.gpuCheckpoints else {
            return (.zero, nil)
        }
        await container?.suspendedGPUs?.resumeTask?.value
        // A shutdown also checkpoints paused jobs, which must be unpaused before their GPUs can be suspended.
        if container?.isPaused == true {
            await bestEffort("unpause a container", of: key) {
                try await host.setPaused(false, of: key)
                container?.isPaused = false
            }
        }
        if container?.suspendedGPUs == nil { container?.suspendedGPUs = SuspendedGPUs() }
        let began = ContinuousClock.now
        let suspending = Task(name: "gpu.suspend") {
            try await gpus.suspendGPUs(of: key, for: record.specification, memoryLimit: record.memoryLimit)
        }
        operation?.containerEnded = { suspending.cancel() }
        await onAbort { _ in suspending.cancel() }
        do {
            let memory = try await suspending.value
            let duration: Duration = .now - began
            logger.info(
                "gpu.suspended",
                metadata: ["container": "\(key)", "memory": "\(memory)", "duration": "\(duration.text)"]
            )
            return (memory, nil)
        } catch {
            logger.warning("gpu.suspend.failed", metadata: ["container": "\(key)", "error": "\(error)"])
            return (
                .zero,
                "its GPUs could not be suspended: " + (suspending.isCancelled ? "it was interrupted" : "\(error)")
            )
        }
    }

    /// Suspends the GPUs as the first step of a migration, or returns false if that is already done or not needed.
    func suspendGPUs(_ record: JobRecord, _ key: ContainerKey, for migration: Migration) -> Bool {
        let number = migration.number
        guard record.specification.resources.checkpointsGPUs, host.abilities.gpuCheckpoints != nil,
            container?.suspendedGPUs?.migration != number
        else { return false }
        runOperation(.migrate) { [self] in
            operation?.blocksAgentExit = { true }
            guard let reason = await suspendGPUs(record, key).failure else {
                container?.suspendedGPUs?.migration = number
                return
            }
            // Resume before reporting, because the report waits for a leader.
            beginResumingGPUs()
            await report([
                .migration(.abortMigration(job: job, number: number, reason: reason, declinedBy: nil, time: now()))
            ])
        }
        return true
    }

    /// Resumes suspended GPUs once no dump is pending, or returns false if there is nothing to resume.
    func reconcileGPUResume(_ record: JobRecord) -> Bool {
        guard let status = container, let gpus = status.suspendedGPUs, status.exit == nil, !status.isFrozen else {
            return false
        }
        let shouldResume: @Sendable (JobRecord?) -> Bool = { [node, key = status.key] record in
            guard let record, record.node == node, record.incarnation == key.incarnation else { return false }
            return record.state == .running
        }
        guard shouldResume(record) else { return false }
        if let migration = record.migrations.current {
            // A container frozen by lease expiry is not thawed during a migration, so the migration must end first.
            if status.leaseExpiredAt != nil || (migration.number == gpus.migration && record.request == nil) {
                return false
            }
        }
        let resuming = beginResumingGPUs()
        runOperation(.resumeGPUs) { await resuming?.value }
        operation?.containerEnded = { resuming?.cancel() }
        operation?.recordChanged = { if !shouldResume($0) { resuming?.cancel() } }
        return true
    }

    /// Starts an attempt to resume the GPUs, or returns the one in progress.
    @discardableResult
    func beginResumingGPUs() -> Task<Void, Never>? {
        guard let status = container, let gpus = status.suspendedGPUs, status.exit == nil, !status.isFrozen else {
            return nil
        }
        let resuming: Task<Void, Never> =
            gpus.resumeTask
            ?? Task(name: "gpu.resume") {
                await resumeGPUs(status.key)
                if container?.key == status.key { container?.suspendedGPUs?.resumeTask = nil }
            }
        container?.suspendedGPUs?.resumeTask = resuming
        container?.suspendedGPUs?.migration = nil
        return resuming
    }

    private func resumeGPUs(_ key: ContainerKey) async {
        let began = ContinuousClock.now
        do { try await host.abilities.gpuCheckpoints?.resumeGPUs(of: key) } catch {
            guard !Task.isCancelled, container?.key == key, isRunning else { return }
            return await gpuResumeFailed(key, error)
        }
        // A container that has just been stopped stays suspended.
        if host.abilities.gpuCheckpoints?.hasSuspendedGPUs(key) == false {
            logger.info(
                "gpu.resumed",
                metadata: ["container": "\(key)", "duration": "\(began.duration(to: .now).text)"]
            )
        }
        let record = await newestState.job(job)
        guard container?.key == key else { return }
        container?.suspendedGPUs = nil
        // Restore the memory limit, which was raised to hold the GPUs' memory. If the job no longer fits, the next pass
        // reports that.
        container?.memoryLimit = nil
        if let record { try? host.setMemoryLimit(record.memoryLimit, of: key) }
    }

    private func gpuResumeFailed(_ key: ContainerKey, _ error: any Error) async {
        guard let gpus = container?.suspendedGPUs else { return }
        var isLost = false
        if let wait = error as? GPUsUnavailable {
            container?.suspendedGPUs?.waitingSince = wait.isFrozen ? nil : gpus.waitingSince ?? .now
            if !wait.isFrozen, let since = gpus.waitingSince {
                isLost = since.duration(to: .now) > Self.gpuWaitLimit
            } else if !wait.isFrozen {
                Task(name: "job.note") { await recordEvent(.gpuResumeDelayed("\(wait)", atMost: Self.gpuWaitLimit)) }
            }
        } else {
            logger.warning("gpu.resume.failed", metadata: ["container": "\(key)", "error": "\(error)"])
            container?.suspendedGPUs?.failures += 1
            isLost = gpus.failures + 1 >= Self.gpuResumeAttempts
        }
        if isLost {
            await recordEvent(.gpuStateLost("\(error)"))
            // A kill counts as a loss, so the job's recovery rule applies.
            await bestEffort("kill a container that lost its GPU state", of: key) {
                try await host.stop(key, grace: .zero)
            }
        }
        try? await Task.sleep(for: settings.stopRetry)
    }
}

extension NodeController {
    /// Resumes suspended GPUs when the agent stops, or their jobs would wait for the next agent.
    func endGPUSuspensions() async {
        let attempts: [Task<Void, Never>] = runners.values.compactMap { $0.beginResumingGPUs() }
        guard !attempts.isEmpty else { return }
        let limit = Task(name: "gpu.resume.limit") {
            try await Task.sleep(for: settings.checkpointTimeout)
            for attempt in attempts { attempt.cancel() }
        }
        for attempt in attempts { await attempt.value }
        limit.cancel()
    }
}

extension JobRecord {
    /// When the next automatic checkpoint of a job with GPU checkpoints is due.
    ///
    /// A failed GPU checkpoint can kill the container, so automatic checkpoints require `checkpoint.interval`. Each
    /// time a container ends without a checkpoint, the delay before the next container's first checkpoint doubles. The
    /// job can thus eventually finish before a checkpoint is attempted.
    func nextGPUCheckpointDue(now: Timestamp) -> Timestamp? {
        guard let due = nextCheckpointDue(now: now), let interval = specification.checkpoint.interval,
            let started = incarnationStarted
        else { return nil }
        let lastSavedIncarnation: Int =
            checkpoints.newestGood.map { Int($0.incarnation.rawValue) } ?? progress.completedIterations
        let unsavedIncarnations: Int = min(10, Int(incarnation.rawValue) - lastSavedIncarnation - 1)
        return unsavedIncarnations > 0 ? max(due, started + interval * (1 << unsavedIncarnations)) : due
    }
}
