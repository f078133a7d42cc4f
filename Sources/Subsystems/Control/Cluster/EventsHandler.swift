import Peers
import ClusterState
import ControlMessages
import JobModel
import Methods
import Records
import Replication
import SubsystemCore
import SwiftProtobuf
import Transport

/// Answers `cluster events` from the audit log.
struct EventsHandler: Sendable {
    let replica: Replica

    var routes: [Route] {
        [Route(streaming: .clusterEvents, clusterEvents)]
    }

    /// The maximum number of events in one message, because the whole log would not fit into a frame.
    private static let batchSize = 500

    func clusterEvents(_ request: WireClusterEventsRequest, _ replies: Replies<WireClusterEventsReply>) async throws {
        let state = await replica.state
        let auditEntries = state.audit
        var events = Self.events(auditEntries, in: state).filter(request.matches)
        // The log may still have entries about a node that was removed long ago.
        if events.isEmpty, !request.node.isEmpty, state.node(NodeID(rawValue: request.node)) == nil {
            throw RPCFailure.noNode(request.node, state)
        }
        events = events.suffix(request.limit == 0 ? 100 : Int(request.limit))
        if events.isEmpty { try await replies.send(WireClusterEventsReply()) }
        var lastSequence = auditEntries.last?.sequence ?? 0
        while true {
            for first in stride(from: 0, to: events.count, by: Self.batchSize) {
                try await replies.send(.with { $0.events = Array(events[first...].prefix(Self.batchSize)) })
            }
            guard request.follow else { return }
            try await Task.sleep(for: .milliseconds(500))
            if !state.isView { try await replica.requireWholeState() }
            let newEntries = await replica.state.audit(after: lastSequence)
            lastSequence = newEntries.last?.sequence ?? lastSequence
            events = Self.events(newEntries, in: await replica.state).filter(request.matches)
        }
    }

    /// The entries that the caller may see.
    private static func events(_ entries: [AuditEntry], in state: ClusterState) -> [WireClusterEvent] {
        let viewer = state.visibility(for: .present)
        return entries.filter { state.isVisible($0, to: viewer) }.map(WireClusterEvent.init)
    }
}
