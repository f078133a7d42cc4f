package import JobModel
package import ClusterState
package import Copies
package import Logging
package import QoS
package import Replication
import ResourceSamples
package import Telemetry
package import Waiting

/// The isolation that a node's controller, its runners and their hooks share.
///
/// Calls between them never suspend, so one pass sees and changes all jobs atomically.
@globalActor package actor NodeActor {
    /// The one instance.
    package static let shared = NodeActor()
}

/// Runs the jobs of one node: keeps a ``JobRunner`` for each, shares the CPUs among them, and enforces the lease.
///
/// What should run is in the replicated state, so an agent that restarts continues from the job records.
@NodeActor package final class NodeController {
    let node: NodeID
    let replica: Replica
    /// Runs this node's containers.
    package let host: any ContainerHost
    let images: any CheckpointStore
    /// Where checkpoints come from that are on other nodes.
    let copies: any CopySource
    /// A job's specification with the values of its environment.
    let unsealed: @Sendable (JobRecord) async throws -> JobSpecification
    /// The secret that a member shares with the others of its attempt.
    let gangSecret: @Sendable (JobRecord) async throws -> [UInt8]
    /// Where jobs come from that move here.
    let link: any MigrationLink
    /// Gives what is here of jobs that leave.
    let endpoint: MigrationEndpoint
    /// From the beginning: what changes between `open` and `run` concerns what `open` has begun.
    private let subscription: ChangeHub.Subscription
    /// Says that there may be retired checkpoints to be deleted: large files take their time, and nothing else waits
    /// for that.
    private let collecting = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    let metrics: AgentMetrics
    let logger: Logger
    package nonisolated let settings: NodeControllerSettings
    /// Whether this node may run containers now.
    let fence: any Fence
    /// The wall clock, which people and records go by; it can be set back.
    let now: @Sendable () -> Timestamp
    /// The clock that periods are counted by; it never goes back.
    let steady: @Sendable () -> ContinuousClock.Instant
    /// Turns of submissions that ask for a share of the node, from the question whether they fit to the durable answer.
    package nonisolated let submissions = AsyncMutex()

    /// When waiting jobs will start.
    package nonisolated let estimator: StartEstimator
    var qos: QoSController
    /// The jobs of which this node holds anything.
    private(set) var runners: [JobID: JobRunner] = [:]
    /// Nil until the first use, because the standard hooks refer to this controller.
    private var storedHooks: [any JobHook]?
    let writer: StateWriter
    let taskReporter: TaskReporter
    var blockSizes = BlockSizes()
    var volumeTasks = VolumeTasks()
    /// Nil during a review.
    var mountReviewDue: ContinuousClock.Instant?
    /// Until when the job is searched that has caused a crash.
    var crashSearchEnd: ContinuousClock.Instant?
    var lastHistoryWrite: ContinuousClock.Instant?
    /// When the policy's memory was kept; nil when it has told something since, which must not be told again.
    var policySaved: ContinuousClock.Instant?
    var lastHistoryPoint: ContinuousClock.Instant?
    var lastControlPass: ContinuousClock.Instant?
    /// The processors' times at the last reading.
    var processors: (times: ProcessorTimes, at: ContinuousClock.Instant)?
    /// vCPUs that programs took which are no jobs, between the last two readings.
    var externalLoad = VCPUCount.zero
    /// What the policy was told last about the time, and when.
    var policyTime: (moment: Timestamp, at: ContinuousClock.Instant)?
    /// Files that could not be deleted, of which people were told.
    var removalsFailed: Set<JobGeneration> = []
    var isStopping = false
    /// Set when the machine shuts down: no container is begun any more, and a checkpoint stops its container.
    var isShuttingDown = false
    /// Whether containers may be started and restored now.
    var mayBegin: Bool { fence.mayRun && !isShuttingDown }
    /// Of the last state that ``newestState`` gave.
    private var newestIndex: UInt64 = 0

    /// The hooks that are called at each stage of a container's life, in order.
    var hooks: [any JobHook] {
        if let storedHooks { return storedHooks }
        let standard = makeStandardHooks()
        storedHooks = standard
        return standard
    }

    /// The replicated state; never an older one than before.
    ///
    /// Tasks come back from the replica in any order, and the late one would undo what the other has done.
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

    /// Makes a controller that has not looked at anything yet; `open` does that, `run` keeps on.
    package nonisolated init(
        node: NodeID,
        replica: Replica,
        host: any ContainerHost,
        images: any CheckpointStore,
        qos: QoSConfiguration,
        hub: ChangeHub,
        metrics: AgentMetrics,
        settings: NodeControllerSettings,
        copies: any CopySource = NoCopies(),
        unsealed: @escaping @Sendable (JobRecord) async throws -> JobSpecification = { $0.specification },
        gangSecret: @escaping @Sendable (JobRecord) async throws -> [UInt8] = { _ in
            (0..<16).map { _ in .random(in: 0 ... .max) }
        },
        link: any MigrationLink = NoMigrations(),
        endpoint: MigrationEndpoint = MigrationEndpoint(bytesPerSecond: 0, facts: { _ in MigrationFacts() }),
        fence: any Fence = NoFence(),
        hooks: [any JobHook]? = nil,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp,
        steady: @escaping @Sendable () -> ContinuousClock.Instant = { .now }
    ) {
        self.node = node
        self.replica = replica
        self.host = host
        self.images = images
        self.copies = copies
        self.unsealed = unsealed
        self.gangSecret = gangSecret
        self.link = link
        self.endpoint = endpoint
        self.qos = settings.policyMemory.load(with: qos) ?? QoSController(configuration: qos)
        subscription = hub.subscribe()
        estimator = StartEstimator(replica: replica, hub: hub, now: now)
        self.metrics = metrics
        self.settings = settings
        self.fence = fence
        storedHooks = hooks
        writer = StateWriter(replica: replica, retry: settings.writeRetry, logger: logger)
        taskReporter = TaskReporter(node: node, writer: writer, now: now)
        self.logger = logger
        self.now = now
        self.steady = steady
        mountReviewDue = steady()
    }

    /// Carries out what the records say and samples what runs, until the task is cancelled.
    func run() async {
        defer { subscription.end() }
        await withTaskGroup(of: Void.self) { group in
            group.addTask(name: "node.changes") {
                for await _ in self.subscription.changes { await self.reconcile(self.subscription.take()) }
            }
            group.addTask(name: "node.tick") { await self.tickUntilCancelled() }
            group.addTask(name: "node.fence") { await self.fenceUntilCancelled() }
            group.addTask(name: "node.mirrors") { await self.endStrayMirrors() }
            group.addTask(name: "node.retired") {
                for await _ in self.collecting.stream { await self.collectRetired(await self.newestState) }
            }
            group.addTask(name: "node.retired.tick") { await self.collectUntilCancelled() }
            await group.waitForAll()
        }
        isStopping = true
        // A task of its own: this one is cancelled, and nothing could be waited for in it.
        await Task(name: "node.checkpoints.end") {
            async let checkpoints: Void = abortCheckpoints()
            async let arrivals: Void = finishPostCopies()
            async let migrations: Void = abortMigrations()
            _ = await (checkpoints, arrivals, migrations)
            await endGPUSuspensions()
        }.value
        // Containers go on without this agent; what becomes of them is for the next one to see.
        for runner in runners.values { runner.container?.watch?.cancel() }
        taskReporter.stop()
        await writeHistory(at: now())
    }

    private func tickUntilCancelled() async {
        while !Task.isCancelled {
            // Two readings close together would tell nothing of what a container uses.
            let next = Ticker.next(settings.period, after: .now + settings.period / 2)
            await tick()
            if await isIdle() {
                try? await replica.idleBackoff.wait(settings.period, minding: .jobs)
            } else {
                try? await Task.sleep(until: next, clock: .continuous)
            }
        }
    }

    /// Whether nothing is here or waits, so that only a change of the state can give this node something to do.
    private func isIdle() async -> Bool {
        guard !writer.hasBacklog, !settings.mounts.hasFaults,
            runners.values.allSatisfy({ $0.container == nil && $0.operation == nil })
        else {
            return false
        }
        let state = await newestState
        return ([.on(node), .leased(to: node)] + Self.unplacedGroups).allSatisfy { state.count(of: $0) == 0 }
    }

    /// Enforces the lease and the time limits.
    ///
    /// Not with the samples: those wait for a leader to take them, and without one they wait for long.
    private func fenceUntilCancelled() async {
        while !Task.isCancelled {
            await followLease()
            for runner in runners.values { runner.killIfOverdue() }
            let period = min(settings.period, .milliseconds(fence.isUnlimited ? 1000 : 500))
            try? await replica.idleBackoff.wait(period, minding: await isIdle() ? .jobs : nil)
        }
    }

    /// Tries again to delete what could not be deleted: nothing else may change here for long.
    private func collectUntilCancelled() async {
        while !Task.isCancelled {
            let isDone = await newestState.retiringCheckpoints.isEmpty
            try? await replica.idleBackoff.wait(settings.period, minding: isDone ? .jobs : nil)
            collecting.continuation.yield()
        }
    }

    /// Lets the runners of these jobs act on their records.
    func reconcile(_ jobs: [JobID]) async {
        let state = await newestState
        guard !isStopping else { return }
        var hasFreedResources = false
        for job in jobs {
            if runners[job] == nil, state.job(job).map(state.isQuarantined) == true { continue }
            let runner = runner(for: job)
            let hadClaim = runner.claim != nil
            CurrentJob.$id.withValue(job) { runner.reconcile(state) }
            if hadClaim, runner.claim == nil { hasFreedResources = true }
            if runner.isEmpty { runners[job] = nil }
        }
        if hasFreedResources { beginAssigned(state) }
        followGuarantees(of: jobs, state)
        collecting.continuation.yield()
    }

    /// The runner of a job, made if there is none.
    ///
    /// An empty runner is dropped by the next pass, so callers give it something to hold before they suspend.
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

    /// The jobs whose checkpoint waited for a free slot; they ask again when they are reconciled.
    func takeWaitingCheckpoints() -> [JobID] {
        let waiting = runners.values.filter { $0.isCheckpointWaiting }
        for runner in waiting { runner.isCheckpointWaiting = false }
        return waiting.map(\.job).sorted()
    }

    /// Whether what is to be done for a job is to be done here.
    func isHere(_ record: JobRecord) -> Bool {
        switch record.task {
        case .none: runners[record.id]?.container != nil || record.node == node || record.node == nil
        case .wait: record.assignedNode == nil || record.assignedNode == node
        case .start, .restore, .receive, .run, .checkpoint, .stop: record.node == node
        }
    }

    /// Whether it is for this node to say how things are with a job.
    ///
    /// One that waits without a node is the leader's to speak of: each node would know another reason.
    func isReporter(of record: JobRecord) -> Bool {
        record.state.mayHaveContainer || record.assignedNode == node
    }

    /// What is wrong with the disk: that a change could not be made durable, that no container has room, or that
    /// checkpoints are not there.
    package var storageProblem: String? {
        get async {
            if let problem = writer.problem ?? settings.diskProblem() { return problem }
            return await images.absence()
        }
    }
}
