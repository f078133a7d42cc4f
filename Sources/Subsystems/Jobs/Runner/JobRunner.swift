import ImageStore
import JobModel
import ClusterState
import Copies
import CoreMetrics
import Logging
import Metrics
import QoS
import Replication
import Telemetry
import Waiting

/// Reconciles one job on this node with its record in the replicated state.
///
/// `JobRecord.task` names the next step. The runner passes a start to the job's ``JobDriver``, a restore to
/// ``ContainerRestorer`` and a migration to ``JobMigrator``. It runs one operation at a time, and reconciles again when
/// that has ended. A job has at most one container here, because an older one is removed before the next starts.
@NodeActor final class JobRunner {
    /// The memory, GPUs and disk that are set aside for a job.
    struct Claim: Equatable {
        var memory: ByteCount
        var devices: [Int]
        var disk: ByteCount?
        /// The block (a batch of array tasks leased to this node) whose tasks use this claim in turn.
        var block: JobID?
    }

    /// A slow step of a job, with callbacks for the events that happen meanwhile.
    struct Operation {
        /// The raw value names the operation's task.
        enum Kind: String { case start, restore, stop, checkpoint, migrate, pause, resumeGPUs, report, mirror }
        var kind: Kind
        /// Called when the container has ended.
        var containerEnded: (@Sendable () -> Void)?
        /// Ends the operation early with a reason, if that is possible.
        var abort: (@Sendable (String) -> Void)?
        /// Called after each change of the job's record.
        var recordChanged: (@Sendable (JobRecord?) -> Void)?
        /// Whether the agent must abort the operation before it exits, so that no container stays frozen.
        var blocksAgentExit: (@Sendable () async -> Bool)?
    }

    let job: JobID
    let controller: NodeController
    /// Held while the start of a container is reported.
    let startReport = AsyncMutex()

    var container: ContainerStatus?
    var operation: Operation?
    /// The job's resources, held from the decision to start the job until it can no longer have a container.
    var claim: Claim?
    /// Set for an array task that is started before its start is recorded in the Raft log.
    var blockRun: BlockRun?
    /// The array of a task, and when this node decided to start the task.
    var taskStart: (array: JobID, time: Timestamp)?
    /// The policy's last allocation and forecast, with the newest samples.
    var runtimeStatus: JobRuntimeStatus?
    /// The metric labels of an array task without a deadline whose last container has succeeded.
    var succeededTask: (name: String, user: UserID)?
    /// The vCPUs that the job can use (`QoS.JobView.width`), kept while the CPU policy does not track the job.
    var usableVCPUs: VCPUCount?
    /// Whether the job has data whose file names must stay out of the replicated log.
    private(set) var redactsPaths = false
    /// The task that waits for a post-copy, in which the container runs while its memory is still being loaded.
    ///
    /// It ends when all pages have arrived or the failure is recorded.
    var postCopy: Task<Void, Never>?
    /// The transfer statistics of a migration that is about to complete.
    var migrationStatistics: (sent: ByteCount, pageWait: Duration)?
    /// The container that a migration killed to release its file locks, and whose dump is kept for a rollback.
    var keptDump: ContainerKey?
    /// The memory that an incoming migration has fetched while it prepared.
    var preCopy: (migration: UInt64, pages: PreCopiedPages)?
    /// Whether the job is waiting for one of the node's checkpoint slots.
    var isCheckpointWaiting = false
    /// Whether a restore found that only this node's copy of the checkpoint is damaged.
    var hasDamagedCopy = false
    /// Whether the job's CPU time was reported when it reached the amount in its objective.
    var isObjectiveReported = false
    /// Whether the previous agent's containers are left alone until the state is current.
    var isAdoptionPostponed = false
    /// Whether the previous agent completed a checkpoint that is not recorded yet, and that may stop the job.
    var hasUnrecordedCheckpoint = false

    init(job: JobID, controller: NodeController) {
        self.job = job
        self.controller = controller
    }

    /// Whether the runner has no state, so that the controller can drop it.
    var isEmpty: Bool {
        container == nil && operation == nil && claim == nil && runtimeStatus == nil && usableVCPUs == nil
            && postCopy == nil
            && keptDump == nil
    }

