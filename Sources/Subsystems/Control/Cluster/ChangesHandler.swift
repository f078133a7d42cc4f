import ClusterState
import ControlMessages
import Gossip
import JobModel
import Methods
import Raft
import Replication
import SubsystemCore
import SwiftProtobuf
import Transport

/// Tells web pages which data has changed, so that they need not poll.
struct ChangesHandler: Sendable {
    let replica: Replica
    let hub: ChangeHub
    let liveness: Liveness
    let topics: [PageTopic]

    var routes: [Route] { [Route(streaming: .changes, changes)] }

    private static let pollInterval = Duration.milliseconds(500)
    /// If more jobs than this have changed, the message lists none of them.
    private static let jobLimit = 200

    /// The data other than jobs that web pages show.
    ///
    /// Unchanged arrays share their storage, so comparing them is cheap.
    private struct Snapshot {
        var nodes: [NodeRecord]
        var leader: RaftMemberID?
        var suspects: Set<NodeID>
        var machines: MachineTable
        var audit: UInt64

        func topics(since last: Self) -> [String] {
            (nodes != last.nodes || leader != last.leader || suspects != last.suspects ? ["nodes"] : [])
                + (machines != last.machines ? ["machines"] : []) + (audit != last.audit ? ["audit"] : [])
        }
    }

    private func changes(_ request: WireChangesRequest, _ replies: Replies<WireChangesReply>) async throws {
        let subscription = hub.subscribe()
        defer { subscription.end() }
        var last = await snapshot(replica.state)
        let names = ["jobs", "services", "nodes", "machines", "audit"] + topics.map(\.name)
        try await replies.send(.with { $0.topics = names })
        while true {
            // Poll, because the replicated state does not change when a node becomes suspect or the leader is lost.
            try await Task.sleep(for: Self.pollInterval)
            let changed = subscription.takeChangedJobs()
            let state = await replica.state
            let current = await snapshot(state)
            var message = changed.isEmpty ? .init() : Self.message(changed, in: state, for: await replica.visibility)
            message.topics += current.topics(since: last)
            message.topics += topics.filter { $0.hasChanged(state, .present, last.audit, changed) }.map(\.name)
            last = current
            if !message.topics.isEmpty { try await replies.send(message) }
        }
    }

    private func snapshot(_ state: ClusterState) async -> Snapshot {
        Snapshot(
            nodes: state.nodes,
            leader: await replica.leader,
            suspects: await liveness.gossip?.suspects() ?? [],
            machines: state.machines,
            audit: state.lastAudit
        )
    }

    /// Builds the message about changed jobs.
    ///
    /// Jobs that the viewer may not see still trigger a refresh, because they affect counts and the queue, but their
    /// IDs are omitted.
    private static func message(
        _ changed: [JobID],
        in state: ClusterState,
        for visibility: Visibility
    ) -> WireChangesReply {
        guard changed.count <= jobLimit else { return .with { $0.topics = ["jobs", "services"] } }
        let jobs = changed.compactMap(state.job).filter { visibility.includes($0) }
        return .with { message in
            message.topics = ["jobs"] + (jobs.contains { $0.specification.service != nil } ? ["services"] : [])
            // List no IDs if a changed job is gone from the state, as happens when an array task ends.
            guard changed.allSatisfy({ state.job($0) != nil }) else { return }
            message.jobIds = Set(jobs.map(\.id) + jobs.compactMap(\.parent)).sorted().map(\.rawValue)
        }
    }
}
