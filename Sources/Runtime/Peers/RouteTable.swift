import Replication
import ClusterState
import SwiftProtobuf
package import ClusterModel
import ControlMessages
import CoreMetrics
package import Methods
package import NIO
package import TLS
package import Telemetry
package import Transport

/// Dispatches calls to this agent's handlers, after the checks that each method declares.
package struct RouteTable: RPCHandler {
    /// The addresses of the other agents.
    package let directory: PeerDirectory
    private var routes: [WireMethod: Route]
    let readiness: AgentReadiness?
    private let metrics: AgentMetrics

    /// Takes at most one route for each method; the readiness check keeps users out while the agent starts.
    package init(_ routes: [Route], directory: PeerDirectory, readiness: AgentReadiness? = nil, metrics: AgentMetrics) {
        self.routes = Dictionary(uniqueKeysWithValues: routes.map { ($0.method.number, $0) })
        self.directory = directory
        self.readiness = readiness
        self.metrics = metrics
    }

    /// The table with one more route, whose handler may use this table.
    package func adding(_ route: Route) -> RouteTable {
        var table = self
        table.routes[route.method.number] = route
        return table
    }

    /// The route of a method; throws `RPCFailure` with code `unimplemented` when there is none.
    func route(of number: WireMethod) throws -> Route {
        guard let route = routes[number] else {
            throw RPCFailure(
                .unimplemented,
                "this agent (\(productVersion)) does not know method \(number.rawValue); upgrade the agent"
            )
        }
        return route
    }

    package func answerInline(_ request: RPCRequest) -> ByteBuffer? {
        guard let route = routes[request.method], let answer = route.inlineHandler,
            route.method.routing == .local || route.method.routing == .fullReplica
        else {
            return nil
        }
        do {
            try admit(request, to: route.method)
            return try answer(request) { try requireLineage($0, of: request.callingNode()) }
        } catch {
            // `handle` runs into the same error and reports it.
            return nil
        }
    }

    package func mayDeferReply(_ request: RPCRequest) -> Bool {
        routes[request.method]?.mayDeferReply(request) ?? false
    }

    package func handle(_ call: RPCCall) async throws { try await handle(call, for: call.peer.viewer) }

    func handle(_ call: RPCCall, for viewer: Viewer) async throws {
        let route = try route(of: call.method)
        let isUserRequest = route.method.permission != .node
        if isUserRequest { metrics.requests.increment() }
        do {
            try admit(call.request, to: route.method)
            try await Viewer.$present.withValue(viewer) {
                try await route.handler(call) { try requireLineage($0, of: call.request.callingNode()) }
            }
        } catch {
            guard let failure = RPCFailure(refusing: error) else { throw error }
            if isUserRequest { metrics.requestsRefused.increment() }
            throw failure
        }
    }

    /// Answers a read-only request locally, without routing, for a user whom another listener has authenticated.
    package func answer<Request, Reply>(
        _ method: Method<Request, Reply>,
        _ request: Request,
        for user: PeerIdentity
    ) async throws -> Reply {
        precondition(
            method.descriptor.effect == .read && method.descriptor.streaming == .unary,
            "only a unary read may bypass the router"
        )
        let buffer = BufferedReply()
        let request = RPCRequest(method: method.descriptor.number, payload: ByteBuffer(message: request), peer: user)
        try await handle(RPCCall(request: request, deadline: nil, sink: buffer))
        return try method.reply(buffer.bytes ?? ByteBuffer())
    }

    /// Refuses a caller without the role that the method requires.
    func admit(_ request: RPCRequest, to method: MethodDescriptor) throws {
        guard request.peer.owner == nil || method.number.isOpenToOwnedNodes else {
            throw RPCFailure(
                .forbidden,
                "\(request.peer) may not use method \(method.number.rawValue): an owned node may ask only for what its "
                    + "own jobs need",
                isSafeToRetry: true
            )
        }
        switch method.permission {
        case .node: _ = try request.callingNode()
        case .unenrolled:
            try readiness?.requireReady()
            guard request.peer.right == nil else {
                throw RPCFailure(
                    .forbidden,
                    "\(request.peer) may not use method \(method.number.rawValue): it is only for machines that are joining"
                )
            }
        case .user(let right):
            try readiness?.requireReady()
            try request.require(right)
        case .anyRole:
            try readiness?.requireReady()
            if request.peer.right != .call { try request.require(.read) }
        }
    }

    /// Refuses a request from a node whose cluster history (lineage) has diverged from ours through `godwitd recover`.
    private func requireLineage(_ peerLineage: UInt64, of node: NodeID) throws {
        guard let localLineage = directory.lineage else {
            throw RPCFailure(.unavailable, "this agent has not joined a cluster yet; try again", isSafeToRetry: true)
        }
        guard localLineage != peerLineage else { return }
        let remedy =
            "stop its agent, move its log aside (the folder 'state' within folders.state), and start it with --join: it joins as a new member"
        throw RPCFailure(
            .conflict,
            peerLineage == 0
                ? "the cluster was re-formed with `godwitd recover` since node \(node) was part of it; on "
                    + "node \(node), \(remedy)"
                : "node \(node) and this one are of two different histories of the cluster, because `godwitd "
                    + "recover` was used; on the node whose history is to be discarded, \(remedy)",
            isSafeToRetry: true
        )
    }
}

extension RPCRequest {
    /// The node that calls; throws `RPCFailure` with code `forbidden` for a user.
    package func callingNode() throws -> NodeID {
        guard let node = peer.node else {
            throw RPCFailure(
                .forbidden,
                "\(peer) may not use method \(method.rawValue): it is internal to agents and requires a node "
                    + "certificate; use the `godwit` command"
            )
        }
        return node
    }
}
