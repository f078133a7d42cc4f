import ControlMessages
import Foundation
import HTTPServer
import JobModel
import LinuxSystem
import NIOHTTP1
import SwiftProtobuf
import Telemetry
import Testing

@testable import Agent
@testable import AgentTestSupport
@testable import Monitoring
@testable import TLS

/// What Prometheus gets from one agent about the whole cluster.
@Suite(.timeLimit(.minutes(5)))
struct MonitoringTests {
    private func user(of cluster: String) -> PeerIdentity {
        .user(cluster: ClusterID(rawValue: cluster), user: UserID(rawValue: "prometheus"), right: .read)
    }

    @Test func `One agent serves the cluster and every node to its users`() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            func get(_ path: String..., as client: PeerIdentity?) async -> HTTPListener.Response {
                await agents[1].assembly.monitoring.respond(to: .init(path: path, host: "b:7443", client: client))
            }
            let reader = user(of: "flock")
            let json = try JSONSerialization.jsonObject(with: Data(await get("targets", as: reader).text.utf8))
            let groups = try #require(json as? [[String: Any]])
            #expect(groups.allSatisfy { $0["targets"] as? [String] == ["b:7443"] })
            let paths = groups.map { ($0["labels"] as? [String: String])?["__metrics_path__"] }
            #expect(paths == [nil, "/nodes/a/metrics", "/nodes/b/metrics", "/nodes/c/metrics"])
            #expect(await get("metrics", as: reader).text.contains("\ngodwit_cluster_voters 3.0\n"))
            #expect(await get("nodes", "c", "metrics", as: reader).text.contains("godwit_deadlines_met_total"))
            #expect(await get("nodes", "z", "metrics", as: reader).status == .notFound)
            for stranger in [nil, user(of: "other")] {
                #expect(await get("nodes", "b", "metrics", as: stranger).status == .forbidden)
            }
            // Without a quorum, when the metrics matter most.
            for agent in [agents[0], agents[2]] { await agent.kill() }
            #expect(await get("nodes", "c", "metrics", as: reader).status == .serviceUnavailable)
            let series = #"{code="noQuorum",node="a",scope="cluster",severity="critical"} 1.0"#
            try await ClusterBench.until { await get("metrics", as: reader).text.contains(series) }
        }
    }

    @Test func `What is not known has no series`() {
        let gpu = WireDevice.with { ($0.name, $0.utilization, $0.memoryBytes) = ("A \"big\" one", -1, 8) }
        let nodes = ["alive", "lost"].map { state in
            WireNode.with { ($0.name, $0.site, $0.state, $0.gpus) = (state, "s", state, [gpu]) }
        }
        var scale = WireScaleReply()
        scale.classes = [.with { ($0.name, $0.currency, $0.dayBudget, $0.spentToday) = ("big", "EUR", 10, 2.5) }]
        scale.machines = [.with { ($0.className, $0.power) = ("big", "on") }]
        var services: [WireService] = [.with { $0.name = "db" }, .with { ($0.name, $0.user) = ("shop", "ada") }]
        services[1].load = .with { ($0.seconds, $0.requests) = (10, 25) }
        let text = ClusterMetrics(status: .init(), nodes: nodes, scale: scale, shares: .init(), services: services).text
        func series(_ name: String) -> [Substring] { text.split(separator: "\n").filter { $0.hasPrefix(name) } }
        #expect(
            series("godwit_gpu_memory_bytes") == [
                #"godwit_gpu_memory_bytes{gpu="0",model="A \"big\" one",node="alive",site="s"} 8.0"#
            ]
        )
        #expect(
            series("godwit_service_requests_per") == [
                #"godwit_service_requests_per_second{service="shop",user="ada"} 2.5"#
            ]
        )
        #expect(series("godwit_gpu_utilization").isEmpty && series("godwit_node_info").count == 2)
        #expect(
            series("godwit_class_budget") == [#"godwit_class_budget{class="big",currency="EUR",period="day"} 10.0"#]
        )
        #expect(text.contains(#"godwit_class_spent{class="big",currency="EUR",period="day"} 2.5"#))
        #expect(text.contains(#"godwit_class_machines{class="big",power="on"} 1.0"#))
    }

    @Test func `The server certificate outlasts a restart, and a lost key is reported`() throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "godwit-https-\(UUID())").path
        defer { try? FileSystem.removeAll(folder) }
        func fingerprint() throws -> String {
            try ServerCertificate(folder: folder, node: NodeID(rawValue: "a"), now: WallClock.now()).certificate
                .fingerprint
        }
        #expect(try fingerprint() == fingerprint())
        try FileSystem.removeAll(folder + "/https.key")
        let error = #expect(throws: TLSError.self) { try fingerprint() }
        #expect(error?.message.contains("delete https.key and https.crt") == true)
    }
}
