package import ClusterModel
import ClusterState
import ControlMessages
package import HAProxy
import LinuxSystem
import Methods
package import Peers
package import Replication
package import SubsystemCore
import SwiftProtobuf
import TLS
import Transport

/// Answers who may use a route with a login, and gives the owners of services this node's access log.
package struct RouteAccess: Sendable {
    let node: NodeID
    let replica: Replica
    let now: @Sendable () -> Timestamp
    private let others: FullReplicas
    private let accessLog: AccessLog?

    package init(
        node: NodeID,
        replica: Replica,
        others: FullReplicas,
        accessLog: AccessLog?,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.replica = replica
        self.others = others
        self.accessLog = accessLog
        self.now = now
    }

    /// What a key may use on a host name, by the state of this agent or of a full replica; nil if it is not valid.
    func admission(ofKey hash: String, on host: String) async throws -> RouteAdmission? {
        var request = WireRouteLoginRequest()
        request.host = host
        request.keyHash = hash
        guard await replica.isView else { return try await admission(request) }
        let reply = try await others.call(.routeLoginCheck, request)
        guard !reply.user.isEmpty else { return nil }
        let owner = reply.owner.isEmpty ? nil : UserID(rawValue: reply.owner)
        return RouteAdmission(user: UserID(rawValue: reply.user), owner: owner, paths: reply.paths)
    }

    private func admission(_ request: WireRouteLoginRequest) async throws -> RouteAdmission? {
        try await replica.requireWholeState()
        // A replica that is cut off would not learn that a session has ended.
        guard await replica.leader != nil else {
            throw RPCFailure(.unavailable, "the cluster has no leader; try again", isSafeToRetry: true)
        }
        return await replica.state.routeAdmission(ofKey: request.keyHash, on: request.host, at: now())
    }

    fileprivate func logIn(_ request: WireRouteLoginRequest, _ call: RPCCall) async throws -> WireRouteLoginReply {
        guard let admission = try await admission(request), admission.user == call.userName, admission.owner != nil
        else {
            // One message for all causes, so that it does not show which routes exist.
            throw RPCFailure(
                .forbidden,
                "no service at \(quoted(request.host)) admits you with this session or token; ask its owner "
                    + "to name you in `login`. The tokens of jobs, and tokens or links with the role read, are refused"
            )
        }
        return WireRouteLoginReply(admission)
    }

    fileprivate func check(_ request: WireRouteLoginRequest, _ call: RPCCall) async throws -> WireRouteLoginReply {
        let caller = try call.request.callingNode()
        let admission = try await admission(request)
        guard await replica.state.node(caller)?.isIngress == true else {
            throw RPCFailure(.forbidden, "node \(caller) is not an ingress node, and only those check logins")
        }
        return admission.map(WireRouteLoginReply.init) ?? WireRouteLoginReply()
    }

    fileprivate func read(_ request: WireAccessLogRequest, _ call: RPCCall) async throws -> WireAccessLogReply {
        let service = await replica.state.routedServices(on: node).first { $0.id.rawValue == request.service }
        guard ["", node.rawValue].contains(request.node), let accessLog, let service,
            let user = call.userName, service.owner == user || call.peer.right == .admin
        else {
            throw RPCFailure(
                .notFound,
                "that node serves no route of a service of yours with the ID \(quoted(request.service)); only a "
                    + "service's owner and administrators can read its access log, at its ingress nodes"
            )
        }
        let id = service.id.rawValue
        try await replica.requireResidency(in: service.allowedSites, of: id, keptBy: node, on: node, for: call)
        let page = await onThread {
            let start = request.tailLines == 0 ? 0 : accessLog.position(ofLast: Int(request.tailLines), of: id)
            return accessLog.page(of: id, from: request.hasCursor ? Int(clamping: request.cursor) : start)
        }
        var reply = WireAccessLogReply()
        reply.entries = page.entries.map { WireAccessLogEntry($0, on: node) }
        reply.cursor = UInt64(page.next)
        reply.isPartial = page.hasMore
        return reply
    }
}

extension RPCCall {
    /// Nil for a node, whose name may equal that of a user.
    fileprivate var userName: UserID? { if case .user(_, let name, _) = peer { name } else { nil } }
}

extension WireRouteLoginReply {
    fileprivate init(_ admission: RouteAdmission) {
        self.init()
        user = admission.user.rawValue
        owner = admission.owner?.rawValue ?? ""
        paths = admission.paths
    }
}

extension WireAccessLogEntry {
    fileprivate init(_ entry: AccessLogEntry, on node: NodeID) {
        self.init()
        timeUnixSeconds = entry.time.seconds
        self.node = node.rawValue
        client = entry.client
        user = entry.user
        method = entry.method
        host = entry.host
        path = entry.path
        status = UInt32(clamping: entry.status)
        bytes = UInt64(clamping: entry.bytes)
        seconds = entry.duration.inSeconds
        instance = entry.server
    }
}

extension Subsystem {
    /// Answers the methods of routes' logins and access logs; `service` is nil on an agent that can have no proxy.
    package static func ingressAccess(_ access: RouteAccess, service: IngressAccessService?) -> Subsystem {
        let routes = [
            Route(.routeLogin, access.logIn), Route(.routeLoginCheck, access.check),
            Route(.serviceAccessLog, access.read),
        ]
        guard let service else { return Subsystem("ingressAccess", routes: routes) }
        return Subsystem("ingressAccess", routes: routes, services: [service]) { await service.problems() }
    }
}

extension Method<WireRouteLoginRequest, WireRouteLoginReply> {
    /// Lets an ingress node ask a full replica what a key may use.
    static let routeLoginCheck = Self(
        .routeLoginCheck,
        routing: .local,
        permission: .node,
        lane: .cluster,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(2) }
    )
}
