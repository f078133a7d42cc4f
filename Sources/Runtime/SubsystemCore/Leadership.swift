package import ClusterModel
package import ClusterState
import ControlMessages
package import Logging
package import Raft
package import Replication
import TLS

/// The leader's volatile state: the nodes' lease renewals, and the voters that are being demoted.
///
/// Renewing a node's lease and declaring it lost are mutually exclusive here, which is why no job runs twice.
package actor Leadership {
    /// A lease request that waits for a quorum check.
    private struct Renewal {
        var node: NodeID
        var request: LeaseRequest
        var arrival: ContinuousClock.Instant
        var continuation: CheckedContinuation<LeaseGrant?, Never>
    }

    /// The most requests that wait for one quorum check; further ones are refused.
    private static let renewalLimit = 65_536
    /// The size from which a cluster's nodes are checked once per tick, and not for every pass of the controllers.
    private static let cachedScanNodeCount = 200
    /// The pause between the quorum checks of such a cluster, so that more requests share one.
    private static let grantPause = Duration.milliseconds(50)

    /// The problems and usage that nodes send with their lease requests.
    package nonisolated let reports = NodeReports()
    /// Yields when the controllers should run at once.
    nonisolated let passRequests = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    private let node: NodeID
    private let replica: Replica
    private let fencing: FencingConfiguration
    private let logger: Logger
    private let now: @Sendable () -> Timestamp
    private let monotonicNow: @Sendable () -> ContinuousClock.Instant
    /// Nodes that gossip suspects; nothing new is placed on them.
    private let suspects: @Sendable () async -> Set<NodeID>

    /// Nil while this member does not lead.
    package private(set) var liveness: NodeLiveness?
    /// Nodes that are being declared lost: their lease is not renewed any more.
    private var pendingLosses: Set<NodeID> = []
    /// Members whose certificates are being revoked, each with the time by which the revocation will have replicated.
    private var membersBeingRevoked: [RaftMemberID: ContinuousClock.Instant] = [:]
    private var waitingRenewals: [Renewal] = []
    private var isGranting = false
    /// The nodes whose lease requests were overdue at the last scan.
    ///
    /// Only a scan changes it, because each change makes the scheduler visit all nodes.
    private var overdue: Set<NodeID> = []
    private var lastScan: ContinuousClock.Instant?

    /// No new jobs are placed on a node that has been silent for this long, beyond the pause that it announced.
    package static let silenceLimit: Duration = .seconds(4)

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
        self.monotonicNow = replica.clock
    }

    // MARK: Lease renewal

    /// Renews a node's lease; nil if this member does not lead, or the node is being declared lost.
    ///
    /// The result is the last log index. The node uses the lease only after applying that entry, so it has seen every
    /// earlier decision about it. `pause` announces by how much its next request will be delayed.
    package func renew(
        _ node: NodeID,
        confirmedRevision revision: UInt64 = 0,
        pause: Duration = .zero
    ) async -> LogIndex? {
        await grant(LeaseRequest(confirmedRevision: revision, pause: pause), to: node)?.index
    }

    /// Answers a lease request; all requests that arrive during one quorum check share the next one.
    package func grant(_ request: LeaseRequest, to node: NodeID) async -> LeaseGrant? {
        let arrival = monotonicNow()
        await replica.recordLeaseRequest(by: node, pause: request.pause)
        guard waitingRenewals.count < Self.renewalLimit else { return nil }
        return await withCheckedContinuation { continuation in
            waitingRenewals.append(Renewal(node: node, request: request, arrival: arrival, continuation: continuation))
            guard !isGranting else { return }
            isGranting = true
            Task(name: "lease.grant") {
                while !waitingRenewals.isEmpty {
                    await answer(exchange(&waitingRenewals, with: []))
                    if scale.nodeCount >= Self.cachedScanNodeCount { try? await Task.sleep(for: Self.grantPause) }
                }
                isGranting = false
            }
        }
    }

    private func answer(_ renewals: [Renewal]) async {
        // A sole voter that cannot write may still renew leases. No other member can declare a node lost, and a new
        // term restarts the node's timeout.
        let isStalled = await replica.isStalledSoleVoter
        var term: Term?
        if !isStalled, await replica.isUpToDate(waitsForHeartbeat: true) { term = await replica.leadingTerm }
        let awaitsOldLeases = await replica.state.awaitsOldLeases
        if let term { beginLeadership(term) }
        let mayGrant = !awaitsOldLeases && (isStalled || term != nil && liveness?.term == term)
        // No suspension between the checks and the renewal: a node cannot be declared lost until its new lease
        // expires, and every earlier decision about it is already in the log.
        var granted: [Renewal] = []
        for renewal in renewals {
            guard mayGrant, !pendingLosses.contains(renewal.node) else {
                renewal.continuation.resume(returning: nil)
                continue
            }
            recordContact(renewal)
            granted.append(renewal)
        }
        // The first grants of a term must carry the cluster's size too.
        if lastScan == nil, term != nil { scanNodes(of: await replica.state, at: monotonicNow()) }
        let end = await replica.leaseIndex
        for renewal in granted {
            let revision = renewal.request.report.map { reports.record($0, of: renewal.node) } ?? 0
            renewal.continuation.resume(returning: LeaseGrant(index: end, scale: scale, problemsRevision: revision))
        }
    }

    private func recordContact(_ renewal: Renewal) {
        liveness?.recordContact(
            from: renewal.node,
            confirmedRevision: renewal.request.confirmedRevision,
            pause: renewal.request.pause,
            at: renewal.arrival
        )
        liveness?.recordHistory(of: renewal.node, through: renewal.request.historyIndex)
    }

    private var scale: ClusterScale { liveness?.scale ?? ClusterScale() }

    /// Nodes that get no new jobs, because gossip suspects them or they have not renewed their lease for a while.
    package func unresponsiveNodes(_ state: ClusterState) async -> Set<NodeID> {
        await suspects().union(overdueNodes(in: state))
    }

    /// The live nodes that do not renew their leases on time; empty if this member does not lead.
    package func overdueNodes(in state: ClusterState) -> Set<NodeID> {
        guard liveness != nil else { return [] }
        let moment = monotonicNow()
        let isScanRecent = lastScan.map { $0.duration(to: moment) < LeaderLoop.tickPeriod } ?? false
        if !isScanRecent || scale.nodeCount < Self.cachedScanNodeCount { scanNodes(of: state, at: moment) }
        return overdue
    }

    /// Counts the live nodes, finds the overdue ones, and forgets the reports of nodes that are gone.
    private func scanNodes(of state: ClusterState, at moment: ContinuousClock.Instant) {
        let liveNodes = state.nodes.compactMap { $0.state.isLive ? $0.node : nil }
        let newScale = ClusterScale(nodeCount: liveNodes.count)
        if newScale != scale {
            let kept = Set(liveNodes + [node])
            reports.keep(where: kept.contains)
            liveness?.scale = newScale
        }
        guard let liveness else { return }
        overdue = Set(liveNodes.filter { $0 != node && liveness.silence(of: $0, at: moment) > Self.silenceLimit })
        lastScan = moment
    }

    /// Whether a node renews its lease on time; nil if this member does not lead.
    package func isRenewingLease(_ node: NodeID) -> Bool? {
        liveness.map { $0.silence(of: node, at: monotonicNow()) <= Self.silenceLimit }
    }

    /// Those of the nodes that have been silent for longer than `limit`; nil if this member does not lead.
    package func silentNodes(among nodes: Set<NodeID>, longerThan limit: Duration) -> Set<NodeID>? {
        let moment = monotonicNow()
        return liveness.map { liveness in nodes.filter { liveness.silence(of: $0, at: moment) > limit } }
    }

    /// When a node last asked for its lease; nil when this member does not lead.
    private func lastContact(with node: NodeID) -> ContinuousClock.Instant? { liveness?.lastContact(with: node) }

    /// The last lease requests of several nodes; empty if this member does not lead.
    package func lastContacts(with nodes: Set<NodeID>) -> [NodeID: ContinuousClock.Instant] {
        guard let liveness else { return [:] }
        return Dictionary(uniqueKeysWithValues: nodes.map { ($0, liveness.lastContact(with: $0)) })
    }

    private func beginLeadership(_ term: Term) {
        // A delayed caller may still pass an earlier term.
        if let liveness, liveness.term >= term { return }
        liveness = NodeLiveness(configuration: fencing, term: term, leadingSince: monotonicNow())
        pendingLosses = []
        lastScan = nil
        reports.keep { $0 == node }
    }

    /// Runs the controllers at once, instead of at their next tick.
    package nonisolated func requestPass() { passRequests.continuation.yield() }

    // MARK: Called by the leader loop

    /// Synchronises with the replica's leadership; returns the term that this member leads, or nil.
    func syncWithReplica() async -> Term? {
        let term = await replica.leadingTerm
        if let term { beginLeadership(term) } else { liveness = nil }
        return term
    }

    /// The current input for the controllers; nil if this member no longer leads that term.
    func view(in term: Term) async -> LeaderView? {
        let suspects = await suspects()
        // The status is read first, so the state is at least as new as its applied index.
        let group = await replica.status
        let state = await replica.state
        let moment = monotonicNow()
        // A single node sends no lease requests.
        liveness?.recordContact(from: node, confirmedRevision: group.isAlone ? state.sites.revision : 0, at: moment)
        let overdue = overdueNodes(in: state)
        guard group.isLeader, group.term == term, let liveness, liveness.term == term else { return nil }
        membersBeingRevoked = membersBeingRevoked.filter { $0.value > moment }
        return LeaderView(
            node: node,
            state: state,
            group: group,
            liveness: liveness,
            suspects: suspects,
            unresponsiveNodes: suspects.union(overdue),
            membersBeingRevoked: Set(membersBeingRevoked.keys),
            monotonicNow: moment,
            now: now(),
            randomBytes: { try SecureRandom.bytes($0) }
        )
    }

    /// Declares a node lost if its lease is still expired.
    func declareLost(_ other: NodeID, in term: Term) async throws {
        // The state is read after the last renewal, so it has the timeout under which that lease was granted.
        let contact = lastContact(with: other)
        let state = await replica.state
        guard let record = state.node(other) else { return }
        let timeout = state.partitionTimeout(assumedFor: record)
        // There is no suspension between this check and the insertion below, so no renewal can come between them.
        guard let liveness, liveness.term == term, liveness.lastContact(with: other) == contact,
            liveness.mayBeDeclaredLost(other, siteTimeout: timeout, at: monotonicNow())
        else { return }
        pendingLosses.insert(other)
        defer { pendingLosses.remove(other) }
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

    // MARK: Demoting voters

    /// Demotes a voter before its certificate is revoked, while its vote still counts for the membership change.
    ///
    /// - Returns: whether the node is no longer a voter; also true for the local node, which the next leader demotes.
    package func demoteVoter(of node: NodeID, within limit: Duration = .seconds(5)) async -> Bool {
        guard let record = await replica.state.node(node), record.member != replica.member.rawValue else { return true }
        let member = RaftMemberID(rawValue: record.member)
        let begin = monotonicNow()
        let end = begin + limit
        // A voter that has just failed still looks responsive, so only replies from now on count.
        while await !hasQuorum(without: member, respondingSince: begin) {
            guard monotonicNow() < end, !Task.isCancelled, await replica.leadingTerm != nil else { return false }
            try? await Task.sleep(for: .milliseconds(20))
        }
        // Keep the member from being promoted again until the revocation has replicated, with ten seconds to spare.
        membersBeingRevoked[member] = end + .seconds(10)
        while await replica.status.membership.isVoter(member) {
            guard monotonicNow() < end, !Task.isCancelled, await replica.leadingTerm != nil else {
                membersBeingRevoked[member] = nil
                return false
            }
            requestPass()
            try? await Task.sleep(for: .milliseconds(20))
        }
        return true
    }

    /// Whether a quorum of the other voters has answered since `moment`.
    private func hasQuorum(without member: RaftMemberID, respondingSince moment: ContinuousClock.Instant) async -> Bool
    {
        let status = await replica.status
        guard status.membership.isVoter(member) else { return true }
        let others = status.membership.voters.filter { $0 != member }
        let respondingMembers = Set(status.peers.filter { $0.lastContact > moment }.map(\.id)).union([status.member])
        return others.count { respondingMembers.contains($0) } > others.count / 2
    }
}
