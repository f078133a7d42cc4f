import JobModel
import ClusterState
import Placement
import Raft

/// One agent: the real Raft, replicated state and fencing rule, driven by a model of the agent's I/O.
///
/// A crash resets the process's state, while the disk and the containers belong to the machine and survive.
final class SimulatedAgent {
    let number: Int
    let node: NodeID
    let site: SiteID
    let member: RaftMemberID
    let clock: SimulatedClock
    unowned let world: ClusterSimulation

    // The machine.
    var disk: SimulatedDisk
    var containers: [SimulatedContainer] = []
    /// No sync completes before this time.
    var diskStalledUntil: Int64 = 0
    /// The number of the newest decision in the agent's own history.
    var lastStoredDecision: UInt64 = 0

    // The process.
    var raft: RaftNode?
    /// The number of process starts; events from an earlier process are ignored.
    var generation = 0
    /// The process is paused or blocked on its disk until this time.
    var busyUntil: Int64 = 0
    /// Set while the process is starved of CPU.
    var starvation: Starvation?
    private var nextTick: Int64 = .max
    /// The highest term that the process has reported as durable, or loaded from disk.
    private var durableTerm = Term.zero
    private var pendingReadies: [Ready] = []
    var machine = ReplicatedMachine()
    var views = SimulatedViews()
    private var previousState = ClusterState()
    var lease: NodeLease
    var liveness: NodeLiveness?
    var idleBackoff = SimulatedIdleBackoff()
    var sitePlan = SitePlan()
    var workloadControllers: WorkloadControllers?
    var timing: ElectionTimeoutPlan
    /// The member that this leader is about to revoke.
    var memberBeingRevoked: RaftMemberID?
    /// The start of each node's unbroken series of lease requests to this leader.
    var responsiveSince: [NodeID: ContinuousClock.Instant] = [:]
    private var pendingProposals: [LogIndex: (term: Term, requester: Requester)] = [:]
    private var reads: [UInt64: Requester] = [:]
    private var readers: [(index: LogIndex, requester: Requester)] = []
    private var forwardedRequests: [UInt64: Requester] = [:]
    private var lastNumber: UInt64 = 0
    /// When each proposal may be retried if it has had no effect.
    var cooldowns: [String: ContinuousClock.Instant] = [:]
    /// The uncommitted decisions from an earlier term of this agent.
    var staleDecisions: [(bytes: [UInt8], until: ContinuousClock.Instant)] = []

    /// CPU starvation: the process runs for only `share` nanoseconds of each `period`.
    struct Starvation {
        var until: Int64
        var period: Int64
        var share: Int64

        /// The time at which the process runs again; nil if it is running now.
        func nextRunTime(after now: Int64) -> Int64? {
            let phase = now % period
            return now >= until || phase < share ? nil : now + period - phase
        }
    }

    init(number: Int, membership: Membership, clock: SimulatedClock, world: ClusterSimulation) {
        self.number = number
        self.clock = clock
        self.world = world
        node = NodeID(rawValue: "node-\(number + 1)")
        member = RaftMemberID(rawValue: UInt64(number + 1))
        site = SiteID(rawValue: world.profile.siteCount == 1 ? "site" : "site-\(number % world.profile.siteCount)")
        timing = ElectionTimeoutPlan(defaultTimeout: world.raftConfiguration.electionTimeout)
        identity = "spiffe://cluster/site/\(site)/node/node-\(number + 1)"
        disk = SimulatedDisk(founding: membership, bugs: world.options.bugs)
        lease = NodeLease(configuration: world.fencing)
    }

    /// The identity in the agent's certificate.
    let identity: String
    var bugs: ClusterBugs { world.options.bugs }
    var hasPendingWork: Bool { !pendingReadies.isEmpty }
    var isUp: Bool { raft != nil }
    var now: ContinuousClock.Instant { clock.monotonicTime(at: world.now) }

    // MARK: Starts and crashes

    func start() {
        guard raft == nil else { return }
        generation += 1
        let durable = disk.durable
        do throws(RestartError) {
            var node = try RaftNode(
                id: member,
                configuration: world.raftConfiguration,
                persisted: durable,
                seed: world.generator.next(),
                now: now
            )
            world.options.prepare?(&node)
            raft = node
        } catch {
            return world.checkers.report("restart: agent \(number): \(error)")
        }
        machine = ReplicatedMachine(
            applied: durable.snapshot.metadata.index,
            state: world.values.state(durable.snapshot.data) ?? ClusterState()
        )
        previousState = machine.state
        lease = NodeLease(configuration: world.fencing)
        loadView()
        followState()
        liveness = nil
        idleBackoff = SimulatedIdleBackoff()
        nextTick = .max
        busyUntil = world.now
        durableTerm = durable.hardState.term
        if bugs.contains(.forgetsContainers) {
            for index in containers.indices { containers[index].isOrphaned = true }
        }
        world.schedule(
            .periodicPass(number, generation: generation),
            after: Int64.random(in: 0...world.periodicInterval, using: &world.generator)
        )
        drainReadies()
    }

