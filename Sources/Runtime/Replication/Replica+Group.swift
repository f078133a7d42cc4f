package import JobModel
import ClusterState
import CoreMetrics
package import Raft

// Raft status, membership changes and leadership transfer.
extension Replica {
    /// Whether this is the cluster's only node, apart from owned nodes and those that a recovery has left behind.
    package var isOnlyMember: Bool { isWholeGroup && !state.hasWorkers(beside: member) }

    /// Whether the Raft group has no other member; there may still be nodes with a view.
    var isWholeGroup: Bool { !isView && node.membership.isSoleMember(member) }

    /// The ID of this log's cluster history, which `godwitd recover` changes; nil while the log is empty.
    package var lineage: UInt64? { membership.isEmpty || isView && applied == 0 ? nil : state.lineage }

    /// The leader, as far as this member knows.
    ///
    /// Unlike ``status``, this is cheap enough for every request.
    package var leader: RaftMemberID? { isView ? followedGroup?.leader : node.leader }

    var membership: Raft.Membership { followedGroup?.membership ?? node.membership }

    /// The member from which this node renews its lease to run jobs.
    ///
    /// A sole voter grants leases even while it cannot lead. A member that cannot write its log forgets the leader with
    /// each failed write, so it asks the last known leader.
    package var leaseGrantor: RaftMemberID? {
        leader ?? followedGroup?.askedLeader ?? soleVoter ?? (lastFailure == nil ? nil : lastLeader)
    }

    private var soleVoter: RaftMemberID? {
        let membership = self.membership
        return membership.voters.count == 1 && !membership.isJoint ? membership.voters.first : nil
    }

    /// Whether this is the only voter, and its last write has failed.
    ///
    /// Such a voter keeps electing itself, and loses each new term because it cannot persist it.
    package var isStalledSoleVoter: Bool {
        lastFailure != nil && soleVoter == member && haltReason == nil && !isClosed
    }

    /// The log index that a node must reach before its expired lease is valid again.
    ///
    /// A stalled sole voter leaves out its unwritten entries, which no node can reach and which declare no node lost.
    package var leaseIndex: LogIndex { isStalledSoleVoter ? stalledLogEnd ?? node.lastIndex : node.lastIndex }

    /// The term that this member leads; nil when it does not lead.
    package var leadingTerm: Term? { node.isLeader && !isView ? node.term : nil }

    /// The last entry of this member's log, committed or not.
    package var lastIndex: LogIndex { node.lastIndex }

    /// This member's view of the Raft group.
    package var status: ReplicaStatus {
        let node = node
        return ReplicaStatus(
            member: member,
            term: followedGroup?.term ?? node.term,
            leader: leader,
            membership: membership,
            isAlone: isOnlyMember,
            isView: isView,
            applied: applied,
            committed: isView ? applied : node.commitIndex,
            lastIndex: isView ? applied : node.lastIndex,
            lastLeaderContact: [node.lastLeaderContact, lastQuorumConfirmation, followedGroup?.lastLeaderContact]
                .compactMap(\.self).max(),
            leaderSilenceStart: isView ? followedGroup?.pauseEnd : node.leaderHeardUntil,
            peers: node.peers,
            haltReason: haltReason
        )
    }

    /// Processes Raft messages from other members.
    package func receive(_ messages: [Raft.Message]) {
        guard haltReason == nil, !isClosed, !isErasingLog else { return }
        let now = clock()
        if messages.contains(where: { $0.from == node.leader }) { lastRaftMessage = now }
        if isView { scheduleViewUpkeep(after: .seconds(1)) }
        for message in messages { node.receive(message, now: now) }
        drainReadies()
    }

    /// Records a node's lease request, which replaces heartbeats while the group is quiescent.
    package func recordLeaseRequest(by other: NodeID, pause: Duration) {
        guard node.isQuiescent, let record = state.node(other), record.owner == nil else { return }
        node.recordRequest(from: RaftMemberID(rawValue: record.member), pause: pause, now: clock())
    }

    /// Records that a member has renewed this node's lease, which proves that it leads.
    package func recordLeaseGrant(by leader: RaftMemberID, pause: Duration) {
        let now = clock()
        guard isView else { return node.recordReply(from: leader, pause: pause, now: now) }
        // Without the leader's stream, a lease says nothing about how current the view is.
        guard followedGroup?.leader == leader else { return }
        followedGroup?.lastLeaderContact = now
        followedGroup?.pauseEnd = now + pause
    }

    /// Records that the connection to a node has closed, for example because that node's agent was killed.
    package func lostConnection(to other: NodeID) {
        guard !isView, let record = state.node(other), record.owner == nil else { return }
        let member = RaftMemberID(rawValue: record.member)
        if node.leader == member {
            electionBackoff.recordLeaderDisconnect()
            leaderSilenceLimit.recordDisconnect(in: node.term, at: clock())
            updateTimeouts()
            // The disconnect cancels any announced pause in lease renewals, so wake the loop that asks the leader.
            idleBackoff.noteChange(.jobs)
        }
        node.lostConnection(to: member, now: clock())
        rescheduleTimer()
    }

    /// Fits Raft's timeouts to the latency between sites, to recent elections and to the cluster's size.
    func updateTimeouts() {
        let clusterTimeout = state.sites.electionTimeout
        var timeout = max(clusterTimeout.longer, backedOffElectionTimeout)
        if node.leader != nil {
            timeout = max(timeout, leaderSilenceLimit.timeout(nodeCount: state.nodeCount, in: node.term, at: clock()))
        }
        node.extendTimeouts(ownTimeout: timeout, commonTimeout: clusterTimeout.shorter)
    }

    /// Begins a change of the group's members; it is carried out when the entry of the returned index is committed.
    ///
    /// If `term` is given, the change is made only while this member leads that term.
    package func changeMembership(_ change: MembershipChange, in term: Term? = nil) throws(MembershipError) -> LogIndex
    {
        if let term, leadingTerm != term { throw .notLeader(node.leader) }
        let index = try node.changeMembership(change, now: clock())
        drainReadies()
        return index
    }

    /// Transfers leadership to another voter, for example before a planned stop, and waits for success or a timeout.
    package func transferLeadership(to successor: RaftMemberID? = nil) async {
        guard node.isLeader, node.membership.voters.count > 1 else { return }
        do throws(TransferError) { try node.transferLeadership(to: successor, now: clock()) } catch { return }
        drainReadies()
        let deadline = clock() + node.configuration.electionTimeout * 2
        // Poll in a separate task. If the caller's task is cancelled, its sleeps return at once, and the loop would
        // spin and starve incoming messages.
        let transferTask = Task(name: "replica.handover") {
            while node.isLeader, clock() < deadline { try? await Task.sleep(for: .milliseconds(5)) }
        }
        await transferTask.value
    }
}
