import ClusterState
import JobModel
import Logging
import Raft
import Storage
import Waiting

// Storing the view, and changing between a view and a full replica. Whatever writes the view or changes the mode holds
// `viewLock`.
extension Replica {
    /// After this long without a Raft message, the leader may have stopped sending the log.
    private static let raftSilenceLimit = Duration.seconds(3)
    private static let upkeepRetryDelay = Duration.seconds(5)

    /// Whether this full replica should ask the leader if it is still in the Raft group.
    ///
    /// A member that was away when it was removed never receives that entry.
    package var mayBeOutsideGroup: Bool {
        guard !isView, !node.isLeader, node.membership.voters != [member] else { return false }
        return awaitsView || isRaftSilent
    }

    /// Whether the log shows that this node is in the cluster but not in the Raft group.
    var awaitsView: Bool {
        viewSource != nil && !node.membership.contains(member)
            && state.node(withMember: member.rawValue) != nil
    }

    private var isRaftSilent: Bool { lastRaftMessage.map { $0 + Self.raftSilenceLimit < clock() } ?? true }

    // MARK: Storing

    /// Writes an update if it changes anything; after a failure the node goes on, and writes its view later.
    func storeView(_ next: ClusterState, after update: ViewUpdate) async {
        let group = viewDisk.header.membership
        viewDisk.header.advance(to: update)
        guard update.changes.isDurable && next != state || viewDisk.header.membership != group else { return }
        do { try await commitView { try $0.write(of: update, leadingTo: next) } } catch {
            viewDisk.isBehind = true
            scheduleViewUpkeep(after: Self.upkeepRetryDelay)
        }
    }

    /// Writes the view again, without what earlier updates held; a full replica only deletes its outdated view.
    func rewriteView() async throws {
        guard isView || viewDisk.hasState && snapshotSchedule.savedIndex >= viewDisk.header.index else { return }
        let view = isView ? state : nil
        try await commitView { .replace(try $0.parts(of: view)) }
    }

    private func commitView(hardState: HardState? = nil, _ write: (inout ViewDisk) throws -> ViewWrite) async throws {
        var disk = viewDisk
        var batch = StateBatch(hardState: hardState?.encoded())
        do {
            batch.view = try write(&disk)
            try await store.commit(batch)
        } catch {
            if lastFailure == nil { logger.error("state.commit.failed", metadata: ["error": "\(error)"]) }
            lastFailure = error
            throw error
        }
        viewDisk = disk
        lastFailure = nil
    }

    // MARK: Demotion

    /// Replaces the log by a view, unless the update or a later entry has this member in the group.
    func demote(to view: ClusterState, after update: ViewUpdate) async throws -> Bool {
        var header = viewDisk.header
        header.advance(to: update)
        let isAddedAgain = node.membership.contains(member) && node.membershipIndex > update.index
        guard !header.membership.contains(member), !isAddedAgain, !node.isLeader else { return false }
        guard try await replaceLog(by: view, header: header) else { return false }
        followedGroup = FollowedGroup()
        let unknown = "It is not known whether the change was made: this agent stopped being a full replica meanwhile."
        proposals.failAll(with: ReplicationError(isOutcomeUnknown: true, description: unknown))
        logger.notice("replica.demoted")
        return true
    }

    /// Stores a view and deletes the log in one transaction; false if the state has meanwhile passed that view.
    private func replaceLog(by view: ClusterState, header: ViewHeader) async throws -> Bool {
        isErasingLog = true
        defer {
            isErasingLog = false
            drainReadies()
        }
        await waitForPendingWork()
        await snapshotTask?.value
        guard header.index >= applied, !isClosed else { return false }
        let remains = node.remainsOfErasure
        var persisted = PersistedState(founding: Raft.Membership())
        persisted.hardState = remains.hardState
        let seed = UInt64.random(in: .min ... .max)
        let emptyNode = try RaftNode(id: member, configuration: raft, persisted: persisted, seed: seed, now: clock())
        try await commitView(hardState: remains.hardState) { disk in
            disk.header = header
            disk.header.erasedIndex = remains.end.index
            disk.header.erasedTerm = remains.end.term.rawValue
            disk.header.hasRemnants = true
            return .replaceErasingLog(try disk.parts(of: view))
        }
        node = emptyNode
        node.erasedLogEnd = remains.end
        followedGroup?.log = nil
        snapshotSchedule.noteSaved(persisted.snapshot)
        records.timer?.cancel()
        records = ReplicaRecords()
        scheduleViewUpkeep(after: .zero)
        return true
    }

