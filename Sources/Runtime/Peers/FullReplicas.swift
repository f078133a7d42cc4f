package import ClusterState
package import ClusterModel
package import Methods
import Raft
package import Replication
import SwiftProtobuf
import TLS
package import Transport

/// Lets a worker ask the voters and standbys for what its view lacks.
package struct FullReplicas: Sendable {
    /// The full replicas of the worker that handles the current call; nil on full replicas and owned nodes.
    ///
    /// The router sets this, so that no access check can mistake a view for the whole state.
    @TaskLocal package static var current: FullReplicas?

    private static let pingTimeout = Duration.seconds(2)
    /// The head start of voters, which may gather a job's output from other nodes while standbys may not.
    private static let standbyDelay = Duration.milliseconds(200)

    let replica: Replica
    private let directory: PeerDirectory
    private let link: any PeerLink

    package init(replica: Replica, directory: PeerDirectory, link: any PeerLink) {
        self.replica = replica
        self.directory = directory
        self.link = link
    }

    /// The failure of a request that no full replica has answered.
    package static let unreachable = RPCFailure(
        .unavailable,
        "this agent reaches no voter or standby, and knows only its own jobs; see `godwit status`",
        isSafeToRetry: true
    )

    /// Makes a read-only call to the leader, or else to another full replica.
    package func call<Request, Reply>(_ method: Method<Request, Reply>, _ request: Request) async throws -> Reply {
        let leader = await replica.leader.flatMap(directory.node(of:))
        if let leader, let reply = try await answer(of: leader, to: method, request) { return reply }
        guard let other = await firstToAnswer(except: leader),
            let reply = try await answer(of: other, to: method, request)
        else { throw Self.unreachable }
        return reply
    }

    /// A full replica that answers now, preferably the leader.
    package func reachable() async -> NodeID? {
        let leader = await replica.leader.flatMap(directory.node(of:))
        if let leader, await answers(leader) { return leader }
        return await firstToAnswer(except: leader)
    }

    /// Refuses a caller whose certificate, from one site's CA, has the name of a node of another site.
    ///
    /// Handshakes check this only for the nodes in the view. A site that is cut off keeps serving its own nodes.
    func requireRegisteredSite(of request: RPCRequest, on node: NodeID) async throws {
        guard case .node(_, let site, let caller, _) = request.peer, let certificate = request.certificate else {
            return
        }
        let state = await replica.state
        let hasSiteAuthority = certificate.delegation?.site != nil || state.authorities.contains { $0.site != nil }
        guard hasSiteAuthority, state.node(caller) == nil else { return }
        if state.node(node)?.site == site, await replica.leader == nil { return }
        guard let record = try await record(of: caller), record.state != .left, record.site != site else { return }
        throw RPCFailure(.forbidden, "node \(caller) is in site \(record.site); use a certificate of that site")
    }

    private func answer<Request, Reply>(
        of node: NodeID,
        to method: Method<Request, Reply>,
        _ request: Request
    ) async throws -> Reply? {
        do {
            return try await link.call(method, request, on: node)
        } catch let failure as RPCFailure where [.unavailable, .deadlineExceeded].contains(failure.code) {
            return nil
        }
    }

    private func answers(_ node: NodeID) async -> Bool {
        (try? await link.ping(node, timeout: Self.pingTimeout)) != nil
    }

    private func firstToAnswer(except skipped: NodeID?) async -> NodeID? {
        let membership = await replica.status.membership
        return await withTaskGroup(of: NodeID?.self) { group in
            for member in membership.members where member != replica.member {
                guard let node = directory.node(of: member), node != skipped else { continue }
                group.addTask(name: "replica.ping") {
                    if !membership.isVoter(member) { try? await Task.sleep(for: Self.standbyDelay) }
                    guard !Task.isCancelled else { return nil }
                    return await answers(node) ? node : nil
                }
            }
            defer { group.cancelAll() }
            for await case let node? in group { return node }
            return nil
        }
    }

    /// The record of any node; nil if the cluster has none.
    package func record(of node: NodeID) async throws -> NodeRecord? {
        if let record = await replica.state.node(node) { return record }
        return try await directory.lookUp(node, over: link)
    }
}

extension Replica {
    /// Throws if this agent has only a view, as happens when a caller has not learned of its demotion yet.
    package func requireWholeState() throws {
        guard isView else { return }
        throw RPCFailure(.unavailable, "this agent is not a voter or standby now; try again", isSafeToRetry: true)
    }

    /// Throws unless both this agent and the caller are full replicas.
    package func requireFullReplica(_ request: RPCRequest) throws {
        try requireWholeState()
        let caller = try request.callingNode()
        guard !isFullReplica(caller) else { return }
        throw RPCFailure(
            .forbidden,
            "node \(caller) is not a voter or standby, so it gets only its own jobs; use the identity of a user",
            isSafeToRetry: true
        )
    }
}