    /// Ends the process; with `losesPower` the machine's containers end too.
    func crash(losesPower: Bool) {
        guard raft != nil else { return }
        raft = nil
        generation += 1
        world.statistics.tornWrites += disk.crash(using: &world.generator)
        starvation = nil
        pendingReadies = []
        pendingProposals = [:]
        reads = [:]
        readers = []
        forwardedRequests = [:]
        cooldowns = [:]
        staleDecisions = []
        if losesPower {
            loseContainers()
        } else if world.allowsQuiescence {
            for other in world.agents.indices where other != number {
                world.send(.connectionClosed, from: number, to: other)
            }
        }
    }

    // MARK: Driving Raft

    func tick() {
        // Ignore a superseded tick. Quiescence reschedules Raft's timer often, and every stale tick would otherwise
        // schedule further ticks.
        if world.allowsQuiescence, world.now < nextTick { return }
        nextTick = .max
        raft?.tick(now: now)
        drainReadies()
    }

    /// Takes the Raft node's pending output, starts processing it, and schedules the next tick.
    func drainReadies() {
        while let ready = raft?.ready() {
            noteLeadership()
            send(ready.immediateMessages)
            if ready.needsPersisting {
                world.checkers.noteAppended(ready.entries, by: member) { disk.term(at: $0) }
                disk.write(ready)
            }
            pendingReadies.append(ready)
            if bugs.contains(.sendsEarly) { send(ready.messages) }
            if pendingReadies.count == 1 { processPendingWork() }
        }
        noteLeadership()
        guard let deadline = raft?.deadline else { return }
        let due = max(world.now, clock.trueTime(deadline))
        if due < nextTick {
            nextTick = due
            world.queue.push(.tick(number, generation: generation), at: due)
        }
    }

    private func noteLeadership() {
        idleBackoff.setLeader(raft?.leader, at: now)
        guard raft?.isLeader == true, let raft else { return }
        // A sole voter leads before its term is durable, but sends nothing until then, so a crash there is harmless.
        if durableTerm >= raft.term { world.checkers.noteLeader(member, term: raft.term, log: disk.log) }
        guard liveness?.term != raft.term else { return }
        world.statistics.terms += 1
        responsiveSince = [:]
        memberBeingRevoked = nil
        if bugs.contains(.keepsLivenessOverTerms), let old = liveness {
            liveness = NodeLiveness(
                configuration: world.fencing,
                term: raft.term,
                leadingSince: old.lastContact(with: NodeID(rawValue: ""))
            )
        } else {
            liveness = NodeLiveness(configuration: world.fencing, term: raft.term, leadingSince: now)
        }
    }

    /// Processes pending work in order, until an item has to wait for a disk sync.
    private func processPendingWork() {
        while let ready = pendingReadies.first {
            guard ready.needsPersisting, !bugs.contains(.forgetsSync) else {
                if ready.needsPersisting {
                    world.schedule(.synced(number, generation: generation), after: world.randomSyncTime())
                }
                finishOldest()
                continue
            }
            let time = max(world.randomSyncTime(), diskStalledUntil - world.now)
            if world.profile.blocksOnDisk { busyUntil = max(busyUntil, world.now + time) }
            return world.schedule(.synced(number, generation: generation), after: time)
        }
    }

    func handleDiskSync() {
        disk.syncOldest()
        if !bugs.contains(.forgetsSync) { finishOldest() }
        processPendingWork()
        drainReadies()
    }

    /// Completes the oldest work after its write: acknowledges it to Raft, sends, applies and replies.
    private func finishOldest() {
        guard !pendingReadies.isEmpty else { return }
        let ready = pendingReadies.removeFirst()
        raft?.persisted(ready.number, now: now)
        durableTerm = max(durableTerm, ready.hardState?.term ?? .zero)
        if !bugs.contains(.sendsEarly) { send(ready.messages) }
        if let snapshot = ready.snapshot {
            world.statistics.snapshots += 1
            let state = bugs.contains(.forgetsRestore) ? machine.state : world.values.state(snapshot.data)
            machine = ReplicatedMachine(applied: snapshot.metadata.index, state: state ?? ClusterState())
            previousState = machine.state
            world.checkers.compare(machine.state, at: machine.applied, of: number)
            // A snapshot does not contain the decisions that it skips.
            lastStoredDecision = max(lastStoredDecision, machine.state.lastDecision)
            raft?.applied(through: snapshot.metadata.index)
            followState()
            renewFences()
        }
        apply(ready.committed)
        for answer in ready.reads { handleReadAnswer(answer) }
        serveReaders()
        compactIfLong()
    }

