import AgentMessages
import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
package import HTTPServer
package import Methods
import NIOHTTP1
package import Peers
package import Replication
package import SubsystemCore
import SwiftProtobuf
import TLS
package import Telemetry
import Transport

/// Serves the metrics of the cluster and of each of its nodes to the cluster's users.
package struct ClusterEndpoint: Sendable {
    /// The timeout for a node's metrics, shorter than Prometheus's default so that Prometheus logs Godwit's error.
    private static let nodeTimeout = Duration.seconds(5)

    private let nodeInfo: LocalNodeInfo
    private let replica: Replica
    private let registry: MetricsRegistry
    private let routes: RouteTable
    private let link: any PeerLink
    private let relay: ScrapeRelay

    package init(
        on own: LocalNodeInfo,
        replica: Replica,
        registry: MetricsRegistry,
        routes: RouteTable,
        link: any PeerLink
    ) {
        self.nodeInfo = own
        self.replica = replica
        self.registry = registry
        self.routes = routes
        self.link = link
        relay = ScrapeRelay(replica: replica, directory: routes.directory, link: link)
    }

    /// Answers the requests that workers pass on.
    package var route: Route { relay.route { await respond(to: $0) } }

    /// Answers one request.
    package func respond(to request: HTTPListener.Request) async -> HTTPListener.Response {
        guard let user = request.client, case .user(nodeInfo.cluster, _, let role) = user, role.satisfies(.read) else {
            return .init(
                .forbidden,
                "This port needs the certificate of a user of cluster \(nodeInfo.cluster): "
                    + "godwit ca issue --user prometheus --role read\n"
            )
        }
        let path = request.path
        do {
            if nodeInfo.owner == nil, path != ["nodes", nodeInfo.node.rawValue, "metrics"], await replica.isView {
                return try await relay.forward(request, of: user)
            }
            if path == ["metrics"] { return .metrics(try await clusterMetrics(for: user)) }
            if path == ["targets"] { return try await targets(at: request.host) }
            if path.count == 3, path[0] == "nodes", path[2] == "metrics" {
                return try await metrics(of: NodeID(rawValue: path[1]), for: replica.state.visibility(for: user.viewer))
            }
            return .init(.notFound, "This port serves /targets, /metrics and /nodes/NAME/metrics.\n")
        } catch {
            return .init(.serviceUnavailable, "\(error)\n")
        }
    }

    private func clusterMetrics(for user: PeerIdentity) async throws -> String {
        // Ask concurrently, so that an unresponsive node costs only one timeout.
        async let status = routes.answer(.status, WireStatusRequest(), for: user)
        async let nodes = routes.answer(.nodeList, WireNodeListRequest(), for: user)
        let scale = try await routes.answer(.scaleShow, WireScaleShowRequest(), for: user)
        let shares = try await routes.answer(.sharesShow, WireSharesShowRequest(), for: user)
        let services = try await services(for: user, leader: status.leader)
        return try await ClusterMetrics(
            status: status,
            nodes: nodes.nodes,
            scale: scale,
            shares: shares,
            services: services
        ).text
    }

    /// Lists the services, asking the leader if possible because only the leader knows their load.
    private func services(for user: PeerIdentity, leader name: String) async throws -> [WireService] {
        let localServices = try await routes.answer(.serviceList, WireServiceListRequest(), for: user).services
        let leader = NodeID(rawValue: name)
        guard !localServices.isEmpty, !name.isEmpty, leader != nodeInfo.node else { return localServices }
        let leaderServices = try? await link.call(.serviceList, .init(), on: leader, timeout: .seconds(2)).services
        guard let leaderServices, await replica.state.visibility(for: user.viewer).isRestricted else {
            return leaderServices ?? localServices
        }
        // The leader answered with this agent's permissions, so remove the services that the user may not see.
        return leaderServices.filter { service in localServices.contains { $0.id == service.id } }
    }

    private func metrics(of node: NodeID, for viewer: Visibility) async throws -> HTTPListener.Response {
        if node == nodeInfo.node { return .metrics(registry.render(), for: viewer) }
        guard let record = await replica.state.node(node), record.state != .left else {
            return .init(.notFound, "The cluster has no such node; /targets lists its nodes.\n")
        }
        return .metrics(
            try await link.call(.nodeMetrics, .init(), on: node, timeout: Self.nodeTimeout).text,
            for: viewer
        )
    }

    /// One group of Prometheus's HTTP service discovery.
    private struct TargetGroup: Encodable {
        var targets: [String]
        var labels: [String: String]
    }

    /// Lists the scrape targets for the cluster and each node, all at the address that the client used for this agent.
    private func targets(at host: String?) async throws -> HTTPListener.Response {
        guard let host, (1...300).contains(host.utf8.count) else {
            return .init(.badRequest, "The request needs a Host header with this agent's address.\n")
        }
        let state = await replica.state
        let cluster = nodeInfo.cluster.rawValue
        var groups = [TargetGroup(targets: [host], labels: ["cluster": cluster, "instance": cluster])]
        for record in state.members where record.state != .left && !state.isExpectedOffline(record.node) {
            let name = record.node.rawValue
            let labels = [
                "__metrics_path__": "/nodes/\(name)/metrics", "cluster": cluster, "instance": name, "node": name,
                "site": record.site.rawValue,
            ]
            groups.append(TargetGroup(targets: [host], labels: labels))
        }
        let json = String(decoding: try JSONEncoder().encode(groups), as: UTF8.self)
        return .init(.ok, json + "\n", type: "application/json")
    }
}

extension Subsystem {
    /// Gives this agent's metrics to the agent that Prometheus scrapes.
    package static func monitoring(_ registry: MetricsRegistry, replica: Replica) -> Subsystem {
        let route = Route(.nodeMetrics) { _, call in
            let caller = try call.request.callingNode()
            let viewer: Viewer = await replica.isFullReplica(caller) ? .agent : .worker(caller)
            let response = HTTPListener.Response.metrics(
                registry.render(),
                for: await replica.state.visibility(for: viewer)
            )
            return .with { $0.text = response.text }
        }
        return Subsystem("monitoring", routes: [route])
    }
}

extension Method<WireNodeMetricsRequest, WireNodeMetricsReply> {
    /// Asks an agent for its own metrics.
    static let nodeMetrics = Self(.nodeMetrics, routing: .local, permission: .node, on: .node)
}
