import JobModel
import ClusterState
import Placement
import Raft

/// A node's request for its view, which it repeats to acknowledge updates as TCP would.
struct SimulatedViewRequest {
    /// The stream's number, which grows with each new stream of the node.
    var stream: UInt64
    /// The number of updates that have arrived.
    var received = 0
    var jobs: [JobID]
    /// The index of a lease grant that the view must reach.
    var wantedIndex: LogIndex = 0
}

/// One message of a view's stream.
struct SimulatedViewUpdate {
    var stream: UInt64
    var position: Int
    var term: Term
    var index: LogIndex
    var membership: Membership
    var changes: ViewChanges
}

/// An agent's side of views, as a worker and as the leader.
struct SimulatedViews {
    /// The stream that a node follows.
    struct Subscription {
        var leader: Int
        var request: SimulatedViewRequest
        var term: Term?
        var lastContact: ContinuousClock.Instant
    }

    /// The stream that a leader sends to one node.
    struct Feed {
        var request: SimulatedViewRequest
        var updates: [SimulatedViewUpdate] = []
    }

    // These survive a crash.
    var stored: ReplicatedMachine?
    var erasedLogEnd = LogEnd()
    var lastStream: UInt64 = 0

    /// The node's view; nil on a full replica.
    var current: ReplicatedMachine?
    var subscription: Subscription?
    var lastRaftMessage: ContinuousClock.Instant?

    var dispatcher = ViewDispatcher()
    var feeds: [Int: Feed] = [:]
    /// The term in which the feeds were opened.
    var feedTerm: Term?
}

// MARK: The worker

extension SimulatedAgent {
    /// The state that the node acts on; during a promotion, the log is applied beside the view.
    var visible: ReplicatedMachine { views.current ?? machine }

    /// The leader that this node sends its requests to.
    var knownLeader: RaftMemberID? {
        views.current == nil ? raft?.leader : views.subscription.map { world.agents[$0.leader].member }
    }

    /// Loads the stored view after a start, unless a snapshot has passed it.
    func loadView() {
        let stored = views.stored.flatMap { $0.applied > machine.applied ? $0 : nil }
        views = SimulatedViews(stored: stored, erasedLogEnd: views.erasedLogEnd, lastStream: views.lastStream)
        views.current = stored
        raft?.erasedLogEnd = views.erasedLogEnd
    }

    /// Keeps a stream open while this node has a view, or may have been removed from the Raft group.
    func followView() {
        guard world.options.hasViews, let raft else { return }
        let patience = world.silenceLimit * 1.5
        let isRaftSilent = views.lastRaftMessage.map { $0 + patience < now } ?? true
        guard !raft.isLeader, views.current != nil || !raft.membership.contains(member) || isRaftSilent else {
            views.subscription = nil
            return
        }
        if views.subscription.map({ $0.lastContact + patience < now }) ?? true {
            // A deposed leader that does not know it yet is as likely to be found as the real one.
            let leaders = world.agents.filter { $0.raft?.isLeader == true }
            guard let leader = leaders.randomElement(using: &world.generator) else { return }
            views.lastStream += 1
            let request = SimulatedViewRequest(stream: views.lastStream, jobs: visible.state.jobsToKeep(on: node))
            views.subscription = SimulatedViews.Subscription(leader: leader.number, request: request, lastContact: now)
        }
        guard let subscription = views.subscription else { return }
        world.send(.viewRequest(subscription.request), from: number, to: subscription.leader)
    }

    /// Notes that the leader answers, and asks it for the grant's index if the lease waits for that.
    func catchUpView(through index: LogIndex, grantedBy leader: Int) {
        guard views.current != nil, views.subscription?.leader == leader else { return }
        let moment = now
        views.subscription?.lastContact = moment
        if !lease.mayRun(at: moment) { views.subscription?.request.wantedIndex = index }
    }

    func applyViewUpdate(_ update: SimulatedViewUpdate) {
        guard let subscription = views.subscription, subscription.request.stream == update.stream,
            subscription.request.received == update.position, subscription.term ?? update.term == update.term
        else { return }
        var view = views.current ?? ReplicatedMachine()
        guard update.index >= visible.applied, views.current != nil || eraseLog(after: update) else {
            views.subscription = nil
            return
        }
        views.subscription?.request.received += 1
        views.subscription?.term = update.term
        if !update.changes.isEmpty { _ = view.state.applyViewChanges(update.changes) }
        view.applied = update.index
        views.current = view
        if update.changes.isDurable { views.stored = view }
        world.checkers.compare(view: view.state, at: view.applied, of: node)
        followState()
        renewFences()
        reconcileContainers()
    }