    /// Whether the job has a container here that has not exited.
    var isRunning: Bool { container != nil && container?.exit == nil }

    /// Whether the runner has neither a container nor an operation.
    var isIdle: Bool { container == nil && operation == nil }

    var migrator: JobMigrator { JobMigrator(runner: self) }
    var restorer: ContainerRestorer { ContainerRestorer(runner: self) }
    var context: RunContext { RunContext(self) }

    /// Starts the operation that the job's record asks for, unless one is under way.
    func reconcile(_ state: ClusterState) {
        let record = state.job(job)
        let knownWidth = controller.qos.measuredParallelism(of: job) ?? usableVCPUs
        if let record {
            redactsPaths = record.specification.allowedSites != nil || record.specification.datasets != nil
        }
        // The CPU policy forgets jobs that do not run here, but a suspended job may resume.
        if record?.state == .suspended { usableVCPUs = knownWidth }
        // Update the migration endpoint first, because the destination node calls it as soon as it sees the migration.
        controller.endpoint.update(
            record?.migrations.current.flatMap { $0.source == node ? $0 : nil },
            of: job,
            usableVCPUs: knownWidth
        )
        if let record { for hook in controller.hooks(for: record) { hook.update(record, in: context) } }
        if let operation {
            operation.recordChanged?(record)
            // Abort the operation, so that stopping the job does not wait for an image pull or a checkpoint.
            if record?.state == .stopping { operation.abort?("the job is being stopped") }
            return
        }
        migrator.outgoing.dropUnneededDump(record)
        if preCopy?.migration != record?.migrations.current?.number { preCopy = nil }
        guard let record else { return releaseDeletedJob(state) }
        if container == nil, !record.state.mayHaveContainer { claim = nil }
        startNextOperation(record, state)
    }

    /// Releases the resources and stops the container of a job that was archived or deleted.
    private func releaseDeletedJob(_ state: ClusterState) {
        // Reading the job archive forces a write. For an array task the archived record is needed only to learn whether
        // the task met its deadline, so a task without a deadline skips the read.
        if runtimeStatus != nil, let task = state.endedTask(job), task.deadline == nil { forgetRuntimeStatus(task) }
        // A view has no outcomes of tasks, and the leader should not be asked about each.
        if state.isWorkerView, let succeededTask, runtimeStatus.take() != nil {
            metrics.removeJob(name: succeededTask.name, user: succeededTask.user)
            metrics.jobsCompleted.increment()
        }
        if runtimeStatus != nil {
            Task(name: "job.forget") {
                if let record = try? await controller.replica.job(job) { forgetRuntimeStatus(record) }
                runtimeStatus = nil
            }
        }
        claim = nil
        usableVCPUs = nil
        if let container { stop(container.key, grace: .zero) }
    }

