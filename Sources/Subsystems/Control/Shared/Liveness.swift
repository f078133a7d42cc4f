package import ClusterState
import ControlMessages
package import Gossip
package import JobModel
package import Jobs
import Placement
package import Replication
package import SubsystemCore

/// Tells which nodes do not answer, and what that means for their jobs.
package struct Liveness: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let controller: NodeController
    let leader: Leadership?
    let gossip: GossipService?
    let fencing: FencingConfiguration
    let now: @Sendable () -> Timestamp

    package init(
        node: LocalNodeInfo,
        replica: Replica,
        controller: NodeController,
        leader: Leadership?,
        gossip: GossipService?,
        fencing: FencingConfiguration,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.replica = replica
        self.controller = controller
        self.leader = leader
        self.gossip = gossip
        self.fencing = fencing
        self.now = now
    }

    /// Describes the network partition of a job's site and its effect on the job; empty if there is no partition.
    func partitionMessage(_ record: JobRecord) async -> String {
        let state = await replica.state
        let raftStatus = await replica.status
        guard record.state.mayHaveContainer, let site = record.node.flatMap(state.node)?.site else { return "" }
        if let since = state.sites[site].cutOffSince {
            return PartitionedSite(site, since: since, state, fencing).message(for: record)
        }
        // A site that is cut off receives no Raft log entries, so its replica does not record the partition. Infer the
        // partition from the time since the last contact with a leader.
        guard site == node.site, raftStatus.leader == nil, state.knownSites.count > 1,
            let silence = raftStatus.lastLeaderContact?.duration(to: replica.clock()),
            silence >= SitePlan.partitionThreshold(fencing)
        else { return "" }
        let sentence = PartitionedSite(site, since: now() - silence, state, fencing).message(for: record)
        return "\(sentence) Reported by node \(node.node), which has no contact with a leader."
    }

    /// A message for each job whose start or pending request waits for an unreachable node.
    func blockedMessages(_ records: [JobRecord]) async -> [JobID: String] {
        func isBusy(_ record: JobRecord) -> Bool {
            record.state.mayHaveContainer && (record.state != .running || record.request != nil)
        }
        let holders = Set(records.filter(isBusy).compactMap(\.node))
        let silent = await silentNodes(among: holders, longerThan: unreachableAfter)
        var reasons: [JobID: String] = [:]
        for record in records {
            guard isBusy(record), let holder = record.node, silent.contains(holder) else { continue }
            reasons[record.id] = "Its node \(holder) does not answer."
        }
        return reasons
    }

    /// The suspect nodes, other than this one, that run these jobs.
    func suspects(holding records: [JobRecord]) async -> Set<NodeID> {
        await silentNodes(among: Set(records.compactMap(\.node)), longerThan: Leadership.silenceLimit)
    }

    /// A message if this agent has heard no leader for longer than an election takes; otherwise nil.
    func noLeaderMessage() async -> String? {
        let status = await replica.status
        guard !status.isAlone, status.leader == nil, !status.hasLeaderContact(at: replica.clock()) else { return nil }
        return "The cluster has lost its quorum, or node \(node.node) is cut off from it; see `godwit status`."
    }

    /// Whether a request should not wait for the node.
    func isUnreachable(_ holder: NodeID) async -> Bool {
        await !silentNodes(among: [holder], longerThan: unreachableAfter).isEmpty
    }

    /// When the full partition timeout has passed, a node that is cut off freezes its jobs.
    private var unreachableAfter: Duration { fencing.partitionTimeout / 2 }

    /// The other nodes among these that do not answer.
    ///
    /// The leader measures their silence by their lease requests. Other agents go by the suspicions of gossip.
    private func silentNodes(among nodes: Set<NodeID>, longerThan limit: Duration) async -> Set<NodeID> {
        let others = nodes.subtracting([node.node])
        guard !others.isEmpty else { return [] }
        if let silent = await leader?.silentNodes(among: others, longerThan: limit) { return silent }
        return await gossip?.suspects().intersection(others) ?? []
    }

    /// A message for each job whose state is unknown because of a partition.
    ///
    /// A node freezes its jobs when contact with the leader fails, in either direction, for the partition timeout.
    func unknownStateMessages(of records: [JobRecord]) async -> [JobID: String] {
        let state = await replica.state
        let status = await replica.status
        let moment = replica.clock()
        let timeWithoutLeader = status.isLeader ? .zero : status.lastLeaderContact?.duration(to: moment) ?? .zero
        let localStatuses = await controller.statusesWithoutLease(among: records)
        let contacts = await leader?.lastContacts(with: Set(records.compactMap(\.node))) ?? [:]
        var reasons: [JobID: String] = [:]
        for record in records where record.state.mayHaveContainer {
            guard let holder = record.node else { continue }
            let limit = max(
                fencing.partitionTimeout,
                state.node(holder).map(state.partitionTimeout(assumedFor:)) ?? .zero
            )
            if holder == node.node {
                reasons[record.id] = localStatuses[record.id].map { localStatus in
                    switch localStatus {
                    case .endedByItself:
                        "It has ended on node \(holder), which has lost contact with the cluster and could not report it yet."
                    case .frozen:
                        "Node \(holder) froze it after losing contact with the cluster. It continues there when contact "
                            + "returns, unless it was started on another node meanwhile."
                    case .stopped:
                        "Node \(holder) stopped it after losing contact with the cluster; another node may be running it now."
                    }
                }
            } else if timeWithoutLeader > limit {
                let silence = "This agent has heard no leader for \(timeWithoutLeader.text)"
                reasons[record.id] =
                    "It was on node \(holder). \(silence), so it cannot tell whether the job still runs."
            } else if record.specification.onPartition != .continue,
                let silence = contacts[holder]?.duration(to: moment), silence > limit
            {
                reasons[record.id] =
                    "Node \(holder) has not answered for \(silence.text), so it should have frozen the job."
            }
        }
        guard !reasons.isEmpty, let cause = await noLeaderMessage() else { return reasons }
        return reasons.mapValues { "\($0) \(cause)" }
    }

    /// The jobs that have a container, without those whose state is unknown.
    func confirmedRunning(_ jobs: [JobRecord]) async -> [JobRecord] {
        let unknown = await unknownStateMessages(of: jobs)
        return jobs.filter { $0.state.mayHaveContainer && unknown[$0.id] == nil }
    }
}
