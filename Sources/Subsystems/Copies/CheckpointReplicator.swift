import Checkpointing
package import ClusterModel
import ClusterState
import CoreMetrics
import JobModel
import LinuxSystem
package import Logging
package import Peers
import Placement
package import Replication
import ServiceLifecycle
import Synchronization
package import Telemetry
import Waiting

/// Fetches checkpoints from the nodes that hold copies.
package protocol CopySource: Sendable {
    /// Fetches a checkpoint of the job unless it is already on this node; throws a `RestoreProblem`.
    func fetchIfMissing(_ job: JobID, _ generation: CheckpointGeneration) async throws
    /// Reports that the local copy is damaged, and returns whether another node has one.
    func reportDamagedCopy(_ job: JobID, _ generation: CheckpointGeneration, reason: String) async -> Bool
    /// Tells the nodes that will probably store a checkpoint that it is being written, so that they can start copying.
    func offer(_ job: JobID, _ generation: CheckpointGeneration) async
}

/// The limits, intervals and dependencies of a ``CheckpointReplicator``.
package struct CopySettings: Sendable {
    /// The most concurrent background fetches; those for a restore do not count.
    var fetchLimit = 2
    var limits = CopyTransferLimits()
    /// The interval between scans of the disk.
    var sweepPeriod: Duration = .seconds(60)
    /// The period in which each checkpoint is verified once; nil disables scrubbing.
    package var scrubPeriod: Duration? = .seconds(7 * 86400)
    /// The read rate of scrubbing in bytes per second; 0 means unlimited.
    package var scrubRate: Int64 = 32 << 20
    /// The delay before retrying a copy that no holder could send.
    var retryDelay: Duration = .seconds(10)
    /// How long a copy is retried before it is declined, so that the leader asks another node.
    var retryTimeout: Duration = .seconds(120)
    /// The timeout for announcing to a node that a checkpoint is being written.
    var offerTimeout: Duration = .seconds(5)
    /// How long data received during the writing of a checkpoint is kept if the leader does not request the copy.
    var earlyTimeout: Duration = .seconds(30)
    /// Throws if a job's owner stores too much on this node.
    package var requireSpace: @Sendable (JobID) async throws -> Void = { _ in }
    /// The file in which ``UnknownJobs`` saves its notes; nil keeps them in memory.
    package var unknownJobsPath: String?
    /// The jobs that have logs on this node.
    package var jobsWithLogs: @Sendable () async throws -> [JobID] = { [] }

    package init() {}
}

