import AgentConfiguration
import AgentMessages
package import ClusterModel
package import ClusterState
import ControlMessages
import FoundationEssentials
package import Methods
package import Replication
import Storage
import SwiftProtobuf
import Transport

// An agent with a view knows few nodes, and asks a full replica for the others.

extension Method<WireNodeLookupRequest, WireNodeLookupReply> {
    /// Returns the records of a node and its uplinks, or the names of a site's members.
    static let nodeLookup = Self(
        .nodeLookup,
        routing: .local,
        permission: .node,
        lane: .cluster,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(2) }
    )
}

extension Route {
    /// The route with which a full replica answers lookups of nodes.
    package static func nodeLookup(in replica: Replica) -> Route {
        Route(.nodeLookup) { request, _ in
            let state = try await replica.stateForLookup()
            var reply = WireNodeLookupReply()
            var next = state.node(NodeID(rawValue: request.node))
            while let record = next, reply.records.count <= PeerContext.hopLimit {
                reply.records.append(Data(try StateCoding.encode(record)))
                next = record.uplink.flatMap { state.node($0) }
            }
            reply.members = state.nodes(in: SiteID(rawValue: request.site))
                .filter { $0.owner == nil && $0.state != .left }.map(\.node.rawValue)
            return reply
        }
    }
}

extension Replica {
    /// The full state, for answering an agent with a view; throws if this agent does not have it.
    package func stateForLookup() throws -> ClusterState {
        guard !isView, state.nodeCount > 0 else {
            throw RPCFailure(.unavailable, "this agent is not a full replica; ask another one", isSafeToRetry: true)
        }
        return state
    }
}

extension PeerDirectory {
    /// Calls one full replica after another, until a reply satisfies `isConclusive`.
    ///
    /// The leader is asked last, to spare it. After an inconclusive reply only the leader is asked, because the other
    /// replica may lag.
    package func askFullReplicas<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        over link: any PeerLink,
        isConclusive: (Reply) -> Bool = { _ in true }
    ) async throws -> Reply {
        let replicas = fullReplicas
        var latest: Reply?
        for replica in replicas where latest == nil || replica == replicas.last {
            try Task.checkCancellation()
            let reply = try? await link.call(method, request, on: replica)
            if let reply, isConclusive(reply) { return reply }
            if reply == nil { noteSilence(of: replica) }
            latest = reply ?? latest
        }
        guard let latest else {
            throw RPCFailure(.unavailable, "no voter or standby answers; see `godwit status`", isSafeToRetry: true)
        }
        return latest
    }

    /// Returns a node's record, from a full replica if it is not in this agent's state; nil if there is no such node.
    ///
    /// An answer is reused for two seconds, and for longer while no full replica answers.
    package func lookUp(_ node: NodeID, over link: any PeerLink) async throws -> NodeRecord? {
        if let record = replicatedRecord(of: node) { return record }
        guard !fullReplicas.isEmpty else { return nil }
        let cached = cachedRecord(of: node)
        if let cached, cached.isUsable { return cached.record }
        do {
            let request = WireNodeLookupRequest.with { $0.node = node.rawValue }
            let reply = try await askFullReplicas(.nodeLookup, request, over: link) { !$0.records.isEmpty }
            let records = try reply.records.map { try StateCoding.decode(NodeRecord.self, from: Array($0)) }
            cache(records, of: node)
            return records.first
        } catch {
            guard let cached else { throw error }
            return cached.record
        }
    }

    /// Whether this agent has the address or the uplink of a node, after a lookup if necessary.
    package func knows(_ node: NodeID, over link: any PeerLink) async -> Bool {
        // The view may have an owned node's record without those of its uplinks.
        for hop in sequence(first: node, next: { self.uplinks[$0] }).prefix(PeerContext.hopLimit) where needsLookup(hop)
        {
            _ = try? await lookUp(hop, over: link)
        }
        return !addresses(of: node).isEmpty || uplinks[node] != nil
    }

    /// Asks a full replica for the names of a site's members.
    package func members(of site: SiteID, over link: any PeerLink) async throws -> [String] {
        try await askFullReplicas(.nodeLookup, .with { $0.site = site.rawValue }, over: link).members
    }
}
