package import JobModel
package import ClusterState
package import Copies
package import Logging
package import QoS
package import Replication
import ResourceSamples
package import Telemetry
package import Waiting

/// The global actor shared by a node's controller, its job runners and their hooks.
///
/// Calls between them never suspend, so one pass sees and changes all jobs atomically.
@globalActor package actor NodeActor {
    /// The one instance.
    package static let shared = NodeActor()
}

/// Runs the jobs of one node: keeps a ``JobRunner`` for each, shares the CPUs among them, and enforces the lease.
///
/// The desired state is replicated, so an agent that restarts continues from the job records.
@NodeActor package final class NodeController {
    let node: NodeID
    let replica: Replica
    /// Runs this node's containers.
    package let host: any ContainerHost
    let checkpointStore: any CheckpointStore
    /// Fetches checkpoints from other nodes.
    let copies: any CopySource
    /// Decrypts a job's environment, and returns its complete specification.
    let decryptedSpecification: @Sendable (JobRecord) async throws -> JobSpecification
    /// Derives the secret that the members of a gang share during one attempt.
    let gangSecret: @Sendable (JobRecord) async throws -> [UInt8]
    /// Fetches the jobs that migrate to this node.
    let link: any MigrationLink
    /// Serves the jobs that migrate away from this node.
    let endpoint: MigrationEndpoint
    /// The subscription to state changes, made in `init` so that no change before `run` is missed.
    private let subscription: ChangeHub.Subscription
    /// Wakes the task that deletes retired checkpoints, which runs separately because deleting large files is slow.
    private let deletionRequests = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    let metrics: AgentMetrics
    let logger: Logger
    package nonisolated let settings: NodeControllerSettings
    /// The node's lease, which determines whether it may run containers now.
    let fence: any Fence
    /// The wall clock, for records and messages; it can be set back.
    let now: @Sendable () -> Timestamp
    /// The monotonic clock, for periods.
    let monotonicNow: @Sendable () -> ContinuousClock.Instant
    /// Serialises submissions that need admission, from the capacity check until the result is durable.
    package nonisolated let admissionLock = AsyncMutex()
    let restores = RestoreQueue()

    /// Estimates when queued jobs will start.
    package nonisolated let estimator: StartEstimator
    var qos: QoSController
    /// The runners of the jobs for which this node has any state.
    private(set) var runners: [JobID: JobRunner] = [:]
    /// Nil until the first use, because the standard hooks refer to this controller.
    private var storedHooks: [any JobHook]?
    /// The hooks that features add to those of the core.
    let featureHooks: [any JobHook]
    let featureDrivers: [JobExecution: any FeatureDriver]
    let writer: StateWriter
    let taskReporter: TaskReporter
    var blockSizes = BlockSizes()
    var isReleasingAddresses = false
    var volumeTasks = VolumeTasks()
    /// When the mounts are next checked; nil during a check.
    var nextMountCheck: ContinuousClock.Instant?
    /// When the search for the job that crashed the agent ends.
    var crashSearchEnd: ContinuousClock.Instant?
    /// The jobs whose quarantine no leader has recorded yet, and their parents.
    var pendingQuarantines: Set<JobID> = []
    var lastHistoryWrite: ContinuousClock.Instant?
    var ledgerSchedule = LedgerSchedule()
    /// When the CPU policy's state was last saved.
    ///
    /// Each decision resets this to nil to force a save, so that a restarted agent does not repeat the decision.
    var policySavedAt: ContinuousClock.Instant?
    var lastHistoryPoint: ContinuousClock.Instant?
    var lastControlPass: ContinuousClock.Instant?
    /// The last reading of the machine's CPU times.
    var lastProcessorTimes: (times: ProcessorTimes, at: ContinuousClock.Instant)?
    /// The vCPUs that programs other than jobs used between the last two samples.
    var externalLoad = VCPUCount.zero
    /// The last time that was given to the CPU policy, and when that was on the monotonic clock.
    var policyTime: (moment: Timestamp, at: ContinuousClock.Instant)?
    /// The checkpoints whose failed removal was already logged.
    var removalsFailed: Set<JobGeneration> = []
    var isStopping = false
    /// Set when the machine shuts down, after which no container starts and each checkpoint stops its container.
    var isShuttingDown = false
    /// Whether containers may be started and restored now.
    var mayStartContainers: Bool { fence.mayRun && !isShuttingDown }
    /// The Raft log index of the last state that ``newestState`` returned.
    private var newestIndex: UInt64 = 0

    /// Whether the node's lease lets it run jobs now.
    package var hasLease: Bool { fence.mayRun }

    /// The hooks that a job needs, in order; all of them without a record.
    func hooks(for record: JobRecord?) -> [any JobHook] {
        let all = storedHooks ?? makeStandardHooks()
        storedHooks = all
        guard let record else { return all }
        return all.filter { $0.applies(to: record) }
    }

    /// The record of a job, while this incarnation of it is on this node.
    package func currentRecord(of key: ContainerKey) async -> JobRecord? {
        guard let record = await newestState.job(key.job), record.incarnation == key.incarnation, record.node == node,
            record.state.mayHaveContainer
        else { return nil }
        return record
    }

    /// The replicated state, which is never older than a state that this property returned earlier.
    ///
    /// Reads of the replica can complete out of order, and a pass on an older state would undo a newer pass.
    var newestState: ClusterState {
        get async {
            while true {
                let (state, index) = await replica.indexedState
                guard index >= newestIndex else { continue }
                newestIndex = index
                return state
            }
        }
    }

    /// Creates an idle controller; call `adoptContainers` and then `run`.
    package nonisolated init(
        node: NodeID,
        replica: Replica,
        host: any ContainerHost,
        checkpointStore: any CheckpointStore,
        qos: QoSConfiguration,
        hub: ChangeHub,
        metrics: AgentMetrics,
        settings: NodeControllerSettings,
        copies: any CopySource = NoCopySource(),
        decryptedSpecification: @escaping @Sendable (JobRecord) async throws -> JobSpecification = { $0.specification },
        gangSecret: @escaping @Sendable (JobRecord) async throws -> [UInt8] = { _ in
            (0..<16).map { _ in .random(in: 0 ... .max) }
        },
        link: any MigrationLink = NoMigrationLink(),
        endpoint: MigrationEndpoint = MigrationEndpoint(bytesPerSecond: 0, facts: { _ in MigrationFacts() }),
        fence: any Fence = NoFence(),
        hooks: [any JobHook]? = nil,
        featureHooks: [any JobHook] = [],
        featureDrivers: [JobExecution: any FeatureDriver] = [:],
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp,
        monotonicNow: @escaping @Sendable () -> ContinuousClock.Instant = { .now }
    ) {
        self.node = node
        self.replica = replica
        self.host = host
        self.checkpointStore = checkpointStore
        self.copies = copies
        self.decryptedSpecification = decryptedSpecification
        self.gangSecret = gangSecret
        self.link = link
        self.endpoint = endpoint
        self.qos = settings.cpuPolicyStore.load(with: qos) ?? QoSController(configuration: qos)
        subscription = hub.subscribe()
        estimator = StartEstimator(replica: replica, hub: hub, now: now)
        self.metrics = metrics
        self.settings = settings
        self.fence = fence
        storedHooks = hooks
        self.featureHooks = featureHooks
        self.featureDrivers = featureDrivers
        writer = StateWriter(replica: replica, retry: settings.writeRetry, logger: logger)
        taskReporter = TaskReporter(node: node, writer: writer, now: now)
        self.logger = logger
        self.now = now
        self.monotonicNow = monotonicNow
        nextMountCheck = monotonicNow()
    }

    /// Reconciles jobs and samples their containers until the task is cancelled.
    package func run() async {
        defer { subscription.end() }
        await withTaskGroup(of: Void.self) { group in
            group.addTask(name: "node.changes") {
                for await _ in self.subscription.changes { await self.reconcile(self.subscription.takeChangedJobs()) }
            }
            group.addTask(name: "node.tick") { await self.tickUntilCancelled() }
            group.addTask(name: "node.fence") { await self.fenceUntilCancelled() }
            group.addTask(name: "node.mirrors") { await self.cancelOrphanedMirrors() }
            group.addTask(name: "node.retired") {
                for await _ in self.deletionRequests.stream {
                    await self.deleteRetiredCheckpoints(await self.newestState)
                }
            }
            group.addTask(name: "node.retired.tick") { await self.collectUntilCancelled() }
            await group.waitForAll()
        }
        isStopping = true
        // A new task is needed, because the current one is cancelled and cannot wait.
        await Task(name: "node.checkpoints.end") {
            async let checkpoints: Void = abortCheckpoints()
            async let postCopies: Void = finishPostCopies()
            async let migrations: Void = abortMigrations()
            _ = await (checkpoints, postCopies, migrations)
            await endGPUSuspensions()
        }.value
        // Containers keep running, and the next agent reports their exits.
        for runner in runners.values { runner.container?.exitWatcher?.cancel() }
        taskReporter.stop()
        await writeHistory(at: now())
    }

    private func tickUntilCancelled() async {
        while !Task.isCancelled {
            // Two samples in quick succession would give no useful usage rate.
            let next = Ticker.next(settings.period, after: .now + settings.period / 2)
            await tick()
            if await isIdle() {
                try? await replica.idleBackoff.wait(settings.period, wakingOn: .jobs)
            } else {
                try? await Task.sleep(until: next, clock: .continuous)
            }
        }
    }

    /// Whether no job runs or waits, so that only a change of the state can give this node work.
    private func isIdle() async -> Bool {
        guard !writer.hasBacklog, !settings.mounts.hasFaults,
            runners.values.allSatisfy({ $0.container == nil && $0.operation == nil })
        else {
            return false
        }
        let state = await newestState
        return ([.on(node), .leased(to: node)] + Self.unplacedGroups).allSatisfy { state.count(of: $0) == 0 }
            && state.idleAddressLeases(on: node).isEmpty
    }

    /// Enforces the lease and the time limits.
    ///
    /// This loop is separate from the sampling loop, so that a wait for a leader there cannot delay enforcement.
    private func fenceUntilCancelled() async {
        while !Task.isCancelled {
            await enforceLease()
            for runner in runners.values { runner.killIfOverdue() }
            let period = min(settings.period, settings.leaseCheckPeriod * (fence.isUnlimited ? 2 : 1))
            try? await replica.idleBackoff.wait(period, wakingOn: await isIdle() ? .jobs : nil)
        }
    }

    /// Periodically retries the deletion of retired checkpoints, because the state may not change for a long time.
    private func collectUntilCancelled() async {
        while !Task.isCancelled {
            let isDone = await newestState.retiringCheckpoints.isEmpty
            try? await replica.idleBackoff.wait(settings.period, wakingOn: isDone ? .jobs : nil)
            deletionRequests.continuation.yield()
        }
    }

    /// Lets the runners of these jobs act on their records.
    func reconcile(_ jobs: [JobID]) async {
        let state = await newestState
        guard !isStopping else { return }
        var hasFreedResources = false
        for job in jobs {
            if runners[job] == nil, let record = state.job(job), isQuarantined(record, in: state) { continue }
            let runner = runner(for: job)
            let hadClaim = runner.claim != nil
            CurrentJob.$id.withValue(job) { runner.reconcile(state) }
            if hadClaim, runner.claim == nil { hasFreedResources = true }
            if runner.isEmpty { runners[job] = nil }
        }
        if hasFreedResources { beginAssigned(state) }
        applyGuarantees(of: jobs, state)
        deletionRequests.continuation.yield()
    }

    /// The runner of a job, made if there is none.
    ///
    /// The next pass drops empty runners, so a caller must set a claim, operation or container before it suspends.
    func runner(for job: JobID) -> JobRunner {
        if let runner = runners[job] { return runner }
        let runner = JobRunner(job: job, controller: self)
        runners[job] = runner
        return runner
    }

    func dropEmptyRunners() {
        for runner in runners.values.filter({ $0.isEmpty }) { runners[runner.job] = nil }
    }

    /// The containers that exist here; at most one for each job.
    var containers: [ContainerStatus] { runners.values.compactMap { $0.container } }

    /// The runners whose operation is of this kind.
    func runners(doing kind: JobRunner.Operation.Kind) -> [JobRunner] {
        runners.values.filter { $0.operation?.kind == kind }
    }

    /// Returns the jobs that were waiting for a checkpoint slot, so that the caller can reconcile them to retry.
    func takeWaitingCheckpoints() -> [JobID] {
        let waiting = runners.values.filter { $0.isCheckpointWaiting }
        for runner in waiting { runner.isCheckpointWaiting = false }
        return waiting.map(\.job).sorted()
    }

    /// Whether the job's next step concerns this node.
    func isLocal(_ record: JobRecord) -> Bool {
        switch record.task {
        case .none: runners[record.id]?.container != nil || record.node == node || record.node == nil
        case .wait: record.assignedNode == nil || record.assignedNode == node
        case .start, .restore, .receive, .run, .checkpoint, .stop: record.node == node
        }
    }

    /// Whether this node reports the job's status.
    ///
    /// The leader reports for an unassigned job, because each node would give a different reason.
    func isReporter(of record: JobRecord) -> Bool {
        record.state.mayHaveContainer || record.assignedNode == node
    }

    /// The current disk problem: a failed write of the state, a full disk, or a missing checkpoint store.
    package var storageProblem: String? {
        get async {
            if let problem = writer.problem ?? settings.diskProblem() { return problem }
            return await checkpointStore.mountProblem()
        }
    }
}
