import Checkpointing
package import JobModel
package import ClusterState
package import Copies
import CoreMetrics
import ImageStore
package import Logging
import Metrics
package import QoS
package import Replication
import ResourceSamples
package import Telemetry

/// Holds what should run on this node against what runs, and carries out the difference.
///
/// What should run is in the replicated state: `JobRecord.task` says what is to be done for a job. The controller does
/// one thing for a job at a time, reports what came of it as a command, and looks again; an agent that was killed in
/// between does the same from the records. Samples and predictions are all that it keeps for itself.
package actor NodeController {
    let node: NodeID
    let replica: Replica
    /// Runs this node's containers.
    package let host: any ContainerHost
    let images: any CheckpointStore
    /// Where checkpoints come from that are on other nodes.
    let copies: any CopySource
    /// A job's specification with the values of its environment.
    let unsealed: @Sendable (JobRecord) async throws -> JobSpecification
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
    /// `QoS.JobView.width` of jobs that the policy has not seen yet.
    var widths: [JobID: VCPUCount] = [:]
    /// Containers that exist here; at most one for each job.
    var containers: [JobID: ContainerStatus] = [:]
    /// What is being done for a job.
    var operations: [JobID: Operation] = [:]
    /// What the last pass of the policy said.
    var standings: [JobID: JobRuntimeStatus] = [:]
    /// What jobs hold of the node: each that was given a start, until it no longer may have a container.
    var claims: [JobID: Claim] = [:]
    /// Jobs whose checkpoint waits for others to end.
    var waitingCheckpoints: Set<JobID> = []
    /// Containers that run and whose memory has not arrived in full.
    var arrivals: [ContainerKey: PostCopy] = [:]
    /// What went across of jobs whose move is about to be concluded.
    var arrivedBytes: [JobID: ByteCount] = [:]
    /// Jobs whose restore found that only this node's copy of the checkpoint is bad.
    var damagedHere: Set<JobID> = []
    /// Samples that are not written yet.
    package var unwrittenSamples: [JobSample] = []
    /// Allocations that are carried out and ride with the next write.
    var unwrittenChanges: [AllocationChange] = []
    var lastHistoryWrite: ContinuousClock.Instant?
    /// When the policy's memory was kept; nil when it has told something since, which must not be told again.
    var policyKept: ContinuousClock.Instant?
    var lastHistoryPoint: ContinuousClock.Instant?
    var lastControlPass: ContinuousClock.Instant?
    /// The processors' times at the last reading.
    var processors: (times: ProcessorTimes, at: ContinuousClock.Instant)?
    /// vCPUs that programs took which are no jobs, between the last two readings.
    var outside = VCPUCount.zero
    /// What the policy was told last about the time, and when.
    var policyTime: (moment: Timestamp, at: ContinuousClock.Instant)?
    /// Jobs whose objective was seen to be granted.
    var grantsReported: Set<JobID> = []
    /// Set when a change could not be made durable; nil again after one could.
    private var writeProblem: String?
    /// Files that could not be deleted, of which people were told.
    private var removalsFailed: Set<JobGeneration> = []
    var isStopping = false
    /// Set when the machine shuts down: no container is begun any more, and a checkpoint stops its container.
    var isShuttingDown = false
    /// Whether containers may be started and restored now.
    var mayBegin: Bool { fence.mayRun && !isShuttingDown }
    /// Of the last state that ``newestState`` gave.
    private var newestIndex: UInt64 = 0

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
    package init(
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
        link: any MigrationLink = NoMigrations(),
        endpoint: MigrationEndpoint = MigrationEndpoint(bytesPerSecond: 0, facts: { _ in MigrationFacts() }),
        fence: any Fence = NoFence(),
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp,
        steady: @escaping @Sendable () -> ContinuousClock.Instant = { .now }
    ) {
        self.node = node
        self.replica = replica
        self.host = host
        self.images = images
        (self.copies, self.unsealed) = (copies, unsealed)
        (self.link, self.endpoint) = (link, endpoint)
        self.qos = settings.policyMemory.recall(with: qos) ?? QoSController(configuration: qos)
        subscription = hub.subscribe()
        estimator = StartEstimator(replica: replica, hub: hub, now: now)
        self.metrics = metrics
        self.settings = settings
        self.fence = fence
        self.logger = logger
        self.now = now
        self.steady = steady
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
            group.addTask(name: "node.retired") {
                for await _ in self.collecting.stream { await self.collectRetired(await self.newestState) }
            }
            group.addTask(name: "node.retired.tick") { await self.collectUntilCancelled() }
            await group.waitForAll()
        }
        isStopping = true
        // A task of its own: this one is cancelled, and nothing could be waited for in it.
        await Task(name: "node.checkpoints.end") {
            async let checkpoints: Void = endCheckpoints()
            async let arrivals: Void = endArrivals()
            async let migrations: Void = endMigrations()
            _ = await (checkpoints, arrivals, migrations)
        }.value
        // Containers go on without this agent; what becomes of them is for the next one to see.
        for status in containers.values { status.watch?.cancel() }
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
        guard containers.isEmpty, operations.isEmpty else { return false }
        let state = await newestState
        return ([.on(node)] + Self.unplacedGroups).allSatisfy { state.count(of: $0) == 0 }
    }

    /// Enforces the lease and the time limits.
    ///
    /// Not with the samples: those wait for a leader to take them, and without one they wait for long.
    private func fenceUntilCancelled() async {
        while !Task.isCancelled {
            await followLease()
            endOverdue()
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

    /// Looks at jobs and does what is to be done for each, unless something is being done for it already.
    func reconcile(_ jobs: [JobID]) async {
        let state = await newestState
        let claimCount = claims.count
        for job in jobs {
            guard !isStopping else { return }
            let record = state.job(job)
            // The policy knows it, or has not seen it yet.
            let width = qos.width(of: job) ?? widths[job]
            // The policy forgets who does not run here, and a suspended one comes back.
            if record?.state == .suspended { widths[job] = width }
            // Before all else: the destination asks as soon as it knows.
            endpoint.learn(record?.migration.flatMap { $0.source == node ? $0 : nil }, of: job, width: width)
            if let record { setAlarm(record) }
            if case .cancel = record?.request { containers[job]?.abandonOutput?() }
            if let operation = operations[job] {
                operation.recordChanged?(record)
                // Whoever wants the job ended does not wait for its images.
                if record?.state == .stopping { operation.giveUp?("the job is being stopped") }
                continue
            }
            guard let record else {
                // Archived or forgotten: nothing of it may stay.
                if standings[job] != nil {
                    Task(name: "job.forget") {
                        if let record = try? await replica.job(job) { forgetRuntimeStatus(record) }
                        standings[job] = nil
                    }
                }
                (claims[job], widths[job]) = (nil, nil)
                if let status = containers[job] { end(status.key, grace: .zero) }
                continue
            }
            if containers[job] == nil, !record.state.mayHaveContainer { claims[job] = nil }
            carryOut(record, state)
        }
        if claims.count < claimCount { beginAssigned(state) }
        collecting.continuation.yield()
    }

    /// Whether what is to be done for a job is to be done here.
    func isHere(_ record: JobRecord) -> Bool {
        switch record.task {
        case .none: containers[record.id] != nil || record.node == node || record.node == nil
        case .wait: record.assignedNode == nil || record.assignedNode == node
        case .start, .restore, .receive, .run, .checkpoint, .stop: record.node == node
        }
    }

    /// Whether it is for this node to say how things are with a job.
    ///
    /// One that waits without a node is the leader's to speak of: each node would know another reason.
    func speaks(of record: JobRecord) -> Bool {
        record.state.mayHaveContainer || record.assignedNode == node
    }

    private func carryOut(_ record: JobRecord, _ state: ClusterState) {
        if carryOutPause(record) { return }
        let status = containers[record.id]
        if let migration = record.migration, let task = record.migrationTask(on: node),
            carryOut(task, record, migration)
        {
            return
        }
        guard isHere(record) else {
            // Another node's now: what is left of it here has no right to run.
            if let status {
                if status.exit == nil { end(status.key, grace: .zero) }
            } else {
                claims[record.id] = nil
            }
            if standings.removeValue(forKey: record.id) != nil { metrics.removeJob(name: record.specification.name) }
            return
        }
        switch record.task {
        case .none:
            if let status, status.exit == nil { end(status.key, grace: .zero) }
            if record.state.isFinal { forgetRuntimeStatus(record) }
        case .wait:
            if let status {
                if status.exit == nil { end(status.key, grace: .zero) }
            } else {
                beginIfRoom(record, state)
            }
        case .start(let incarnation):
            if let status {
                // An older incarnation must be gone before the next one starts.
                if status.exit == nil { end(status.key, grace: .zero) }
            } else if mayBegin {
                start(record, ContainerKey(job: record.id, incarnation: incarnation))
            }
        case .restore(let incarnation, let generation):
            if let status {
                if status.exit == nil { end(status.key, grace: .zero) }
            } else if mayBegin {
                restore(record, ContainerKey(job: record.id, incarnation: incarnation), from: generation)
            }
        case .receive: break
        case .run(let incarnation):
            guard let status, status.key.incarnation == incarnation else {
                return reportLost(ContainerKey(job: record.id, incarnation: incarnation))
            }
            applyLimits(record)
        case .checkpoint(let incarnation, _):
            guard let status, status.key.incarnation == incarnation else {
                return reportLost(ContainerKey(job: record.id, incarnation: incarnation))
            }
            if status.exit == nil { checkpoint(record, status.key) }
        case .stop(let incarnation, let grace):
            guard let status, status.key.incarnation == incarnation else {
                return reportLost(ContainerKey(job: record.id, incarnation: incarnation))
            }
            if status.exit == nil { end(status.key, grace: grace) }
        }
    }

    /// Runs the body as the one operation of a job, then looks at the job again.
    func operate(_ kind: Operation.Kind, on job: JobID, _ body: @escaping @Sendable () async -> Void) {
        operations[job] = Operation(kind: kind)
        Task(name: "job.\(kind.rawValue)") {
            await body()
            operations[job] = nil
            var next = [job]
            if kind == .checkpoint {
                next += waitingCheckpoints.sorted()
                waitingCheckpoints = []
            }
            await reconcile(next)
        }
    }

    /// Proposes until it is durable: for what has happened and cannot be taken back.
    ///
    /// A disk that is full or broken keeps this waiting; what happened is also on record in the container's folder, so
    /// that an agent that is restarted finds it. Gives no outcomes when it is cancelled before that.
    @discardableResult
    func report(_ commands: [Command]) async -> [Outcome] {
        var wait = settings.writeRetry.first
        while true {
            do {
                let outcomes = try await replica.propose(commands)
                writeProblem = nil
                return outcomes
            } catch {
                // That no majority answers is said without it.
                writeProblem = error is ReplicationError ? nil : "State cannot be written: \(error)"
                logger.error("state.write.failed", metadata: ["error": "\(error)", "retry": "\(wait.text)"])
            }
            do { try await Task.sleep(for: wait) } catch { return [] }
            wait = min(wait * 2, settings.writeRetry.maximum)
        }
    }

    func noteStorageProblem(_ problem: String?) { writeProblem = problem }

    /// What is wrong with the disk: that a change could not be made durable, that no container has room, or that
    /// checkpoints are not there.
    package var storageProblem: String? {
        get async {
            if let problem = writeProblem ?? settings.diskProblem() { return problem }
            return await images.absence()
        }
    }

    private func forgetRuntimeStatus(_ record: JobRecord) {
        guard standings.removeValue(forKey: record.id) != nil else { return }
        grantsReported.remove(record.id)
        metrics.removeJob(name: record.specification.name)
        switch record.state {
        case .completed: metrics.jobsCompleted.increment()
        case .failed: metrics.jobsFailed.increment()
        default: break
        }
        switch record.keptDeadline {
        case true?: metrics.deadlinesMet.increment()
        case false?: metrics.deadlinesMissed.increment()
        case nil: break
        }
    }

    /// Deletes the files of checkpoints that nobody wants any more; what cannot be deleted now is tried again with the
    /// next change, and after each period.
    func collectRetired(_ state: ClusterState) async {
        guard !isStopping else { return }
        let retiring = state.retiringCheckpoints
        removalsFailed.formIntersection(retiring.map(JobGeneration.init))
        for (job, generation) in retiring where operations[job]?.kind != .restore {
            guard let entry = state.job(job)?.checkpoint(generation), entry.holders.contains(node) else { continue }
            let metadata: Logger.Metadata = ["job": "\(job)", "generation": "\(generation)"]
            do {
                try await images.remove(job: job, generation: generation)
                try await replica.propose(
                    entry.copies == nil
                        ? .checkpoint(.checkpointRetired(job: job, generation: generation))
                        : .copy(.copyGone(job: job, generation: generation, node: node, time: now()))
                )
            } catch let error as ImageStoreError where error.code == .busy {
                // Another node or a check reads it to the end: that happens every day.
                logger.debug("checkpoint.remove.postponed", metadata: metadata)
            } catch {
                // Once is enough for people: it may stay so for days.
                guard removalsFailed.insert(JobGeneration(job: job, generation: generation)).inserted else { continue }
                logger.warning(
                    "checkpoint.remove.failed",
                    metadata: metadata.merging(["error": "\(error)"]) { $1 }
                )
            }
        }
    }
}