    // MARK: Promotion

    /// Applies a snapshot and committed entries to the state that is kept beside the view.
    func applyBesideView(_ ready: Ready) async throws {
        guard ready.snapshot != nil || !ready.committed.isEmpty else { return }
        var log = followedGroup?.log ?? (state: ClusterState(with: features), applied: 0)
        if let snapshot = ready.snapshot {
            let state = try await ClusterState.decoding(snapshot: snapshot.data, with: features).get()
            log = (state, snapshot.metadata.index)
            snapshotSchedule.noteSaved(snapshot)
        }
        for entry in ready.committed {
            if case .proposal(let bytes) = entry.payload {
                for logged in try SharedEntry.commands(in: bytes, with: features) {
                    guard let acceptance = log.state.apply(logged.command).acceptance else { continue }
                    history.add(historyBuilder.history(of: acceptance, at: entry.index))
                }
            }
            log.applied = entry.index
            snapshotSchedule.noteApplied(entry)
        }
        followedGroup?.log = log
        node.applied(through: log.applied)
        // An erasure holds the lock while it waits for this function, so the lock is taken in another task.
        guard log.applied >= applied else { return }
        Task(name: "replica.promote") { await finishPromotion() }
    }

    /// Becomes a full replica if the log has caught up with the view.
    func finishPromotion() async { try? await viewLock.run { finishPromotionIfCaughtUp() } }

    func finishPromotionIfCaughtUp() {
        // While a snapshot is being decoded, the log is compacted beyond the applied entry.
        guard let log = followedGroup?.log, log.applied >= max(applied, node.compactedIndex),
            node.membership.contains(member), !isClosed
        else { return }
        followedGroup = nil
        applied = log.applied
        viewDisk.isBehind = false
        store.records.resumeWrites()
        records.skip(to: log.state, at: applied)
        publish(log.state, changedJobs: log.state.changedJobs(since: state))
        logger.notice("replica.promoted")
        viewSource?.checkLeader()
        // The stored commit index may be behind the view, so the view stays on disk until a snapshot has passed it.
        scheduleViewUpkeep(after: .zero)
    }

    // MARK: Upkeep

    private var needsViewUpkeep: Bool {
        isView ? viewDisk.isBehind || viewDisk.header.hasRemnants || node.lastIndex > 0 : viewDisk.hasState
    }

    /// Finishes, in the background, what a change of mode, a crash or a full disk has left undone.
    func scheduleViewUpkeep(after delay: Duration) {
        guard viewUpkeep == nil, !isClosed else { return }
        viewUpkeep = Task(name: "replica.view") {
            var delay = delay
            while (try? await Task.sleep(for: delay)) != nil, needsViewUpkeep {
                if !isView { await saveSnapshot() }
                do { try await viewLock.run { try await tidyView() } } catch {
                    if !isClosed { logger.warning("view.upkeep.failed", metadata: ["error": "\(error)"]) }
                }
                guard needsViewUpkeep else { break }
                delay = Self.upkeepRetryDelay
            }
            viewUpkeep = nil
        }
    }

    private func tidyView() async throws {
        guard let group = followedGroup else { return try await rewriteView() }
        // A promotion was called off, or entries arrived after a demotion.
        if node.lastIndex > 0, isRaftSilent, group.leader != nil, !group.membership.contains(member) {
            _ = try await replaceLog(by: state, header: viewDisk.header)
        }
        if viewDisk.isBehind { try await rewriteView() }
        guard viewDisk.header.hasRemnants else { return }
        try await store.erase(recording: store.lastErasure())
        try await store.records.erase()
        viewDisk.header.hasRemnants = false
        viewDisk.isBehind = true
        try await rewriteView()
        logger.notice("replica.log.erased")
    }
}