    private func send(_ messages: [Message]) {
        for message in messages { world.send(.raft(message), from: number, to: Int(message.to.rawValue) - 1) }
    }

    private func compactIfLong() {
        guard pendingReadies.isEmpty, let raft, raft.appliedIndex == machine.applied,
            raft.appliedIndex >= raft.snapshot(after: world.profile.compactionThreshold),
            let metadata = raft.snapshotMetadata(at: raft.appliedIndex)
        else { return }
        let state = bugs.contains(.snapshotLacksLastEntries) ? previousState : machine.state
        let padding = Int.random(in: 0...900, using: &world.generator)
        let snapshot = Snapshot(metadata: metadata, data: world.values.snapshot(of: state, padding: padding))
        disk.compact(to: snapshot)
        _ = self.raft?.compact(to: snapshot, keeping: 400)
    }

    // MARK: The state machine

    private func apply(_ entries: [Entry]) {
        guard let last = entries.last else { return }
        previousState = machine.state
        for entry in entries {
            machine.applied = entry.index
            var outcome: Outcome?
            if case .proposal(let bytes) = entry.payload, var command = world.values.command(bytes) {
                if bugs.contains(.readsClockWhileApplying), case .job(.started(let job, let incarnation, _)) = command {
                    command = .job(.started(job: job, incarnation: incarnation, time: clock.wallTime(at: world.now)))
                }
                outcome = machine.state.apply(command)
                if case .node(.nodeLost(node, _, _)) = command, outcome?.acceptance != nil, views.current == nil {
                    lease.withdraw()
                }
            }
            world.checkers.noteApplied(entry, outcome: outcome, state: machine.state, by: number)
            world.addToDigest(entry.index &+ machine.state.lastDecision << 32)
            store(outcome?.acceptance?.decisions ?? [])
            guard let waiter = pendingProposals.removeValue(forKey: entry.index) else { continue }
            if waiter.term == entry.term, let outcome {
                answer(waiter.requester, .outcome(outcome))
            } else {
                // Another leader's entry has this index, so the waiter's proposal will never be committed.
                answer(waiter.requester, .unavailable)
            }
        }
        raft?.applied(through: last.index)
        followState()
        renewFences()
        reconcileContainers()
        dispatchViews()
    }

    func followState() {
        finishPromotion()
        idleBackoff.noteActivity(at: now)
        raft?.mayQuiesce = world.allowsQuiescence
        let election = machine.state.sites.electionTimeout
        raft?.extendTimeouts(ownTimeout: election.longer, commonTimeout: election.shorter)
        raft?.defersToOtherCandidates = machine.state.sites.firstJoined != nil
        lease.applySiteTimeout(visible.state.partitionTimeout(usedBy: node, member: member.rawValue, at: site), at: now)
        lease.recordApplied(through: visible.applied)
    }

    /// Adds decisions to the agent's own history, which a restart does not undo.
    private func store(_ decisions: [NumberedDecision]) {
        for decision in decisions where decision.sequence > lastStoredDecision || bugs.contains(.storesDecisionsTwice) {
            world.checkers.noteStored(decision, after: lastStoredDecision, by: number)
            lastStoredDecision = max(lastStoredDecision, decision.sequence)
        }
    }

    // MARK: Packets

    func receive(_ packet: Packet, from sender: Int) {
        // A revoked peer would fail the TLS handshake, and its open connections are closed.
        let other = world.agents[sender].identity
        if views.current?.state.isRevoked(other) ?? machine.state.isRevoked(other) {
            guard bugs.contains(.listensToRevoked) else { return }
            world.checkers.report("revoked: agent \(number) listens to agent \(sender), which it knows is revoked")
        }
        switch packet {
        case .raft(let message):
            // Removed voters still ask each other for votes, so only the leader's messages count.
            if world.options.hasViews, message.from == raft?.leader { views.lastRaftMessage = now }
            raft?.receive(message, now: now)
        case .viewRequest(let request): serveView(request, to: sender)
        case .viewUpdate(let update): applyViewUpdate(update)
        case .viewEnded(let stream): if views.subscription?.request.stream == stream { views.subscription = nil }
        case .leaseRequest(let renewal, let revision): grantLease(renewal, to: sender, revision: revision)
        case .leaseGrant(let index, let renewal): handleLeaseGrant(renewal, index: index, by: sender)
        case .connectionClosed: lostConnection(to: sender)
        case .request(let number, .propose(let bytes)): propose(bytes, for: .agent(sender, number: number))
        case .request(let number, .readIndex): requestRead(for: .agent(sender, number: number))
        case .reply(let number, let reply):
            if let requester = forwardedRequests.removeValue(forKey: number) { answer(requester, reply) }
        }
        drainReadies()
    }

