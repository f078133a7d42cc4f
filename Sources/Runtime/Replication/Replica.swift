package import JobModel
package import ClusterState
import CoreMetrics
package import Logging
package import Raft
package import Storage
package import Telemetry
import Waiting

/// This node's copy of the replicated state, and the only way to change it.
///
/// It drives one member of the cluster's Raft group. A change is applied, visible and acknowledged only after a quorum
/// has it on disk. So a crash loses nothing that a caller has seen, and a full disk leaves the state unchanged. A
/// follower forwards its proposals to the leader. A single node is its own quorum. A node outside the group has a
/// *view* instead: the part of the state that concerns it, which the leader sends.
///
/// The `RaftNode` emits its output in batches, called `Ready` values, which are processed in order. Messages that
/// depend on no disk write are sent at once, and all others after the write. One writer persists everything that is
/// pending in one transaction (group commit).
package actor Replica {
    /// The state after the last entry that was applied here.
    package private(set) var state: ClusterState
    /// The state together with its log index, which never decreases.
    package var indexedState: (state: ClusterState, index: UInt64) { (state, applied) }
    /// This node's Raft member ID.
    package nonisolated let member: RaftMemberID
    /// What the agent's features add to the state.
    package nonisolated let features: StateExtension

    /// Slows down periodic readers of this replica while nothing changes.
    package nonisolated let idleBackoff = IdleBackoff()

    var node: RaftNode
    /// Set while this node has a view.
    var followedGroup: FollowedGroup?
    var viewSource: (any ViewSource)?
    var viewDisk: ViewDisk
    let viewLock = AsyncMutex()
    var viewUpkeep: Task<Void, Never>?
    /// Whether Raft is paused, because a view is replacing the log.
    var isErasingLog = false
    var lastRaftMessage: ContinuousClock.Instant?
    let store: any StateStoring
    let link: any RaftLink
    /// The Raft configuration before it is adjusted to the latency between sites.
    package nonisolated let raft: RaftConfiguration
    let metrics: AgentMetrics
    let logger: Logger
    /// The clock for ``status`` and for all leases between members.
    package nonisolated let clock: @Sendable () -> ContinuousClock.Instant
    private var listener: (@Sendable ([JobID]) -> Void)?

    /// `Ready` values that wait to be persisted, sent and applied, oldest first.
    private var pendingReadies: [Ready] = []
    var isProcessingReadies = false
    /// The task that applies entries to a copy of the state, while this actor goes on writing and sending.
    private var applyTask: Task<Void, Never>?
    nonisolated let applyExecutor = DedicatedExecutor(name: "godwit-apply")
    let history: ReplicaHistory
    let historyBuilder: HistoryBuilder
    var historyTimer: Task<Void, Never>?
    var records = ReplicaRecords()
    var applied: LogIndex
    var snapshotSchedule: SnapshotSchedule
    var wantsSnapshot = false
    /// The number of jobs in the last snapshot that this process wrote.
    var snapshotJobCount = Int.max
    /// The task that is writing a snapshot in the background, if any.
    var snapshotTask: Task<Void, Never>?
    /// The index up to which the log must be compacted without keeping entries for lagging members; nil once done.
    var pendingEraseIndex: LogIndex?
    var workWaiters: [CheckedContinuation<Void, Never>] = []

    var proposals: PendingProposals
    var proposalCount = 0
    var leaderWaiters: [UInt64: CheckedContinuation<Void, Never>] = [:]
    var nextLeaderWaiter: UInt64 = 0
    var reads: [UInt64: CheckedContinuation<Bool, Never>] = [:]
    var waitingReads: [ReadIndexResult] = []
    var nextRead: UInt64 = 0
    private var ticker: (task: Task<Void, Never>, at: ContinuousClock.Instant)?
    /// The error of the last log write; nil if it succeeded.
    package internal(set) var lastFailure: (any Error)?
    /// The last entry on disk after a failed write of the log; nil once a write has succeeded.
    private(set) var stalledLogEnd: LogIndex?
    /// Set when an entry cannot be decoded: the member then halts rather than diverge from the others.
    package private(set) var haltReason: String?
    var isClosed = false
    private var wasLeader = false
    private var wasQuiescent = false
    private var knownLeader: RaftMemberID?
    /// The last member that was seen to lead.
    private(set) var lastLeader: RaftMemberID?
    var electionBackoff = ElectionBackoff()
    var leaderSilenceLimit = LeaderSilenceLimit()
    /// When a quorum last confirmed this member as leader; its state was current until then.
    var lastQuorumConfirmation: ContinuousClock.Instant?

    /// The maximum number of pending proposals.
    ///
    /// Further ones are refused at once.
    let queueLimit = 10_000
    /// The last log index at startup; the previous process cannot have acted on a later entry.
    let lastIndexAtStartup: LogIndex
    /// Trust changes that were in the log at startup, and are neither applied nor truncated yet.
    var uncommittedTrustChanges: [UncommittedTrustChange]
    /// How long a proposal may take before its outcome is reported as unknown.
    let proposalTimeout: Duration
    /// The proposal timeout while the agent is stopping.
    let shutdownTimeout: Duration = .seconds(1)
    var shutdownStart: ContinuousClock.Instant?

    /// Loads the store, and throws if it is unreadable or was written by a newer version.
    ///
    /// With an empty store, the replica creates a new cluster if `bootstraps` is set, and otherwise waits for a leader
    /// to add it. `seed` must differ at every start. `summary` encodes the fields that listings show for an archived
    /// job.
    package init(
        store: any StateStoring,
        features: StateExtension = .none,
        link: any RaftLink = NoLink(),
        bootstraps: Bool = true,
        raft: RaftConfiguration = RaftConfiguration(),
        metrics: AgentMetrics,
        logger: Logger,
        snapshotInterval: Int = 2000,
        proposalTimeout: Duration = .seconds(15),
        seed: UInt64 = .random(in: .min ... .max),
        summary: @escaping @Sendable (JobRecord) -> [UInt8] = { _ in [] },
        clock: @escaping @Sendable () -> ContinuousClock.Instant = { .now }
    ) async throws {
        self.features = features
        let opened = try await ReplicaDisk.open(store, bootstraps: bootstraps, with: features)
        let logEnd = opened.persisted.entries.last?.index ?? 0
        historyBuilder = await HistoryBuilder(store: store, replayingThrough: logEnd, summary: summary)
        member = opened.member
        let snapshotIndex = opened.persisted.snapshot.metadata.index
        let view = try ViewDisk.load(opened.viewParts)
        viewDisk = view.disk
        if let damage = view.damage { logger.warning("view.unreadable", metadata: ["error": "\(damage)"]) }
        if view.disk.hasState {
            followedGroup = FollowedGroup(membership: view.disk.header.membership, log: (opened.state, snapshotIndex))
            state = view.state ?? ClusterState()
            applied = view.state == nil ? 0 : view.disk.header.index
        } else {
            state = opened.state
            applied = snapshotIndex
        }
        snapshotSchedule = SnapshotSchedule(interval: snapshotInterval, after: opened.persisted.snapshot)
        node = try RaftNode(
            id: opened.member,
            configuration: raft,
            persisted: opened.persisted,
            seed: seed,
            now: clock()
        )
        lastIndexAtStartup = node.lastIndex
        uncommittedTrustChanges = UncommittedTrustChange.all(in: opened.persisted, with: features)
        proposals = PendingProposals(seed: seed)
        self.store = store
        history = ReplicaHistory(store: store, logger: logger)
        self.link = link
        self.raft = raft
        self.metrics = metrics
        self.logger = logger
        self.proposalTimeout = proposalTimeout
        self.clock = clock
        await begin()
    }

    private func begin() async {
        if !isView { records.skip(to: state, at: applied) }
        node.erasedLogEnd = viewDisk.header.erasedLogEnd
        node.tick(now: clock())
        drainReadies()
        await waitForPendingWork()
        guard isView else { return }
        await finishPromotion()
        scheduleViewUpkeep(after: .zero)
    }

    /// Sets the listener for changed and deleted jobs; it is called after the commit, and before the proposer resumes.
    package func setChangeListener(_ listener: @escaping @Sendable ([JobID]) -> Void) { self.listener = listener }

    // MARK: Processing Raft's output

    /// Drains the Raft node's `Ready` values, and starts processing them.
    func drainReadies() {
        guard haltReason == nil, !isClosed, !isErasingLog else { return }
        updateTimeouts()
        node.defersToOtherCandidates = state.sites.firstJoined != nil
        node.mayQuiesce = true
        while let ready = node.ready() {
            if !ready.immediateMessages.isEmpty { link.send(ready.immediateMessages) }
            // Heartbeats are sent inline. Applying may take long, so it runs in a task and does not block the caller.
            if isProcessingReadies || !pendingReadies.isEmpty || ready.needsPersisting || !ready.committed.isEmpty
                || !ready.reads.isEmpty
            {
                pendingReadies.append(ready)
            } else if !ready.messages.isEmpty {
                link.send(ready.messages)
            }
        }
        updateLeadership()
        rescheduleTimer()
        guard !isProcessingReadies else { return }
        guard !pendingReadies.isEmpty || wantsSnapshot else {
            if !history.isEmpty { scheduleHistoryWrite() }
            return
        }
        isProcessingReadies = true
        Task(name: "replica.work") { await processReadies() }
    }

    /// Defers proposals that arrive during a write, so that they are sent and written in one batch.
    func drainReadiesUnlessWriting() {
        if !isProcessingReadies { drainReadies() }
    }

    /// Waits until nothing is being written or applied.
    func waitForPendingWork() async {
        while isProcessingReadies || applyTask != nil {
            await applyTask?.value
            if isProcessingReadies { await withCheckedContinuation { workWaiters.append($0) } }
        }
    }

    private func processReadies() async {
        while haltReason == nil, !isClosed, !pendingReadies.isEmpty || wantsSnapshot {
            let readyValues = pendingReadies
            pendingReadies = []
            var batch = ReplicaDisk.batch(of: readyValues)
            if readyValues.contains(where: \.needsPersisting) {
                let historyBatch = history.takeBatch()
                batch.add(historyBatch)
                do {
                    try await store.commit(batch)
                    history.finishWrite(historyBatch, isWritten: true)
                } catch {
                    history.finishWrite(historyBatch, isWritten: false)
                    // A sole voter elects itself again at once, and would spin on a disk that stays full.
                    if lastFailure != nil { try? await Task.sleep(for: .milliseconds(100)) }
                    await reloadFromDisk(after: error)
                    continue
                }
                lastFailure = nil
                stalledLogEnd = nil
            }
            for ready in readyValues { await finish(ready) }
            drainReadies()
            takeSnapshotIfDue()
        }
        isProcessingReadies = false
        if !history.isEmpty, !isClosed { scheduleHistoryWrite() }
        let waiting = workWaiters
        workWaiters = []
        for waiter in waiting { waiter.resume() }
        drainReadies()
    }

    /// After the write: confirms it to Raft, sends messages, applies entries and answers reads.
    private func finish(_ ready: Ready) async {
        if ready.needsPersisting { node.persisted(ready.number, now: clock()) }
        if !ready.messages.isEmpty { link.send(ready.messages) }
        guard !isView else {
            do { try await applyBesideView(ready) } catch { halt("The replicated log cannot be read: \(error)") }
            return
        }
        if let snapshot = ready.snapshot { await install(snapshot) }
        apply(ready.committed)
        waitingReads += ready.reads
        answerReads()
    }

    private func install(_ snapshot: Raft.Snapshot) async {
        await applyTask?.value
        do {
            let before = state
            state = try await ClusterState.decoding(snapshot: snapshot.data, with: features).get()
            applied = snapshot.metadata.index
            records.skip(to: state, at: applied)
            scheduleRecordWrite()
            snapshotSchedule.noteSaved(snapshot)
            node.applied(through: applied)
            idleBackoff.noteChange(.cluster)
            listener?(state.changedJobs(since: before))
            proposals.failOverwritten(appliedThrough: applied)
        } catch {
            halt("The leader's snapshot cannot be read: \(error)")
        }
    }

    private func apply(_ entries: [Entry]) {
        guard !entries.isEmpty, haltReason == nil else { return }
        guard AppliedEntries.mayTakeLong(entries, in: state) else {
            return publish(AppliedEntries(entries, to: &state, historyBuilder: historyBuilder))
        }
        // Raft hands out no further entries until these are applied, so only one such task runs.
        applyTask = Task(name: "replica.apply") {
            let (next, results) = await applyExecutor.run { [state, historyBuilder] in
                var next = state
                let results = AppliedEntries(entries, to: &next, historyBuilder: historyBuilder)
                return (next, results)
            }
            applyTask = nil
            guard !isClosed else { return }
            state = next
            publish(results)
            answerReads()
            drainReadies()
            takeSnapshotIfDue()
        }
    }

    private func publish(_ results: AppliedEntries) {
        history.add(results.history)
        for result in results.applied {
            for (logged, outcome) in result.commands { publish(outcome, of: logged) }
            if result.commands.isEmpty {
                idleBackoff.noteChange(.cluster)
                listener?([])
            }
            applied = result.entry.index
            records.add(result.commands.compactMap(\.outcome.acceptance), audit: result.audit, at: applied)
            snapshotSchedule.noteApplied(result.entry)
        }
        if let failure = results.failure { return halt(failure) }
        scheduleRecordWrite()
        node.applied(through: applied)
        proposals.failOverwritten(appliedThrough: applied)
    }

    private func publish(_ outcome: Outcome, of logged: LoggedCommand) {
        if let acceptance = outcome.acceptance {
            idleBackoff.noteChange(logged.command.changesOnlyJobs ? .jobs : .cluster)
            listener?(acceptance.changed + acceptance.pruned)
        }
        if logged.proposer == member { proposals.recordOutcome(logged.number, outcome) }
    }

    /// Replaces the state by a view, or a view by the full state.
    func publish(_ next: ClusterState, changedJobs: [JobID]) {
        state = next
        idleBackoff.noteChange(.cluster)
        updateLeadership()
        listener?(changedJobs)
    }

    /// Reloads the Raft node from disk after a failed write.
    ///
    /// This is as safe as a restart after a crash, because nothing is acknowledged before it is written.
    private func reloadFromDisk(after error: any Error) async {
        logger.error("state.commit.failed", metadata: ["error": "\(error)"])
        lastFailure = error
        await applyTask?.value
        do {
            let stored = try await store.load()
            var persisted = try ReplicaDisk.persistedState(stored)
            if !isView { persisted.commitLog(ifSoleVoter: member) }
            node = try RaftNode(
                id: member,
                configuration: raft,
                persisted: persisted,
                applied: isView ? followedGroup?.log?.applied : applied,
                seed: .random(in: .min ... .max),
                now: clock()
            )
            node.erasedLogEnd = viewDisk.header.erasedLogEnd
            stalledLogEnd = persisted.entries.last?.index ?? persisted.snapshot.metadata.index
            // Drops the old node's pending work, including any added during the reload: none of it is on disk.
            pendingReadies = []
        } catch {
            return halt("The log cannot be read again after a failed write: \(error)")
        }
        // The outcome is unknown, because other members may have stored the entries that this one could not.
        let unknown = "It is not known whether the change was made: \(error)"
        proposals.failAll(with: isWholeGroup ? error : ReplicationError(isOutcomeUnknown: true, description: unknown))
        failReads()
        updateLeadership()
        rescheduleTimer()
    }

    private func halt(_ reason: String) {
        haltReason = reason
        logger.critical("replica.standstill", metadata: ["reason": "\(reason)"])
        proposals.failAll(with: ReplicationError(isOutcomeUnknown: true, description: reason))
        failReads()
        ticker?.task.cancel()
        ticker = nil
    }

    var backedOffElectionTimeout: Duration { raft.electionTimeout * electionBackoff.factor(at: clock()) }

    func updateLeadership() {
        // Copied once, because each access to the stored property would copy the whole node.
        let node = node
        if leader != knownLeader {
            knownLeader = leader
            listener?([])
            idleBackoff.leaderChanged(isKnown: knownLeader != nil)
        }
        if let leader = node.leader {
            lastLeader = leader
            // Only voters warn: a learner cannot recognise a leadership transfer, and never starts an election.
            if electionBackoff.recordLeader(in: node.term, at: clock(), isHandedOver: node.transferTerm == node.term),
                !isWholeGroup,
                node.membership.isVoter(member)
            {
                logger.warning(
                    "leader.unsteady",
                    metadata: [
                        "electionTimeout": "\(backedOffElectionTimeout.text)",
                        "remedy": "if that happens often, give the voters more CPU time or faster disks",
                    ]
                )
            }
            proposals.handleLeaderChange(leader)
            let waiting = leaderWaiters
            leaderWaiters = [:]
            for waiter in waiting.values { waiter.resume() }
        }
        if node.isQuiescent != wasQuiescent {
            wasQuiescent = node.isQuiescent
            logger.debug(wasQuiescent ? "leader.rests" : "leader.woke")
        }
        guard node.isLeader != wasLeader else { return }
        wasLeader = node.isLeader
        if !wasLeader { failReads() }
        logger.notice(wasLeader ? "leader.elected" : "leader.lost", metadata: ["term": "\(node.term)"])
    }

    // MARK: Time

    /// Sets the timer for the next Raft deadline or proposal timeout; a single node needs no heartbeat.
    func rescheduleTimer() {
        let node = node
        if node.isLeader { lastQuorumConfirmation = node.lastLeaderContact }
        // A removed member stays a peer, and gets entries, until a heartbeat finds it informed or silent.
        var next = node.isLeader && node.membership.isSoleMember(member) && node.peers.isEmpty ? nil : node.deadline
        if isView, node.lastIndex == 0 { next = nil }
        if !proposals.isEmpty {
            let sweep = clock() + .seconds(1)
            next = min(next ?? sweep, sweep)
        }
        guard let next, haltReason == nil, !isClosed else { return }
        if let ticker, ticker.at <= next { return }
        ticker?.task.cancel()
        let task = Task(name: "replica.tick") {
            try? await Task.sleep(for: clock().duration(to: next), tolerance: .milliseconds(1))
            if !Task.isCancelled { tick() }
        }
        ticker = (task, next)
    }

    private func tick() {
        ticker = nil
        let now = clock()
        if !isErasingLog { node.tick(now: now) }
        proposals.failExpired(
            at: now,
            with: ReplicationError(
                isOutcomeUnknown: true,
                description:
                    "It is not known whether the change was made: no quorum has answered within "
                    + "\((shutdownStart == nil ? proposalTimeout : shutdownTimeout).text). Look at `godwit status`, and at what "
                    + "became of the change before you repeat it."
            )
        )
        drainReadies()
    }

    /// Stops the member: it no longer receives, sends or applies anything.
    package func close() {
        isClosed = true
        let unknown = ReplicationError(
            isOutcomeUnknown: true,
            description: "It is not known whether the change was made: this agent is stopping. Ask another one."
        )
        proposals.failAll(with: unknown)
        failReads()
        ticker?.task.cancel()
        ticker = nil
        historyTimer?.cancel()
        records.timer?.cancel()
        snapshotTask?.cancel()
        viewUpkeep?.cancel()
    }
}