    /// Erases the log if the update shows that this node has left the Raft group.
    private func eraseLog(after update: SimulatedViewUpdate) -> Bool {
        guard let old = raft, !old.isLeader, update.position == 0, !update.membership.contains(member),
            !(old.membership.contains(member) && old.membershipIndex > update.index), !hasPendingWork
        else { return false }
        let remains = old.remainsOfErasure
        disk.erase(keeping: remains.hardState)
        views.erasedLogEnd = remains.end
        raft = try? RaftNode(
            id: member,
            configuration: world.raftConfiguration,
            persisted: disk.durable,
            seed: world.generator.next(),
            now: now
        )
        raft?.erasedLogEnd = remains.end
        machine = ReplicatedMachine()
        world.statistics.demotions += 1
        return true
    }

    /// Becomes a full replica if the log has caught up with the view.
    func finishPromotion() {
        guard let view = views.current, machine.applied >= view.applied, raft?.membership.contains(member) == true
        else { return }
        views.current = nil
        views.subscription = nil
        world.statistics.promotions += 1
    }
}

// MARK: The leader

extension SimulatedAgent {
    /// Opens a node's stream, or sends again what the node has not acknowledged.
    func serveView(_ request: SimulatedViewRequest, to other: Int) {
        guard dispatchViews() else { return world.send(.viewEnded(stream: request.stream), from: number, to: other) }
        if let feed = views.feeds[other], feed.request.stream >= request.stream {
            guard feed.request.stream == request.stream else { return }
            for update in feed.updates.dropFirst(request.received) {
                world.send(.viewUpdate(update), from: number, to: other)
            }
            views.feeds[other]?.request = request
        } else if request.received == 0 {
            views.feeds[other] = SimulatedViews.Feed(request: request)
            views.dispatcher.subscribe(world.agents[other].node, keeping: request.jobs)
        } else {
            world.send(.viewEnded(stream: request.stream), from: number, to: other)
        }
        dispatchViews()
    }

    /// Sends the updates that are due; false unless this agent leads and has applied an entry of its term.
    @discardableResult
    func dispatchViews() -> Bool {
        guard world.options.hasViews, let raft, raft.isLeader,
            raft.snapshotMetadata(at: machine.applied)?.term == raft.term
        else { return false }
        if views.feedTerm != raft.term {
            views.feedTerm = raft.term
            views.feeds = [:]
            views.dispatcher = ViewDispatcher()
        }
        let replicas = raft.membership.members.map { world.agents[Int($0.rawValue) - 1].node }
        let affected = views.dispatcher.advance(to: machine.state, replicas: replicas)
        for (other, feed) in views.feeds.sorted(by: { $0.key < $1.key }) {
            let receiver = world.agents[other].node
            let last = feed.updates.last
            let isAwaited = min(feed.request.wantedIndex, machine.applied) > last?.index ?? 0
            guard affected.contains(receiver) || isAwaited || last?.membership != raft.membership else { continue }
            let update = SimulatedViewUpdate(
                stream: feed.request.stream,
                position: feed.updates.count,
                term: raft.term,
                index: machine.applied,
                membership: raft.membership,
                changes: views.dispatcher.takeChanges(for: receiver)
            )
            views.feeds[other]?.updates.append(update)
            world.send(.viewUpdate(update), from: number, to: other)
        }
        return true
    }

    /// Adds and removes learners; true if it has asked for a change.
    func adjustStandbys(_ members: [VoterMember], _ liveness: NodeLiveness, isVoterChangeDue: Bool) -> Bool {
        guard world.options.hasViews, machine.state.nodes.count == world.agents.count else { return false }
        let silent = suspects(by: liveness)
        let candidates = machine.state.nodes.filter { record in
            record.state == .active && liveness.hasRequestedLease(record.node) && !silent.contains(record.node)
                && !members.contains { $0.member == record.member }
        }
        let nodes = members + candidates.map { VoterMember(candidate: $0, mayVote: true) }
        var step = ReplicaPlan(world.voterPlan).next(nodes, leader: member.rawValue)
        // The plan seldom changes its choice, so learners are also removed at random.
        if step == nil, world.now < world.faultsEnd, world.randomInt(0..<8) == 0 {
            step = members.filter { !$0.isVoter }.randomElement(using: &world.generator).map { .remove([$0.member]) }
        }
        let steps: [MembershipChange.Step]
        switch step {
        case .add(let ids)?: steps = ids.map { .learner(RaftMemberID(rawValue: $0)) }
        case .remove(let ids)? where !isVoterChangeDue: steps = ids.map { .remove(RaftMemberID(rawValue: $0)) }
        default: return false
        }
        _ = try? raft?.changeMembership(MembershipChange(steps), now: now)
        return true
    }
}