    /// Puts a command into the log, here or through the leader.
    func propose(_ bytes: [UInt8], for requester: Requester) {
        guard isUp else { return }
        if let refusal = world.values.command(bytes).flatMap(visible.state.versionRefusal) {
            return answer(requester, .outcome(.refused(refusal)))
        }
        if raft?.isLeader == true {
            guard let receipt = try? self.raft?.propose([bytes], now: now),
                case .appended(let term, let range) = receipt
            else { return answer(requester, .unavailable) }
            if bugs.contains(.acknowledgesBeforeCommit), acknowledgeEarly(bytes, to: requester) { return }
            pendingProposals[range.lowerBound] = (term, requester)
        } else if case .agent = requester {
            // Forward only once: the sender will soon learn of the new leader.
            answer(requester, .unavailable)
        } else {
            forward(.propose(bytes), for: requester)
        }
    }

    private func acknowledgeEarly(_ bytes: [UInt8], to requester: Requester) -> Bool {
        guard let command = world.values.command(bytes), case .job(.submit) = command else { return false }
        var state = machine.state
        answer(requester, .outcome(state.apply(command)))
        return true
    }

    private func forward(_ request: ClusterRequest, for requester: Requester) {
        guard let leader = knownLeader, leader != member else { return answer(requester, .unavailable) }
        lastNumber += 1
        // Include the process number, so that request IDs are unique across restarts.
        let number = UInt64(generation) << 32 | lastNumber
        forwardedRequests[number] = requester
        world.send(.request(number: number, request), from: self.number, to: Int(leader.rawValue) - 1)
    }

    /// Begins a read of the newest state.
    func requestRead(for requester: Requester) {
        guard let raft else { return }
        if case .reader = requester, bugs.contains(.readsFromFollower), !raft.isLeader {
            readers.append((0, requester))
            return serveReaders()
        }
        if raft.isLeader {
            if bugs.contains(.readsWithoutConfirmation), !requester.isNode {
                return answer(requester, .index(machine.applied))
            }
            if bugs.contains(.grantsWithoutConfirmation), requester.isNode {
                return answer(requester, .index(raft.lastIndex))
            }
            lastNumber += 1
            let context = lastNumber
            reads[context] = requester
            var mode: ReadMode = world.profile.hasTolerableDrift && context % 4 != 0 ? .lease : .quorum
            if world.allowsQuiescence, requester.isNode { mode = .nextHeartbeat }
            if mode == .lease { world.statistics.leaseReads += 1 }
            do throws(ReadError) { try self.raft?.requestRead(context, mode: mode, now: now) } catch {
                reads[context] = nil
                answer(requester, .unavailable)
            }
        } else if case .reader = requester, views.current == nil {
            forward(.readIndex, for: requester)
        } else {
            answer(requester, .unavailable)
        }
    }

    private func handleReadAnswer(_ read: ReadIndexResult) {
        guard let requester = reads.removeValue(forKey: read.context) else { return }
        answer(requester, read.index.map { .index($0) } ?? .unavailable)
    }

    private func serveReaders() {
        let served = readers.filter { $0.index <= machine.applied }
        readers.removeAll { $0.index <= machine.applied }
        for reader in served {
            guard case .reader(let client, let attempt, let key) = reader.requester else { continue }
            let job = machine.state.job(submittedBy: ClusterSimulation.user, withKey: key).flatMap {
                machine.state.job($0)
            }
            world.respond(.view(job.map(ObservedJob.init)), to: client, attempt: attempt, from: number)
        }
    }

    private func answer(_ requester: Requester, _ reply: ClusterReply) {
        switch requester {
        case .nobody: break
        case .decision(let bytes, let until):
            if case .unavailable = reply { staleDecisions.append((bytes, until)) }
        case .agent(let other, let number): world.send(.reply(number: number, reply), from: self.number, to: other)
        case .client(let client, let attempt):
            guard case .outcome(let outcome) = reply else {
                return world.respond(.unavailable, to: client, attempt: attempt, from: number)
            }
            world.respond(.outcome(outcome), to: client, attempt: attempt, from: number)
        case .reader(let client, let attempt, _):
            guard case .index(let index) = reply else {
                return world.respond(.unavailable, to: client, attempt: attempt, from: number)
            }
            readers.append((index, requester))
            serveReaders()
        case .node(let other, let renewal):
            guard case .index = reply, let raft else { return }
            // The leader has just heard from the node, so no later entry can declare it lost while this lease lasts.
            let index = raft.lastIndex
            if other == number {
                handleLeaseGrant(renewal, index: index, by: number)
            } else {
                world.send(.leaseGrant(index: index, renewal), from: number, to: other)
            }
        }
    }
}

extension RaftNode {
    /// The index at which the log is `threshold` entries past its last snapshot.
    fileprivate func snapshot(after threshold: UInt64) -> LogIndex { compactedIndex + threshold }
}