/// Reconciles the checkpoint copies on this node's disk with those that the replicated state assigns to it.
///
/// It fetches missing copies, deletes unassigned ones, verifies all of them periodically, and reports the results. A
/// copy is reported only when it is durable. All work follows from the state and the disk, so a restarted agent simply
/// continues.
package actor CheckpointReplicator: CopySource, Service {
    typealias Key = JobGeneration

    let node: NodeID
    let replica: Replica
    let checkpointStore: any CheckpointStore
    nonisolated let link: any PeerLink
    private let hub: ChangeHub
    let settings: CopySettings
    let metrics: CopyMetrics?
    let logger: Logger
    let now: @Sendable () -> Timestamp

    var fetches: [Key: (fetch: CopyFetch, isUrgent: Bool)] = [:] {
        didSet { metrics?.inFlight.set(fetches.count) }
    }
    private var retries: CopyRetries
    /// Damaged copies that are about to be deleted; they must not satisfy a new request meanwhile.
    var pendingDeletion: Set<Key> = []
    /// The reports of damaged copies that no leader has answered yet.
    var damageReports: [Key: Task<Bool, Never>] = [:]
    /// Checkpoints that the last sweep found on disk although they are deleted from the catalog.
    var orphanedCopies: Set<Key> = []
    /// Checkpoints of the catalog that the last sweep did not find on disk.
    var missingCopies: Set<Key> = []
    var scrub: ScrubPlan
    /// The requested verifications that are running.
    var checks: [Key: RunningCheck] = [:]
    nonisolated let full = Mutex(false)
    /// The transfers of checkpoints that other nodes are still writing.
    let earlyCopies: EarlyCopies
    /// The jobs with data on this node that the cluster state has never contained.
    package nonisolated let unknownJobs: UnknownJobs

    package init(
        node: NodeID,
        replica: Replica,
        checkpointStore: any CheckpointStore,
        link: any PeerLink,
        hub: ChangeHub,
        settings: CopySettings = CopySettings(),
        metrics: CopyMetrics? = nil,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.replica = replica
        self.checkpointStore = checkpointStore
        self.link = link
        self.hub = hub
        self.settings = settings
        self.metrics = metrics
        self.logger = logger
        self.now = now
        unknownJobs = UnknownJobs(
            node: node,
            replica: replica,
            path: settings.unknownJobsPath,
            jobsWithLogs: settings.jobsWithLogs
        )
        scrub = ScrubPlan(period: settings.scrubPeriod)
        retries = CopyRetries(retryDelay: settings.retryDelay, timeout: settings.retryTimeout)
        earlyCopies = EarlyCopies(
            checkpointStore: checkpointStore,
            link: link,
            limit: settings.fetchLimit,
            receiveTimeout: settings.limits.storeTimeout,
            timeout: settings.earlyTimeout,
            clock: replica.clock,
            metrics: metrics,
            logger: logger
        )
    }

    /// Whether the last sweep found too little space for other nodes' copies.
    nonisolated var isFull: Bool { full.withLock { $0 } }

    package nonisolated func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            async let scrubbing: Void = scrubUntilCancelled()
            async let sweeping: Void = sweepUntilCancelled()
            await hub.follow("copies") { jobs in
                await self.reconcile(after: jobs)
            } regularly: {
                await self.reconcile()
                let mayFetch = await self.replica.state.mayNeedCopies
                try? await self.replica.idleBackoff.wait(.seconds(1), wakingOn: mayFetch ? nil : .jobs)
            }
            _ = await (scrubbing, sweeping)
            await end()
        }
    }

    private func end() async {
        for (_, running) in fetches { await running.fetch.cancel() }
        for report in damageReports.values { report.cancel() }
        earlyCopies.cancelAll()
    }

    // MARK: Reconciliation

    /// Reconciles only if a changed job concerns copies on this node, since most changes do not.
    private func reconcile(after changed: [JobID]) async {
        let state = await replica.state
        let concernsThisNode = changed.contains { id in
            fetches.keys.contains { $0.job == id }
                || state.job(id)?.checkpoints.catalog.contains { $0.wantedCopies.contains(node) } == true
        }
        if concernsThisNode { await reconcile() }
        await recordJobNames(of: changed, in: state)
    }

    /// Starts fetching the copies assigned to this node, and cancels fetches that are no longer wanted.
    func reconcile() async {
        let state = await replica.state
        var assignedCopies: [(job: JobRecord, entry: CatalogEntry)] = []
        for job in state.jobs(in: .checkpointOn(node)) {
            for entry in job.checkpoints.catalog where entry.state == .complete && entry.wantedCopies.contains(node) {
                assignedCopies.append((job, entry))
            }
        }
        let keys = Set(assignedCopies.map { Key(job: $0.job.id, generation: $0.entry.generation) })
        earlyCopies.dropUnclaimed(except: keys)
        retries.keep(only: keys)
        for (key, running) in fetches where !running.isUrgent && !keys.contains(key) { await running.fetch.cancel() }
        for (job, entry) in assignedCopies {
            let key = Key(job: job.id, generation: entry.generation)
            guard fetches.count(where: { !$0.value.isUrgent }) < settings.fetchLimit else { return }
            guard retries.mayTry(key, now: .now) else { continue }
            start(key, entry, state)
        }
    }

    private func start(_ key: Key, _ entry: CatalogEntry, _ state: ClusterState) {
        guard fetches[key] == nil, !pendingDeletion.contains(key),
            let fetch = makeFetch(key, entry, state, isUrgent: false)
        else { return }
        fetches[key] = (fetch, false)
        Task(name: "copy.keep") {
            let outcome: CopyTransferOutcome
            // The copy may be here already, if an earlier fetch succeeded but its report to the leader was lost.
            if let conflict = await conflict(with: key) {
                outcome = await abandon(fetch, because: conflict)
            } else {
                outcome = await hasIntactCopy(key) ? .held(from: []) : await runIfSpaceAllows(fetch, for: key.job)
            }
            // Keep the entry until the report is applied, or the next pass would start the same fetch.
            await report(outcome, key)
            fetches[key] = nil
            await reconcile()
        }
    }

    private func runIfSpaceAllows(_ fetch: CopyFetch, for job: JobID) async -> CopyTransferOutcome {
        do { try await settings.requireSpace(job) } catch { return await abandon(fetch, because: "\(error)") }
        return await fetch.run()
    }

    /// Cancels a fetch, and deletes any data that arrived while the checkpoint was still being written.
    private func abandon(_ fetch: CopyFetch, because reason: String) async -> CopyTransferOutcome {
        await fetch.cancel()
        _ = await fetch.run()
        return .failed(.declined(reason: reason))
    }

    /// Whether an intact copy is on this node; a damaged one is deleted.
    private func hasIntactCopy(_ key: Key) async -> Bool {
        guard await checkpointStore.contains(job: key.job, generation: key.generation) else { return false }
        do {
            try await checkpointStore.verify(job: key.job, generation: key.generation, bytesPerSecond: 0)
            return true
        } catch CopyProblem.damaged {
            await delete(key)
            return false
        } catch {
            return false
        }
    }

    /// Deletes a generation, and retries for five seconds while it is being read.
    func delete(_ key: Key) async {
        await bestEffort("delete a checkpoint", of: key.job) {
            try await withRetries(.constant(.milliseconds(100)), attempts: 50) {
                try await checkpointStore.remove(job: key.job, generation: key.generation)
            }
        }
    }

    private func makeFetch(_ key: Key, _ entry: CatalogEntry, _ state: ClusterState, isUrgent: Bool) -> CopyFetch? {
        guard let seal = entry.seal else { return nil }
        let sources = entry.holders.filter { $0 != node && state.node($0)?.state.isLive == true }
        return CopyFetch(
            job: key.job,
            generation: key.generation,
            seal: seal,
            raw: entry.raw,
            sources: sources,
            earlyTransfer: earlyCopies.claim(key),
            isUrgent: isUrgent,
            limits: settings.limits,
            checkpointStore: checkpointStore,
            link: link,
            metrics: metrics,
            onCorruptSource: { [self] holder, reason in await handleCorruptSource(holder, key, reason) }
        )
    }

    /// Asks a holder that has sent wrong data to verify its copy.
    ///
    /// This node does not report the copy as damaged, because the network may be at fault.
    private func handleCorruptSource(_ holder: NodeID, _ key: Key, _ reason: String) {
        logger.warning(
            "checkpoint.copy.wrong",
            metadata: [
                "job": "\(key.job)", "generation": "\(key.generation)", "on": "\(holder)", "reason": "\(reason)",
            ]
        )
        requestCheck(holder, key.job, key.generation)
    }

    private func report(_ outcome: CopyTransferOutcome, _ key: Key) async {
        switch outcome {
        case .held(let sources):
            metrics?.copied.increment()
            logger.info(
                "checkpoint.copied",
                metadata: [
                    "job": "\(key.job)", "generation": "\(key.generation)",
                    "from": "\(sources.map(\.rawValue).joined(separator: ","))",
                ]
            )
            await reportStored(key)
        case .failed(.declined(let reason)), .failed(.damaged(let reason)): await decline(key, because: reason)
        case .failed(.unreachable(let reason)):
            let state = await replica.state
            let holders = state.job(key.job)?.checkpoint(key.generation)?.holders ?? []
            let hasHolder = holders.contains { state.node($0)?.state.isLive == true }
            guard retries.recordFailure(key, hasHolder: hasHolder, now: .now) else {
                return await decline(key, because: "No node that has it could send it: \(reason).")
            }
            logger.info(
                "checkpoint.copy.postponed",
                metadata: ["job": "\(key.job)", "generation": "\(key.generation)", "reason": "\(reason)"]
            )
        case .failed(.cancelled): break
        }
    }

    /// Declines a copy, so that the leader asks another node.
    ///
    /// The leader may ask this node again later.
    private func decline(_ key: Key, because reason: String) async {
        metrics?.declined.increment()
        logger.warning(
            "checkpoint.copy.declined",
            metadata: ["job": "\(key.job)", "generation": "\(key.generation)", "reason": "\(reason)"]
        )
        await propose(
            .copy(.copyDeclined(job: key.job, generation: key.generation, node: node, reason: reason, time: now()))
        )
    }

    /// Reports a complete copy, and deletes it if the checkpoint has been removed meanwhile.
    private func reportStored(_ key: Key) async {
        let outcome = await propose(
            .copy(.copyHeld(job: key.job, generation: key.generation, node: node, time: now()))
        )
        guard let refusal = outcome?.refusal, await replica.state.job(key.job)?.checkpoint(key.generation) == nil else {
            return
        }
        logger.debug("checkpoint.copy.unwanted", metadata: ["reason": "\(refusal)"])
        await bestEffort("delete a checkpoint", of: key.job) {
            try await checkpointStore.remove(job: key.job, generation: key.generation)
        }
    }

    /// Retries a proposal until its outcome is known or the agent stops.
    @discardableResult
    func propose(_ command: Command) async -> Outcome? {
        var backoff = Backoff(first: .milliseconds(200), maximum: .seconds(10))
        while !Task.isCancelled {
            do { return try await replica.propose(command) } catch {
                logger.debug("checkpoint.copy.report.failed", metadata: ["error": "\(error)"])
            }
            try? await Task.sleep(for: backoff.next())
        }
        return nil
    }

    // MARK: Checkpoints that are still being written

    package func offer(_ job: JobID, _ generation: CheckpointGeneration) async {
        let state = await replica.state
        guard let record = state.job(job), record.specification.checkpoint.replicas > 0 else { return }
        let query = LikelyHoldersQuery(job: job, generation: generation, time: now())
        guard state.isWorkerView else { return sendOffers(job, generation, to: query.answer(in: state, for: node)) }
        // The checkpoint does not wait for the leader.
        Task(name: "copy.holders") {
            let holders = try? await replica.answer(query, for: node, retries: false)
            sendOffers(job, generation, to: holders ?? [])
        }
    }

    private func sendOffers(_ job: JobID, _ generation: CheckpointGeneration, to holders: [NodeID]) {
        for holder in holders {
            Task(name: "copy.offer") {
                do { try await link.offerCopy(job, generation, to: holder, timeout: settings.offerTimeout) } catch {
                    logger.debug("checkpoint.offer.failed", metadata: ["to": "\(holder)", "error": "\(error)"])
                }
            }
        }
    }

    /// Starts copying a checkpoint that another node is writing, and that this node will probably be asked to keep.
    ///
    /// An offer is ignored if it does not match the state or exceeds the limit.
    func acceptOffer(_ job: JobID, _ generation: CheckpointGeneration, from source: NodeID) async {
        let key = Key(job: job, generation: generation)
        guard let record = try? await replica.job(job), record.node == source, !record.state.isFinal,
            record.checkpoint(generation) == nil, fetches[key] == nil, !isFull
        else { return }
        earlyCopies.begin(key, from: source)
    }

    // MARK: For a restore

    package func fetchIfMissing(_ job: JobID, _ generation: CheckpointGeneration) async throws {
        let key = Key(job: job, generation: generation)
        // Wait for a running fetch, because two fetches cannot write the same generation.
        try await waitUntil(every: .milliseconds(20)) { fetches[key] == nil }
        if let conflict = await conflict(with: key) { throw RestoreProblem.unavailable(reason: conflict) }
        if await checkpointStore.contains(job: job, generation: generation) { return }
        if let diskProblem = await checkpointStore.mountProblem() {
            throw RestoreProblem.unavailable(reason: diskProblem)
        }
        let state = await replica.state
        guard let entry = state.job(job)?.checkpoint(generation) else {
            throw RestoreProblem.damaged(reason: "it is not in the catalog")
        }
        guard entry.holders != [node], let fetch = makeFetch(key, entry, state, isUrgent: true) else {
            throw RestoreProblem.damaged(reason: "its files are gone from node \(node)")
        }
        fetches[key] = (fetch, true)
        let outcome = await fetch.run()
        fetches[key] = nil
        switch outcome {
        case .held: await reportStored(key)
        case .failed(.damaged(let reason)): throw RestoreProblem.damaged(reason: reason)
        case .failed(let failure): throw RestoreProblem.unavailable(reason: failure.reason)
        }
    }

    package func reportDamagedCopy(_ job: JobID, _ generation: CheckpointGeneration, reason: String) async -> Bool {
        guard let entry = await replica.state.job(job)?.checkpoint(generation), entry.state == .complete,
            entry.holders.contains(where: { $0 != node })
        else { return false }
        let key = Key(job: job, generation: generation)
        pendingDeletion.insert(key)
        defer { pendingDeletion.remove(key) }
        guard entry.holders.contains(node) else {
            await delete(key)
            return true
        }
        let outcome = await propose(
            .copy(.copyDamaged(job: job, generation: generation, node: node, reason: reason, time: now()))
        )
        guard outcome?.acceptance != nil else {
            // The leader may have just removed this node as a holder, which leaves the other copies usable. Wait for
            // the local state to show that.
            for _ in 0..<50 {
                guard let now = await replica.state.job(job)?.checkpoint(generation), now.state == .complete else {
                    return false
                }
                if !now.holders.contains(node) {
                    await delete(key)
                    return !now.holders.isEmpty
                }
                try? await Task.sleep(for: .milliseconds(20))
            }
            return false
        }
        await delete(key)
        return await replica.state.job(job)?.checkpoint(generation)?.state == .complete
    }
}

extension ClusterState {
    /// A cheap precheck: if it is false, no node needs to fetch a copy.
    fileprivate var mayNeedCopies: Bool {
        count(of: .checkpointed) > 0
            && (count(of: .active) > 0 || jobs(in: .keepingCheckpoint).contains(where: \.awaitsCopies))
    }
}

extension JobRecord {
    fileprivate var awaitsCopies: Bool { checkpoints.catalog.contains { !$0.wantedCopies.isEmpty } }
}
