package import ClusterModel
package import ClusterState
package import Logging
package import Raft
package import Replication
import TLS

/// What this member knows only while it leads: who has asked for the right to run, and whose vote is being taken.
///
/// Renewing a node's right and declaring it lost exclude each other here, which is why no job runs twice.
package actor Leadership {
    /// Yields when the controllers should run at once.
    nonisolated let urgings = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    private let node: NodeID
    private let replica: Replica
    private let fencing: FencingConfiguration
    private let logger: Logger
    private let now: @Sendable () -> Timestamp
    private let steady: @Sendable () -> ContinuousClock.Instant
    /// Nodes that gossip doubts; nothing new is placed on them.
    private let suspects: @Sendable () async -> Set<NodeID>

    /// Nil while this member does not lead.
    package private(set) var liveness: NodeLiveness?
    /// Nodes that are being declared lost: their right to run is not renewed any more.
    private var condemned: Set<NodeID> = []
    /// Members whose certificates are being revoked, and until when the replicated state need not say so.
    private var shutOut: [RaftMemberID: ContinuousClock.Instant] = [:]

    /// Nothing new is placed on a node that is silent for so long; it asks for its right to run once a second.
    private let silenceLimit: Duration = .seconds(4)

    package init(
        node: NodeID,
        replica: Replica,
        fencing: FencingConfiguration,
        suspects: @escaping @Sendable () async -> Set<NodeID> = { [] },
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.replica = replica
        self.fencing = fencing
        self.suspects = suspects
        self.logger = logger
        self.now = now
        self.steady = replica.clock
    }

    // MARK: Asked by the nodes

    /// Renews a node's right to run containers; nil when this member does not lead, or the node is being declared lost.
    ///
    /// The answer is the last entry of the log: the node counts it only when it has applied that, so it has seen
    /// whatever was decided about it before. A `pause` is by how much its next request is to come later than usual.
    package func renew(_ node: NodeID, keeping revision: UInt64 = 0, pause: Duration = .zero) async -> LogIndex? {
        let heard = steady()
        await replica.wasAsked(by: node, pause: pause)
        if let end = await replica.lastIndexOfStalledSoleVoter, await !replica.state.isSettling {
            // Nobody else can declare the node lost, and a later term counts its silence from its own beginning.
            guard !condemned.contains(node) else { return nil }
            liveness?.heard(from: node, keeping: revision, pause: pause, at: heard)
            return end
        }
        guard await replica.isUpToDate(isUnhurried: true), let term = await replica.leadingTerm,
            await !replica.state.isSettling
        else { return nil }
        beginLeadership(term)
        // Nothing is awaited between these two: who is not being declared lost now will not be before its time is over
        // again, and what was decided about it before is in the log by now.
        guard liveness?.term == term, !condemned.contains(node) else { return nil }
        liveness?.heard(from: node, keeping: revision, pause: pause, at: heard)
        return await replica.lastIndex
    }

    /// Nodes that gossip doubts, and those that have not asked for their right to run for a while: nothing new goes
    /// there.
    package func doubted(_ state: ClusterState) async -> Set<NodeID> { await suspects().union(silent(in: state)) }

    private func silent(in state: ClusterState) -> [NodeID] {
        state.nodes.filter { $0.state.isLive && $0.node != node && isAsking($0.node) == false }.map(\.node)
    }

    /// Whether a node asks for its right to run as it should; nil when this member does not lead.
    package func isAsking(_ node: NodeID) -> Bool? {
        liveness.map { $0.silence(of: node, at: steady()) <= silenceLimit }
    }

    /// When a node last asked for its right to run; nil when this member does not lead.
    package func lastContact(with node: NodeID) -> ContinuousClock.Instant? { liveness?.lastContact(with: node) }

    /// The same of several nodes; empty when this member does not lead.
    package func lastContacts(with nodes: Set<NodeID>) -> [NodeID: ContinuousClock.Instant] {
        guard let liveness else { return [:] }
        return Dictionary(uniqueKeysWithValues: nodes.map { ($0, liveness.lastContact(with: $0)) })
    }

    private func beginLeadership(_ term: Term) {
        // One who asks late may still bring an earlier term.
        if let liveness, liveness.term >= term { return }
        liveness = NodeLiveness(configuration: fencing, term: term, leadingSince: steady())
        condemned = []
    }

    /// Runs the controllers at once, instead of at their next tick.
    package nonisolated func urge() { urgings.continuation.yield() }

    // MARK: Asked by the loop

    /// Begins or ends the term as the replica has; gives the term that this member leads, or nil.
    func follow() async -> Term? {
        let term = await replica.leadingTerm
        if let term { beginLeadership(term) } else { liveness = nil }
        return term
    }

    /// What controllers see now; nil when that term is over.
    func view(in term: Term) async -> LeaderView? {
        let suspects = await suspects()
        // In this order: the state has at least what the group is said to have applied.
        let group = await replica.status
        let state = await replica.state
        let moment = steady()
        // An agent alone asks nobody for its right to run.
        liveness?.heard(from: node, keeping: group.isAlone ? state.sites.revision : 0, at: moment)
        guard group.isLeader, group.term == term, let liveness, liveness.term == term else { return nil }
        shutOut = shutOut.filter { $0.value > moment }
        return LeaderView(
            node: node,
            state: state,
            group: group,
            liveness: liveness,
            suspects: suspects,
            doubted: suspects.union(silent(in: state)),
            shutOut: Set(shutOut.keys),
            steady: moment,
            now: now(),
            secret: { try SecureRandom.bytes($0) }
        )
    }

    /// Declares a node lost if its right to run is still over.
    func declareLost(_ other: NodeID, in term: Term) async throws {
        // The state is read after the last renewal, so it knows the time for which that one holds.
        let contact = lastContact(with: other)
        let state = await replica.state
        guard let record = state.node(other) else { return }
        let timeout = state.timeout(supposedOf: record)
        // Nothing is awaited between this check and the verdict, so no renewal comes between them.
        guard let liveness, liveness.term == term, liveness.lastContact(with: other) == contact,
            liveness.mayBeDeclaredLost(other, siteTimeout: timeout, at: steady())
        else { return }
        condemned.insert(other)
        defer { condemned.remove(other) }
        let silence = fencing.raised(to: timeout).lossDelay.text
        let cause = state.sites[record.site].cutOffSince == nil ? "" : "its site \(record.site) is cut off, and "
        let outcome = try await replica.propose(
            .node(.nodeLost(node: other, reason: "\(cause)it has not answered the leader for \(silence)", time: now())),
            in: term
        )
        if let refusal = outcome.refusal {
            logger.warning("node.lost.refused", metadata: ["node": "\(other)", "reason": "\(refusal)"])
        } else {
            logger.warning("node.lost", metadata: ["node": "\(other)", "silent": "\(silence)"])
        }
    }

    // MARK: Who votes

    /// Takes the vote of a node that nobody will listen to in a moment; its vote still counts for that.
    ///
    /// - Returns: whether it has none now; true for this member itself too, since whoever leads next takes it then.
    package func takeVote(of node: NodeID, within limit: Duration = .seconds(5)) async -> Bool {
        guard let record = await replica.state.node(node), record.member != replica.member.rawValue else { return true }
        let member = RaftMemberID(rawValue: record.member)
        let begin = steady()
        let end = begin + limit
        // Who fell silent a moment ago still counts as answering, so the others have to be heard from now on.
        while await !canDecide(without: member, heardSince: begin) {
            guard steady() < end, !Task.isCancelled, await replica.leadingTerm != nil else { return false }
            try? await Task.sleep(for: .milliseconds(20))
        }
        // Longer than the revocation needs to be in force everywhere: the member is silent then, and the state says
        // why.
        shutOut[member] = end + .seconds(10)
        while await replica.status.membership.isVoter(member) {
            guard steady() < end, !Task.isCancelled, await replica.leadingTerm != nil else {
                shutOut[member] = nil
                return false
            }
            urge()
            try? await Task.sleep(for: .milliseconds(20))
        }
        return true
    }

    /// Whether the voters beside this member are enough: a majority of them has answered since that moment.
    private func canDecide(without member: RaftMemberID, heardSince moment: ContinuousClock.Instant) async -> Bool {
        let status = await replica.status
        guard status.membership.isVoter(member) else { return true }
        let others = status.membership.voters.filter { $0 != member }
        let heard = Set(status.peers.filter { $0.contact > moment }.map(\.id)).union([status.member])
        return others.count { heard.contains($0) } > others.count / 2
    }
}
