import AgentMessages
import ClusterModel
import ClusterState
import ControlMessages
import Peers
import Raft
import Replication
import SubsystemCore
import Synchronization

/// Ends the renewals of a node that gets leases while its view stands still.
///
/// Such a node would look healthy, and miss new jobs, cancellations and revocations.
struct ViewStreamWatch {
    /// After this many partition timeouts, the node asks whether its view is only unaffected by the changes.
    private static let quietTimeouts = 2
    /// The time that is allowed, in partition timeouts; a new leader of a large cluster has many streams to open.
    private static let allowedTimeouts = 4

    private var unconfirmedTime = Duration.zero
    private var lastApplied: LogIndex = 0

    /// Counts the interval of a renewal that was granted while the view had no stream, or was behind the log.
    mutating func recordGrant(lasting interval: Duration) { unconfirmedTime += interval }

    /// Records that the view is current.
    mutating func confirm() { unconfirmedTime = .zero }

    /// Whether to ask the leader for an update; a view that has advanced since the last call needs none.
    mutating func needsCheck(applied: LogIndex, fencing: FencingConfiguration) -> Bool {
        if exchange(&lastApplied, with: applied) != applied { confirm() }
        return unconfirmedTime >= fencing.partitionTimeout * Self.quietTimeouts
    }

    func mayRenew(fencing: FencingConfiguration) -> Bool {
        unconfirmedTime < fencing.partitionTimeout * Self.allowedTimeouts
    }
}

/// Renews this node's lease, and sends the node's report with each request.
final class LeaseRenewer: Sendable {
    /// When the next renewal is due.
    enum Schedule {
        /// After the normal period.
        case normal
        /// After the idle period, or the normal period if the state changes.
        case idle
        /// After an interval that follows from the cluster's size.
        case after(Duration)
    }

    private static let shortestTimeout = Duration.seconds(2)
    /// The random factor of a long period, which spreads the requests of nodes that started together.
    private static let jitter = 0.8...1.0

    private let localNode: LocalNodeInfo
    private let replica: Replica
    private let leadership: Leadership
    private let fence: LeaderFence
    private let directory: PeerDirectory
    private let peers: any PeerLink
    private let history: HistoryCheck
    /// The revision of this node's problems that a leader has confirmed.
    private let delivered = Mutex<(leader: RaftMemberID, revision: UInt64)?>(nil)
    private let streamWatch = Mutex(ViewStreamWatch())

    init(
        localNode: LocalNodeInfo,
        replica: Replica,
        leadership: Leadership,
        fence: LeaderFence,
        directory: PeerDirectory,
        peers: any PeerLink
    ) {
        self.localNode = localNode
        self.replica = replica
        self.leadership = leadership
        self.fence = fence
        self.directory = directory
        self.peers = peers
        history = HistoryCheck(replica: replica)
    }

    /// Asks the leader for the lease once, and passes the answer to the fence.
    func renew() async -> Schedule {
        let revision = await applySiteTimeout()
        guard let grantor = await replica.leaseGrantor,
            let leader = grantor == replica.member ? localNode.node : directory.node(of: grantor)
        else {
            await updateFence()
            return .normal
        }
        let status = await replica.status
        let began = replica.clock()
        guard await checkView(status) else {
            await replica.recordLeaseFailure()
            return .normal
        }
        let (schedule, pause) = await nextRenewal(under: leader)
        var request = LeaseRequest(confirmedRevision: revision, pause: pause)
        request.historyIndex = await history.completeIndex()
        let sent = replica.clock()
        guard let grant = await send(request, to: leader, member: grantor) else {
            await updateFence()
            return .normal
        }
        if status.isView, status.leader == nil || status.applied < grant.index {
            let interval = began.duration(to: sent) + fence.configuration.period + pause
            streamWatch.withLock { $0.recordGrant(lasting: interval) }
        }
        fence.scale = grant.scale
        await updateFence(answer: (grant.index, sent))
        guard !fence.mayRun else { return schedule }
        // A view is sent only changes that concern it, so it must ask to be brought up to the grant's index.
        await replica.catchUpView(through: grant.index)
        await updateFence()
        return .normal
    }

