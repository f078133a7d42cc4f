package import AgentConfiguration
import SubsystemCore
package import ClusterModel
package import ClusterState
import LinuxSystem
package import Logging
package import Peers
import Raft
package import Replication
package import Secrets
import ServiceLifecycle
import Synchronization
import Transport

/// Handles a node's permanent departure: it leaves on request, or learns that it was removed while it was down.
///
/// In both cases the agent exits, and refuses to start until an administrator allows it. A node that came back with its
/// old log would pose as a member that no longer exists.
package final class DepartureService: Service {
    private let node: NodeID
    private let replica: Replica
    private let directory: PeerDirectory
    private let peers: any PeerLink
    /// Nil for an agent without encryption keys.
    private let keys: NodeKeyring?
    /// Closes the connections to a node that has left.
    private let disconnect: @Sendable (NodeID) async -> Void
    private let logger: Logger
    private let now: @Sendable () -> Timestamp
    private let period: Duration = .seconds(1)
    private let startedAt = ContinuousClock.now
    /// After this long without a leader, the agent asks others whether it was removed.
    private let leaderlessTimeout: Duration = .seconds(10)
    /// The number of reconcile passes for which connections to a departed node stay open for its last replies.
    private let passesUntilDisconnect = 30
    /// How long a leaving agent waits for the leadership transfer, and for the removal of its vote.
    private let timeout: Duration

    private struct State {
        var reason: String?
        var rejoinAddresses: [PeerAddress] = []
        var stop: (@Sendable () -> Void)?
        /// For each departed member, the number of reconcile passes since its departure was first seen.
        var passesSinceDeparture: [RaftMemberID: Int] = [:]
        var lastRemovalCheck: ContinuousClock.Instant?
        var leftNodes = Memoized<NodeRecord, [NodeRecord]>()
    }
    private let state = Mutex(State())

    package init(
        node: NodeID,
        replica: Replica,
        directory: PeerDirectory,
        peers: any PeerLink,
        keys: NodeKeyring? = nil,
        disconnect: @escaping @Sendable (NodeID) async -> Void = { _ in },
        timeout: Duration = .seconds(15),
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.replica = replica
        self.directory = directory
        self.peers = peers
        self.disconnect = disconnect
        self.keys = keys
        self.timeout = timeout
        self.logger = logger
        self.now = now
    }

    /// The reason why this node has left the cluster; nil while it is a member.
    package var reason: String? { state.withLock(\.reason) }

    /// Where this node joins its recovered cluster at the next start; empty if it ends for another reason.
    package var rejoinAddresses: [PeerAddress] { state.withLock(\.rejoinAddresses) }

    /// Stops the agent of a worker whose cluster has been recovered, and is now led by the agent at these addresses.
    package func stopAgent(toRejoinAt addresses: [PeerAddress]) {
        guard reason == nil, !addresses.isEmpty else { return }
        state.withLock { $0.rejoinAddresses = addresses }
        stopAgent(because: "The cluster was recovered with `godwitd recover` or `godwitd restore`.")
    }

    /// Sets the function that stops the agent.
    package func onEnd(_ stop: @escaping @Sendable () -> Void) {
        let hasLeft = state.withLock { state in
            state.stop = stop
            return state.reason != nil
        }
        if hasLeft { stop() }
    }

    // MARK: Leaving

    /// Takes this node out of the cluster: transfers leadership, marks it as left, and waits until its vote is removed.
    ///
    /// The caller then stops the agent with ``stopAgent(because:)``.
    ///
    /// - Throws: `RPCFailure` or `Refusal` if the node cannot leave, or its departure is not confirmed in time.
    package func leave(by user: UserID, abandonsCheckpoints: Bool) async throws -> NodeRecord {
        let clusterState = await replica.state
        let others = clusterState.members.filter { $0.state == .active && $0.node != node }
        guard let record = clusterState.node(node), record.state.isLive, !others.isEmpty else {
            throw RPCFailure(
                .conflict,
                "node \(node) is the cluster's only node: stop its agent instead"
            )
        }
        let successors = others.filter {
            clusterState.access.mayVote($0.node) && $0.mayHoldLog
        }
        guard await replica.isView || !successors.isEmpty else {
            throw RPCFailure(
                .conflict,
                "no node but \(node) may vote: name another with `godwit access voters` first, and see that its "
                    + "cluster.voter is not `never`"
            )
        }
        let jobs = clusterState.jobsLeft(on: node)
        guard jobs.isEmpty else {
            throw RPCFailure(
                .conflict,
                "node \(node) still has \(jobs.count == 1 ? "a job" : "\(jobs.count) jobs"): `godwit node drain \(node)` first, and `godwit node "
                    + "show \(node) --watch` shows when none is left"
            )
        }
        // A leader cordons itself so that it gets no job during the leadership transfer. Any other node leaves in one
        // step, and is not authorized to cordon.
        let needsCordon = await replica.status.isLeader && !record.isCordoned
        if needsCordon { try await commit(.node(.cordon(node: node, by: user, time: now()))) }
        do {
            try await transferLeadership(to: successors)
            try await commit(
                .node(.nodeLeft(NodeDeparture(node: node, abandonsCheckpoints: abandonsCheckpoints, time: now())))
            )
        } catch let error as ReplicationError where error.isOutcomeUnknown {
            // The other nodes may have removed this member before it learned that its departure was committed.
            guard await waitForRemoval(confirmedBy: others) else {
                throw RPCFailure(.unavailable, "it is not known whether node \(node) has left: \(error)")
            }
        } catch {
            if needsCordon {
                await bestEffort("uncordon the node") {
                    try await replica.propose(.node(.undrain(node: node, by: user, time: now())))
                }
            }
            throw error
        }
        logger.notice("node.leaving", metadata: ["by": "\(user)"])
        guard await waitForRemoval(confirmedBy: others) else {
            // Exiting now could cost the others their quorum; a later pass stops the agent once its vote is not needed.
            logger.warning("node.leaving.unconfirmed", metadata: ["waited": "\(timeout.text)"])
            throw RPCFailure(
                .unavailable,
                "node \(node) has left, but the others have not removed its vote yet: its agent runs until they have, and then exits"
            )
        }
        return await replica.state.node(node) ?? record
    }

    private func commit(_ command: Command) async throws {
        if let refusal = try await replica.propose(command).refusal { throw refusal }
    }

    /// Transfers leadership.
    ///
    /// If this is the only voter, another node is promoted to voter first.
    private func transferLeadership(to others: [NodeRecord]) async throws {
        let deadline = replica.clock() + timeout
        while await replica.status.isLeader {
            let membership = await replica.status.membership
            if membership.voters.count < 2, !membership.isJoint {
                let successor = others.map { RaftMemberID(rawValue: $0.member) }.first { membership.contains($0) }
                guard let successor else {
                    throw RPCFailure(.unavailable, "no other node has caught up yet; try again")
                }
                if await shareKeys(to: [successor]) {
                    // Fails while an earlier change is in progress. The loop retries, and throws at the deadline.
                    _ = try? await replica.changeMembership(MembershipChange([.voter(successor)]))
                }
            }
            if await shareKeys(to: replica.status.membership.voters) { await replica.transferLeadership() }
            guard replica.clock() < deadline else {
                throw RPCFailure(.unavailable, "no other node could take over as leader; try again")
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }

    /// Whether the other given members can decrypt the cluster's secrets; if not, proposes to encrypt the keys for
    /// them.
    private func shareKeys(to members: [RaftMemberID]) async -> Bool {
        let state = await replica.state
        guard let keys, state.publicEncryptionKey(of: replica.member.rawValue) != nil else { return true }
        let successors = members.filter { $0 != replica.member }.map(\.rawValue).filter {
            state.publicEncryptionKey(of: $0) != nil
        }
        guard !successors.isEmpty, let shares = try? keys.commands(beforePromoting: successors, in: state) else {
            return false
        }
        if shares.isEmpty { return true }
        await bestEffort("share the keys with the next leader") {
            try await replica.propose(shares, in: replica.status.term)
        }
        return false
    }

    /// Waits until another node confirms that this member was removed from the Raft group; false after the timeout.
    ///
    /// Until then, this member's vote may be needed.
    private func waitForRemoval(confirmedBy others: [NodeRecord]) async -> Bool {
        let deadline = replica.clock() + timeout
        while replica.clock() < deadline, !Task.isCancelled {
            if await isRemovalConfirmed(by: others.map(\.node)) { return true }
            try? await Task.sleep(for: .milliseconds(200))
        }
        return false
    }

    private func isRemovalConfirmed(by others: [NodeID]) async -> Bool {
        // Voters are asked first, because a node with a view may not know of the removal.
        let voters = await replica.status.membership.voters.compactMap(directory.node(of:)).filter { $0 != node }
        for other in (voters + others.filter { !voters.contains($0) }).prefix(5) {
            if (try? await peers.ping(other, timeout: .seconds(2)))?.isCallerRemoved == true { return true }
        }
        return false
    }

    /// Stops the agent permanently.
    ///
    /// Only the first call has an effect.
    package func stopAgent(because reason: String) {
        let stop = state.withLock { state -> (@Sendable () -> Void)? in
            guard state.reason == nil else { return nil }
            state.reason = reason
            return state.stop
        }
        stop?()
    }

    // MARK: Detecting removed nodes

    /// Runs the agent's startup, unless its node was removed, in which case waiting for a leader would never end.
    ///
    /// - Returns: true if the startup finished. Otherwise the replica is closed, and ``reason`` has the cause.
    package func runUnlessRemoved(_ body: @escaping @Sendable () async throws -> Void) async throws -> Bool {
        try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask {
                try await body()
                return true
            }
            group.addTask {
                while self.reason == nil {
                    await self.reconcile()
                    try await Task.sleep(for: self.period)
                }
                return false
            }
            let isDone = try await group.next() ?? false
            group.cancelAll()
            if !isDone { await replica.close() }
            return isDone
        }
    }

    package func run() async throws {
        await repeatUntilShutdown(every: period, unless: replica.idleBackoff) { [self] in
            await reconcile()
            return state.withLock { $0.passesSinceDeparture.values.contains { $0 < passesUntilDisconnect } }
                ? nil : .cluster
        }
    }

    /// Forgets nodes that have left, and ends this agent when it was removed.
    func reconcile() async {
        let clusterState = await replica.state
        let status = await replica.status
        let left = state.withLock { $0.leftNodes.value(of: clusterState.nodes) { $0.filter { $0.state == .left } } }
        for record in left where record.node != node {
            let member = RaftMemberID(rawValue: record.member)
            // Stay connected until the node is removed from the Raft group, because its vote may be needed.
            guard !status.membership.contains(member) else { continue }
            let count = state.withLock { state in
                state.passesSinceDeparture[member, default: 0] += 1
                return state.passesSinceDeparture[member]
            }
            guard count == passesUntilDisconnect else { continue }
            directory.forget(record.node)
            await disconnect(record.node)
        }
        let ownRecord = clusterState.node(node)
        let isRemoved = ownRecord?.state == .left && ownRecord?.member == replica.member.rawValue
        let isLeaderless =
            !status.isAlone && status.leader == nil
            && (status.lastLeaderContact.map { $0.duration(to: replica.clock()) > leaderlessTimeout } ?? true)
        // A worker first looks for its leader, so that an ordinary start opens no connections to other nodes.
        let isStartingWorker = status.isView && startedAt.duration(to: .now) < period * 2
        guard isRemoved || isLeaderless && !isStartingWorker, isRemovalCheckDue() else { return }
        if await isRemovalConfirmed(by: directory.nodes.filter { $0 != node }) {
            let why = isRemoved ? ownRecord?.reason ?? "" : "It was removed while it was away."
            stopAgent(because: "Node \(node) has left the cluster. \(why)")
        }
    }

    private func isRemovalCheckDue() -> Bool {
        state.withLock { state in
            if let last = state.lastRemovalCheck, last.duration(to: .now) < .seconds(3) { return false }
            state.lastRemovalCheck = .now
            return true
        }
    }
}

/// A marker file that tells the next start that this node has left its cluster.
package struct DepartureMarker {
    /// The folder of the agent's state.
    package let folder: String

    package init(folder: String) {
        self.folder = folder
    }
    private var path: String { "\(folder)/left" }

    /// The reason in the marker; nil if the node has not left.
    var message: String? { try? FileSystem.readText(path) }

    /// An error message if the marker forbids the agent to start; otherwise nil.
    package var startupError: String? {
        message.map {
            "\($0.split(separator: "\n").joined(separator: " ")) To use this machine again, remove \(path): the agent then starts with an empty state "
                + "and joins through cluster.join or --join"
        }
    }

    /// Moves the old member's state aside, replacing that of an earlier departure, and writes the marker.
    package func recordDeparture(_ sentence: String, now: Timestamp) throws {
        try FileSystem.writeAtomically("\(sentence) That was at \(now).\n", to: path, mode: 0o600)
        let state = "\(folder)/state"
        let backupPath = "\(folder)/state.left"
        guard FileSystem.exists(state) else { return }
        if FileSystem.exists(backupPath) { try FileSystem.removeAll(backupPath) }
        try FileSystem.move(state, to: backupPath)
    }
}
