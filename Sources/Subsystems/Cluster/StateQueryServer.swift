import AgentMessages
package import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import Methods
package import Peers
package import Replication
import Storage
package import SubsystemCore
import SwiftProtobuf
import Synchronization
import Transport
import Waiting

/// Answers, on the leader, the queries of workers about what their views lack.
private struct StateQueryServer: Sendable {
    private static let chunkSize = 512 << 10

    let replica: Replica
    let link: any PeerLink
    let queries: [any StateQuery.Type]

    func handle(_ request: WireStateQueryRequest, _ replies: Replies<WireStateQueryReply>) async throws {
        let node = try replies.call.request.callingNode()
        // Workers delete data on these answers, so they must not come from an outdated state.
        guard await replica.mayServeViews() else { throw ViewStreams.notLeaderFailure }
        guard let record = await replica.state.node(node), record.owner == nil, record.state != .left else {
            throw RPCFailure(.forbidden, "node \(node) is not a member of the cluster; join with --join")
        }
        let bytes = try await answer(request, for: node)
        for start in stride(from: 0, to: bytes.count, by: Self.chunkSize) {
            try await replies.send(.with { $0.part = Data(bytes[start...].prefix(Self.chunkSize)) })
        }
    }

    private func answer(_ request: WireStateQueryRequest, for node: NodeID) async throws -> [UInt8] {
        if request.name == ReachabilityCheck.queryName { return await ReachabilityCheck.answer(for: node, over: link) }
        if request.name == JobFate.queryName {
            let jobs = try decode([JobID].self, from: request)
            guard jobs.count <= JobFate.queryLimit else {
                throw RPCFailure(.invalid, "ask for at most \(JobFate.queryLimit) jobs")
            }
            let fates = try await replica.fates(of: jobs)
            return try StateCoding.encode(jobs.map { fates[$0] ?? JobFate.uncertain })
        }
        guard let type = queries.first(where: { $0.name == request.name }) else {
            throw RPCFailure(.unimplemented, "the leader does not know this query; upgrade it")
        }
        let state = await replica.state
        guard !state.isView else { throw ViewStreams.notLeaderFailure }
        return try encodedAnswer(type, request, in: state, for: node)
    }

    private func encodedAnswer<Query: StateQuery>(
        _ type: Query.Type,
        _ request: WireStateQueryRequest,
        in state: ClusterState,
        for node: NodeID
    ) throws -> [UInt8] {
        try StateCoding.encode(decode(type, from: request).answer(in: state, for: node))
    }

    private func decode<Value: Decodable>(_ type: Value.Type, from request: WireStateQueryRequest) throws -> Value {
        do { return try StateCoding.decode(type, from: Array(request.query)) } catch {
            throw RPCFailure(.invalid, "the leader cannot read this query; upgrade the older agent")
        }
    }
}

extension Subsystem {
    /// Answers these queries for workers that have a view.
    package static func stateQueries(
        _ queries: [any StateQuery.Type],
        replica: Replica,
        link: any PeerLink
    ) -> Subsystem {
        let server = StateQueryServer(replica: replica, link: link, queries: queries)
        return Subsystem("queries", routes: [Route(streaming: .stateQuery, server.handle)])
    }
}

extension PeerLink {
    /// Sends an encoded query to the leader, and returns the encoded answer.
    func answer(_ query: [UInt8], named name: String, on leader: NodeID) async throws -> [UInt8] {
        let request = WireStateQueryRequest.with {
            $0.name = name
            $0.query = Data(query)
        }
        let timeout = Duration.seconds(10)
        let failure = RPCFailure(.unavailable, "the leader does not answer; see `godwit status`")
        return try await withTimeout(timeout, throwing: failure) {
            let bytes = Mutex<[UInt8]>([])
            try await self.stream(.stateQuery, request, from: leader) { reply in bytes.withLock { $0 += reply.part } }
            return bytes.withLock { $0 }
        }
    }
}

extension Method<WireStateQueryRequest, WireStateQueryReply> {
    /// Asks the leader about something that a worker's view lacks.
    static let stateQuery = Self(
        .stateQuery,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        streaming: .serverStream,
        lane: .cluster,
        lineage: .field(\.lineage)
    )
}
