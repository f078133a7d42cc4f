import ClusterState
import ControlMessages
import Foundation
import JobModel
import Methods
import Replication
import SwiftProtobuf
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Control

/// What users are told about routes that an ingress node cannot serve, or has not protected yet.
@Suite(.timeLimit(.minutes(5)))
struct IngressCheckTests {
    /// The state of a cluster with the ingress nodes x and y, and with a service that has these routes.
    private static func with(route: String, _ body: (ClusterState, ServiceView) async throws -> Void) async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let agent = agents[0]
            _ = try await agent.ask(.networkSet, .with { $0.enabled = true })
            var request = WireServiceApplyRequest()
            request.document.name = "shop.yaml"
            let keys = "service: shop\nimage: docker://shop:1\nport: 8080\nresources: {cpus: 0.1, memory: 64MiB}\n"
            request.document.content = Data((keys + "route: \(route)\n").utf8)
            _ = try await ClusterBench.oncePossible { [request] in try await agent.ask(.serviceApply, request) }
            var state = await agent.replica.state
            for (index, name) in ["x", "y"].enumerated() {
                var registration = NodeRegistration(
                    node: NodeID(rawValue: name),
                    member: UInt64(index + 101),
                    site: SiteID(rawValue: "north"),
                    address: "192.0.2.\(index + 1):7420",
                    vcpus: 1,
                    memory: .gibibytes(1),
                    speaks: ClusterState.newestVersion,
                    time: .epoch
                )
                registration.labels = [NodeRecord.ingressLabel]
                let refusal = state.apply(.node(.registerNode(registration))).refusal
                try #require(refusal == nil)
            }
            try await body(state, #require(state.services.first))
        }
    }

    /// Each node in `ports` answers, and those in `applied` have loaded all protections.
    private static func checks(
        _ state: ClusterState,
        _ ports: [String: UInt32],
        applied: Set<String> = []
    ) -> IngressChecks {
        IngressChecks(
            ask: { node, _ in
                guard let port = ports[node.rawValue] else { return nil }
                var reply = WireIngressStatusReply()
                reply.ownPorts = [port]
                reply.isApplied = applied.contains(node.rawValue)
                return reply
            },
            state: state
        )
    }

    @Test func `A TCP route on the proxies' own port is refused, left out or warned about`() async throws {
        try await Self.with(route: "{tcp: 80}") { state, service in
            let written = service.record.specification
            let taken = Self.checks(state, ["x": 80, "y": 80])
            let refusal = await failure {
                var file = written
                _ = try await taken.admit(&file, replacing: nil)
            }
            #expect(refusal?.code == .conflict)

            let cases: [(checks: IngressChecks, existing: ServiceView?, routeCount: Int, warningCount: Int)] = [
                (taken, nil, 0, 1), (Self.checks(state, [:]), nil, 0, 1), (taken, service, 1, 1),
                (Self.checks(state, ["x": 80, "y": 8000]), nil, 1, 1),
                (Self.checks(state, ["x": 8000, "y": 8000]), nil, 1, 0),
            ]
            for one in cases {
                var converted = written
                converted.labels = [Label(key: JobSpecification.projectLabel, value: "compose/shop")]
                let warnings = try await one.checks.admit(&converted, replacing: one.existing)
                #expect(converted.service?.routes.count == one.routeCount)
                #expect(warnings.count == one.warningCount, "\(warnings)")
            }
        }
    }

    @Test func `A protected service is settled only when every ingress node has confirmed that`() async throws {
        try await Self.with(route: "{host: a.test, allow: 192.0.2.0/24}") { state, service in
            var wire = service.wire(in: state)
            wire.isSettled = true
            #expect(wire.protections == ["http://a.test/": "allow"])
            let both: [String: UInt32] = ["x": 80, "y": 80]
            #expect(await Self.checks(state, both, applied: ["x", "y"]).confirmed(wire) == wire)
            let silent = Self.checks(state, ["x": 80], applied: ["x"])
            for checks in [silent, Self.checks(state, both, applied: ["x"])] {
                let shown = await checks.confirmed(wire)
                #expect(!shown.isSettled && shown.protectionWarning.contains("node y"))
            }
            var file = service.record.specification
            let warnings = try await silent.admit(&file, replacing: service)
            #expect(warnings.contains { $0.contains("node y") })
        }
    }
}
