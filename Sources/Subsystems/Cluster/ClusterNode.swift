package import AgentConfiguration
package import SubsystemCore
package import ClusterModel
import ClusterState
package import Gossip
package import Logging
package import Peers
package import Placement
import Raft
package import Replication
import ServiceLifecycle
import Synchronization
import Transport

/// This agent's membership in the cluster.
///
/// It answers the other agents, admits new nodes while it leads, renews its own lease, and tracks the leader and the
/// other nodes' addresses.
package final class ClusterNode: Service {
    /// Keeps this node's address and record up to date.
    package let registrar: NodeRegistrar
    /// Finds the agent that answers a call.
    package let router: CallRouter
    let localNode: LocalNodeInfo
    private let seeds: [PeerAddress]
    let replica: Replica
    let hub: ChangeHub
    let leadership: Leadership
    /// This node's lease to run containers.
    let fence: LeaderFence
    let directory: PeerDirectory
    let peers: any PeerLink
    /// The resources and labels that this node offers to jobs.
    private let offer: NodeOffer
    private let viewFollower: ViewFollower
    let locator: LeaderLocator
    let replicaPlan: ReplicaPlan
    private let renewer: LeaseRenewer
    private let voterVerifier: VoterVerifier
    let logger: Logger
    let now: @Sendable () -> Timestamp

    private let inbox: AsyncStream<[Raft.Message]>
    let inboxContinuation: AsyncStream<[Raft.Message]>.Continuation
    let cache = Mutex(Cache())

    /// Cached status, so that other agents can be answered without waiting for the replica.
    struct Cache {
        var cachedStatus: PeerRuntimeStatus?
        /// The leader and the Raft group that `cachedStatus` was made from.
        var leader: RaftMemberID?
        var membership = Raft.Membership()
        var joinProblem: String?
        /// Whether a second member is being admitted.
        ///
        /// A single node's lease never expires, so it must first switch to one that does.
        var isAdmittingSecondMember = false
        /// Members that are to become learners.
        var joiningMembers: Set<RaftMemberID> = []
        var leftMembers = Memoized<NodeRecord, [(NodeID, RaftMemberID)]>()
        /// The nodes that have left the cluster and have been removed from the Raft group.
        var removedMembers: [NodeID: RaftMemberID] = [:]
    }

    /// The limit on queued Raft deliveries; Raft retransmits what is dropped.
    private static let inboxLimit = 4096
    /// How long a starting worker waits for a voter to answer; links between sites take a moment to come up.
    private static let cutOffDelay = Duration.seconds(3)

    package init(
        localNode: LocalNodeInfo,
        seeds: [PeerAddress],
        replica: Replica,
        hub: ChangeHub,
        leadership: Leadership,
        fence: LeaderFence,
        directory: PeerDirectory,
        peers: any PeerLink,
        gossip: GossipService,
        offer: NodeOffer,
        voters: VoterPlan = VoterPlan(),
        uplink: @escaping @Sendable () -> NodeID? = { nil },
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.localNode = localNode
        self.seeds = seeds
        self.replica = replica
        self.hub = hub
        self.leadership = leadership
        self.fence = fence
        self.directory = directory
        self.peers = peers
        self.offer = offer
        replicaPlan = ReplicaPlan(voters)
        viewFollower = ViewFollower(node: localNode.node, link: peers, directory: directory, logger: logger)
        locator = LeaderLocator(
            seeds: seeds,
            replica: replica,
            fence: fence,
            directory: directory,
            link: peers,
            uplink: localNode.owner == nil ? nil : uplink
        )
        self.logger = logger
        self.now = now
        registrar = NodeRegistrar(
            localNode: localNode,
            replica: replica,
            fence: fence,
            directory: directory,
            gossip: gossip,
            offer: offer,
            uplink: uplink,
            logger: logger,
            now: now
        )
        renewer = LeaseRenewer(
            localNode: localNode,
            replica: replica,
            leadership: leadership,
            fence: fence,
            directory: directory,
            peers: peers
        )
        router = CallRouter(localNode: localNode, replica: replica, directory: directory, gossip: gossip)
        voterVerifier = VoterVerifier(replica: replica, directory: directory, peers: peers, logger: logger)
        (inbox, inboxContinuation) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(Self.inboxLimit))
    }

    // MARK: Joining and leases

    /// Joins or rejoins the cluster, and catches up with its log.
    ///
    /// A member stops waiting after `limit`, because its containers need supervision in any case. A worker that reaches
    /// no voter stops sooner. A new node never stops waiting, because it does not yet know which certificates are
    /// revoked.
    package func joinAndCatchUp(within limit: Duration) async throws {
        let isNewcomer = await replica.state.node(localNode.node)?.member != replica.member.rawValue
        try await join()
        let reason = await addressProblem()?.message ?? Self.notCaughtUpMessage
        cache.withLock { $0.joinProblem = reason }
        defer { cache.withLock { $0.joinProblem = nil } }
        let start = replica.clock()
        var deadline = start + limit
        var end: LogIndex?
        while isNewcomer || replica.clock() < deadline {
            if await replica.waitUntilReady(for: .milliseconds(500)) {
                await updateDirectory()
                // Catch up to the lowest last index that a leader has reported. A busy log keeps growing, and a new
                // leader may truncate it, so a higher target might never be reached.
                end = [end, await leaderLastIndex()].compactMap(\.self).min()
                if let end, await replica.waitUntilReady(for: .milliseconds(500), through: end) {
                    await reconcile()
                    await registrar.register()
                    return
                }
            }
            await updateDirectory()
            await cacheStatus(replica.status)
            if !isNewcomer, locator.areVotersSilent, replica.clock() >= start + Self.cutOffDelay, await replica.isView {
                break
            }
            if isNewcomer, replica.clock() >= deadline {
                logger.warning(
                    "cluster.catchup.waiting",
                    metadata: ["reason": "\(joinProblem ?? Self.notCaughtUpMessage)"]
                )
                deadline += .seconds(60)
            }
            try await Task.sleep(for: .milliseconds(20))
        }
        logger.warning(
            "cluster.leader.missing",
            metadata: [
                "waited": "\(start.duration(to: replica.clock()).text)",
                "remedy": "look at `godwit status`: a quorum of the voters must answer",
            ]
        )
    }

    /// Why this agent cannot join its cluster; nil if nothing prevents it.
    package var joinProblem: String? { viewFollower.problem ?? cache.withLock(\.joinProblem) }

    private static let notCaughtUpMessage =
        "It has not caught up with a leader: a quorum of the voters must answer, and the leader must reach it "
        + "(`cluster.advertise`); if its log says that the leader's certificate is refused, append the ca.crt of "
        + "the leader's CA to its identity file"

    /// Asks the leader for its last log index, because Raft tells a follower only how much of its own log is committed.
    private func leaderLastIndex() async -> LogIndex? {
        let status = await replica.status
        if status.isLeader { return await replica.leaseIndex }
        guard let leader = status.leader.flatMap(directory.node(of:)) else { return nil }
        if let end = try? await peers.renewLease(from: leader, timeout: .seconds(2)) { return end }
        // After a disaster recovery the leader grants no leases for a while, so ask for its applied index instead.
        guard await replica.state.awaitsOldLeases else { return nil }
        return try? await peers.ping(leader, timeout: .seconds(2)).appliedIndex
    }

    /// Joins the cluster through the seeds, unless this agent is already a member.
    ///
    /// Retries until it succeeds or is cancelled.
    func join() async throws {
        guard localNode.owner == nil, await replica.status.membership.isEmpty else { return }
        guard let address = registrar.advertised else { preconditionFailure("an agent joins after it listens") }
        var backoff = Backoff(first: .milliseconds(200), maximum: .seconds(10))
        while true {
            for seed in seeds {
                do {
                    let request = JoinRequest(
                        address: address,
                        member: replica.member,
                        capacity: offer.vcpus,
                        memory: offer.memory,
                        deviceCount: offer.deviceCount,
                        version: productVersion,
                        labels: Dictionary(offer.labels(isFull: !offer.hasDiskSpace()).map { ($0.key, $0.value) }) {
                            first,
                            _ in first
                        }
                    )
                    let answer = try await peers.join(request, at: seed, timeout: .seconds(15))
                    directory.replace(with: answer.members, from: .joined)
                    voterVerifier.recordJoin(answer)
                    locator.recordJoin(answer)
                    if !answer.members.contains(where: { $0.member == replica.member }) {
                        let voters = answer.members.filter(\.isVoter).map(\.member)
                        await replica.becomeView(
                            of: Raft.Membership(voters: voters, learners: answer.members.map(\.member))
                        )
                    }
                    directory.lineage = answer.lineage
                    logger.notice(
                        "cluster.joined",
                        metadata: ["through": "\(seed.text())", "members": "\(answer.members.count)"]
                    )
                    return
                } catch {
                    cache.withLock { $0.joinProblem = "It could not join through \(seed.text()): \(error)" }
                    logger.warning("cluster.join.failed", metadata: ["seed": "\(seed.text())", "error": "\(error)"])
                }
                try Task.checkCancellation()
            }
            try await Task.sleep(for: backoff.next())
        }
    }

    /// Feeds Raft messages or the leader's view to the replica until cancelled; it starts before the join.
    package func receiveMessages() async {
        await replica.setViewSource(viewFollower)
        await withDiscardingTaskGroup { group in
            if localNode.owner == nil {
                let voters = VoterConnections(site: localNode.site, replica: replica, fence: fence, peers: peers)
                group.addTask(name: "cluster.voters") { await voters.run() }
                group.addTask(name: "cluster.raft") { await self.receiveRaftMessages() }
            }
            // A new node learns from its join whether it gets a view.
            while directory.lineage == nil, await !replica.isView, !Task.isCancelled {
                try? await Task.sleep(for: .milliseconds(50))
            }
            while !Task.isCancelled {
                if await replica.isView { await followView() } else { await runAsFullReplica() }
            }
        }
    }

    /// Sets the function that gets the leader's addresses when a worker finds that its cluster has been recovered.
    package func onRecovery(_ handler: @escaping @Sendable ([PeerAddress]) -> Void) { viewFollower.onRecovery(handler) }

    private func followView() async {
        await updateDirectory()
        await viewFollower.follow(into: replica, locator) { await self.updateDirectory() }
    }

    /// Keeps in touch with the other nodes, and becomes a view if this node is taken out of the Raft group.
    private func runAsFullReplica() async {
        let announcer = AddressAnnouncer(seeds: seeds, replica: replica, directory: directory, peers: peers)
        let announcing = Task(name: "cluster.announce") { await announcer.run() }
        defer { announcing.cancel() }
        let workers = LeaderAnnouncer(replica: replica, leadership: leadership, directory: directory, peers: peers)
        while await !replica.isView, (try? await replica.idleBackoff.wait(.seconds(1), wakingOn: .cluster)) != nil {
            await workers.announce()
            if await replica.mayBeOutsideGroup { await followView() }
        }
    }

    private func receiveRaftMessages() async {
        for await messages in inbox {
            guard let sender = messages.first?.from else { continue }
            if await !replica.receive(messages, isConfirmedVoter: voterVerifier.isConfirmed(sender)) {
                voterVerifier.verify(sender)
            }
        }
    }

    package func run() async throws {
        // Update the directory after every change. The route to a user-owned node comes only from the state, and a job
        // may end there before the next periodic pass.
        let subscription = hub.subscribe(toAll: true)
        defer { subscription.end() }
        Task(name: "cluster.changes") {
            for await _ in subscription.changes {
                _ = subscription.takeChangedJobs()
                await updateDirectory()
                // Workers ask who leads, so a change must not wait for the next pass.
                let status = await replica.status
                if cache.withLock({ $0.leader != status.leader || $0.membership != status.membership }) {
                    await cacheStatus(status)
                }
            }
        }
        await cancelWhenGracefulShutdown { [self] in
            while !Task.isCancelled {
                let schedule = await reconcile()
                await registrar.registerInBackground()
                try? await renewer.wait(schedule)
            }
        }
        inboxContinuation.finish()
    }

    /// One reconcile pass: updates the directory and the cached status, and renews the lease.
    ///
    /// - Returns: when the next pass is due.
    @discardableResult
    func reconcile() async -> LeaseRenewer.Schedule {
        let status = await replica.status
        await updateDirectory()
        await cacheStatus(status)
        guard await !replica.state.awaitsOldLeases else {
            // After a disaster recovery, a node of the old cluster may still run this node's jobs. So this node gets no
            // lease until the old leases have expired.
            fence.update(isSingleNode: false, applied: status.applied)
            return .normal
        }
        guard !status.isAlone || cache.withLock(\.isAdmittingSecondMember) else {
            fence.update(isSingleNode: true, applied: status.applied)
            return .normal
        }
        return await renewer.renew()
    }

    /// Updates the directory of peers from the state.
    ///
    /// It must run before the agent's port opens, or any node could claim any Raft member ID.
    package func updateDirectory() async {
        let status = await replica.status
        directory.isOnWorker = status.isView && localNode.owner == nil
        directory.seedDelay = directory.isOnWorker ? locator.pace.wideSearchDelay : .zero
        // A full replica keeps the lineage from its start or join, because its state has none until the first snapshot
        // is applied.
        if status.isView, let lineage = await replica.lineage { directory.lineage = lineage }
        let (state, index) = await replica.indexedState
        directory.update(from: state, at: index, group: status.membership, leader: status.leader)
    }

    private func cacheStatus(_ status: ReplicaStatus) async {
        var cachedStatus = PeerRuntimeStatus(
            member: status.membership.contains(status.member) ? status.member : nil,
            term: status.term.rawValue,
            isLeader: status.isLeader,
            leader: status.leader.flatMap { $0 == status.member ? localNode.node : directory.node(of: $0) },
            appliedIndex: status.applied,
            version: productVersion,
            time: now()
        )
        cachedStatus.voters = status.membership.voters + status.membership.outgoingVoters
        let state = await replica.state
        cachedStatus.hasView = status.isView
        cachedStatus.group = status.membership
        cachedStatus.recoveredAt = state.recovery?.time ?? .epoch
        let records = state.nodes
        cache.withLock { cache in
            let left = cache.leftMembers.value(of: records) { records in
                records.filter { $0.state == .left }.map { ($0.node, RaftMemberID(rawValue: $0.member)) }
            }
            let departed = Dictionary(left.filter { !status.membership.contains($0.1) }) { first, _ in first }
            cache.cachedStatus = cachedStatus
            cache.leader = status.leader
            cache.membership = status.membership
            cache.removedMembers = departed
        }
    }
}