    /// Sleeps until the next renewal is due; throws when cancelled.
    func wait(_ schedule: Schedule) async throws {
        let period = fence.configuration.period
        switch schedule {
        case .normal:
            let isStandalone = await replica.state.isStandalone
            try await replica.idleBackoff.wait(period, wakingOn: isStandalone && fence.isUnlimited ? .cluster : nil)
        case .idle: try await replica.idleBackoff.wait(period, wakingOn: .jobs)
        case .after(let interval): try await Task.sleep(for: interval)
        }
    }

    /// Has a view that has long stood still brought up to date; returns whether the lease may be renewed.
    private func checkView(_ status: ReplicaStatus) async -> Bool {
        let fencing = fence.configuration
        guard streamWatch.withLock({ $0.needsCheck(applied: status.applied, fencing: fencing) }) else { return true }
        let isCurrent = status.isView ? await replica.catchUpView(through: .max) : true
        return streamWatch.withLock { watch in
            if isCurrent { watch.confirm() }
            return watch.mayRenew(fencing: fencing)
        }
    }

    private func send(_ request: LeaseRequest, to leader: NodeID, member: RaftMemberID) async -> LeaseGrant? {
        guard member != replica.member else { return await leadership.grant(request, to: localNode.node) }
        var request = request
        request.report = await report(for: member)
        let timeout = max(Self.shortestTimeout, fence.scale.leasePeriod(fence.configuration))
        guard let grant = try? await peers.requestLease(request, from: leader, timeout: timeout) else {
            await replica.recordLeaseFailure()
            return nil
        }
        delivered.withLock { $0 = (member, grant.problemsRevision) }
        await replica.recordLeaseGrant(by: member, pause: request.pause)
        return grant
    }

    /// This node's latest report, without the problems if the leader has them already.
    private func report(for leader: RaftMemberID) async -> WireNodeReport? {
        let isView = await replica.isView
        guard isView || fence.scale.usesNodeReports, var report = leadership.reports[localNode.node] else { return nil }
        if let known = delivered.withLock({ $0 }), known.leader == leader, known.revision == report.problemsRevision {
            report.problems = []
            report.omitsProblems = true
        }
        return report
    }

    /// When the request after this one is due, and by how much that is later than the normal period.
    private func nextRenewal(under leader: NodeID) async -> (schedule: Schedule, pause: Duration) {
        let fencing = fence.configuration
        let idleBackoff = replica.idleBackoff
        // Full replicas are few, and their requests also tell Raft that they are alive.
        let period = await replica.isView ? fence.scale.leasePeriod(fencing) : fencing.period
        let idlePause = fencing.extraRenewalDelay(renewingEvery: idleBackoff.period)
        if fencing.period + idlePause > period, idleBackoff.isIdle(wakingOn: .jobs),
            await replica.state.mayRenewLessOften(localNode.node, under: leader)
        {
            return (.idle, idlePause)
        }
        guard period > fencing.period else { return (.normal, .zero) }
        return (.after(period * Double.random(in: Self.jitter)), period - fencing.period)
    }

    private func updateFence(answer: (index: LogIndex, sent: ContinuousClock.Instant)? = nil) async {
        // The index is read first, so the timeout comes from a state that is at least as new.
        let applied = await replica.indexedState.index
        _ = await applySiteTimeout()
        fence.update(isSingleNode: false, applied: applied, answer: answer)
    }

    /// Applies this site's partition timeout to the node's lease.
    ///
    /// Returns the revision of the site settings to confirm to the leader, or 0 if the timeout is not in effect yet.
    private func applySiteTimeout() async -> UInt64 {
        let state = await replica.state
        let timeout = state.partitionTimeout(
            usedBy: localNode.node,
            member: replica.member.rawValue,
            at: localNode.site
        )
        return fence.applySiteTimeout(timeout) ? state.sites.revision : 0
    }
}