    private func startNextOperation(_ record: JobRecord, _ state: ClusterState) {
        if record.specification.execution.isExternallyManaged, record.state.mayHaveContainer, record.node == node {
            return driver(for: record).start(record, ContainerKey(job: job, incarnation: record.incarnation))
        }
        if reconcileGPUResume(record) || reconcilePause(record, state) { return }
        let status = container
        if let migration = record.migrations.current, let task = record.migrationTask(on: node),
            migrator.perform(task, record, migration)
        {
            return
        }
        guard controller.isLocal(record) else {
            // The job belongs to another node now, so its container here must not run.
            if let status {
                if status.exit == nil { stop(status.key, grace: .zero) }
            } else {
                claim = nil
            }
            if runtimeStatus.take() != nil {
                metrics.removeJob(name: record.specification.name, user: record.submitter)
            }
            return
        }
        switch record.task {
        case .none:
            if let status, status.exit == nil { stop(status.key, grace: .zero) }
            if record.state.isFinal { forgetRuntimeStatus(record) }
        case .wait:
            if let status {
                if status.exit == nil { stop(status.key, grace: .zero) }
            } else {
                controller.beginIfFits(record, state)
            }
        case .start(let incarnation):
            if let status {
                // An older incarnation must be gone before the next one starts.
                if status.exit == nil { stop(status.key, grace: .zero) }
            } else if controller.mayStartContainers {
                driver(for: record).start(record, ContainerKey(job: record.id, incarnation: incarnation))
            }
        case .restore(let incarnation, let generation):
            if let status {
                if status.exit == nil { stop(status.key, grace: .zero) }
            } else if controller.mayStartContainers {
                restorer.restore(record, ContainerKey(job: record.id, incarnation: incarnation), from: generation)
            }
        case .receive: break
        case .run(let incarnation):
            if record.state == .checkpointing, record.role.hasOwnLifecycle, let open = record.checkpoints.open {
                return closeOrphanedCheckpoint(open)
            }
            guard let status, status.key.incarnation == incarnation else {
                return reportLost(ContainerKey(job: record.id, incarnation: incarnation))
            }
            applyLimits(record)
            if !record.role.hasOwnLifecycle { checkpointMember(record, status.key) }
        case .checkpoint(let incarnation, _):
            guard let status, status.key.incarnation == incarnation else {
                return reportLost(ContainerKey(job: record.id, incarnation: incarnation))
            }
            if status.exit == nil { checkpoint(record, status.key) }
        case .stop(let incarnation, let grace):
            guard let status, status.key.incarnation == incarnation else {
                return reportLost(ContainerKey(job: record.id, incarnation: incarnation))
            }
            if status.exit == nil { stop(status.key, grace: grace) }
        }
    }

    /// Runs the body as the job's only operation, and then reconciles the job again.
    func runOperation(_ kind: Operation.Kind, _ body: @escaping @NodeActor () async -> Void) {
        operation = Operation(kind: kind)
        Task(name: "job.\(kind.rawValue)") {
            await CurrentJob.$id.withValue(job) { await body() }
            operation = nil
            await controller.reconcile([job] + (kind == .checkpoint ? controller.takeWaitingCheckpoints() : []))
        }
    }

    /// Sets the operation's abort handler, and calls it at once if the job or the agent is already stopping.
    func onAbort(_ abort: @escaping @Sendable (String) -> Void) async {
        operation?.abort = abort
        if controller.isStopping, operation?.kind == .checkpoint { return abort(NodeController.stopReason) }
        if await newestState.job(job)?.state == .stopping { abort("the job is being stopped") }
    }

    /// Passes the job's record to the current operation, now and after each change.
    func observeRecord(_ changed: @escaping @Sendable (JobRecord?) -> Void) async {
        operation?.recordChanged = changed
        changed(await newestState.job(job))
    }

    /// Tracks a container that runs before all its memory is loaded, and calls `arrived` with the result.
    func followPostCopy(_ key: ContainerKey, then arrived: @escaping @Sendable (PostCopyResult?) async -> Void) {
        metrics.restoresLazy.increment()
        postCopy = Task(name: "job.memory") {
            await arrived(await host.abilities.checkpoints?.waitForPostCopy(of: key))
        }
    }

    /// Adds an event to the job's history.
    func recordEvent(_ event: JobEvent) async { await report([.recordEvent(event, of: job, at: now())]) }

    /// Proposes commands until they are durable, after the job's unwritten allocations and readings.
    ///
    /// Returns no outcomes when it is cancelled before that.
    @discardableResult
    func report(_ commands: [Command]) async -> [Outcome] {
        await controller.writer.report(redactsPaths ? commands.map(\.redactingPaths) : commands, of: job)
    }
}

// The node's services, which all runners share.
extension JobRunner {
    nonisolated var node: NodeID { controller.node }
    nonisolated var host: any ContainerHost { controller.host }
    nonisolated var checkpointStore: any CheckpointStore { controller.checkpointStore }
    nonisolated var copies: any CopySource { controller.copies }
    nonisolated var fence: any Fence { controller.fence }
    nonisolated var settings: NodeControllerSettings { controller.settings }
    nonisolated var metrics: AgentMetrics { controller.metrics }
    nonisolated var logger: Logger { controller.logger }
    nonisolated var now: @Sendable () -> Timestamp { controller.now }
    var newestState: ClusterState { get async { await controller.newestState } }
}
