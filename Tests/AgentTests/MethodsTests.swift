import JobModel
import AgentMessages
import ClusterState
import ControlMessages
import Foundation
import Methods
import NIO
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Peers
@testable import Telemetry

/// An assembled agent answers every method as its declaration says.
@Suite(.timeLimit(.minutes(5)))
struct MethodsTests {
    private static let ofAgents = Set(100..<140).union([625]).union(297...300).union(372...376).union([380, 460]).union(
        450...454
    )
    .union([446, 447, 483, 512, 513, 570])
    /// A forward is the router's own, and agents in memory have no certificates, and no output on a disk.
    private static let routed = WireMethod.allCases.filter {
        ![.unspecified, .forward, .renew, .trustFetch, .keyLookup, .authorityShare].contains($0)
            && ![.outputOffer, .outputOfferRead, .outputFind, .copiedLogs].contains($0)
    }

    @Test func `Every method of the contract has a route, which streams where the contract says so`() async throws {
        let contract = URL(filePath: #filePath).appending(path: "../../../proto/methods.proto").standardized
        let lines = try String(contentsOf: contract, encoding: .utf8).split(separator: "\n")
        try await ClusterBench.with(["a"]) { _, agents in
            for number in Self.routed {
                let method = try agents[0].assembly.routes.route(of: number).method
                let line = try #require(
                    lines.first { $0.hasPrefix("  METHOD_") && $0.contains("= \(number.rawValue);") }
                )
                #expect((method.streaming != .unary) == line.contains("-> stream of"), "\(line)")
                #expect((method.permission == .node) == Self.ofAgents.contains(number.rawValue), "\(line)")
            }
        }
    }

    @Test func `Users are told why until a starting agent lets them in`() async throws {
        let inner = RecordingService()
        let gate = AgentReadiness { ["Node c refuses this agent: it is of old."] }
        let routes = RouteTable(
            inner.routes,
            directory: PeerDirectory(),
            readiness: gate,
            metrics: AgentMetrics(registry: MetricsRegistry())
        )
        let request = RPCRequest(method: .status, payload: ByteBuffer(), peer: ClusterAgent.user)
        let call = RPCCall(request: request, deadline: nil, sink: OneAnswer())
        #expect(routes.answerInline(request) == nil)
        let refusal = await failure { try await routes.handle(call) }
        #expect(refusal?.code == .unavailable)
        #expect(refusal?.message.contains("has not found its cluster yet") == true)
        #expect(refusal?.message.contains("Node c refuses this agent") == true)
        #expect(inner.calls.isEmpty)
        gate.markReady()
        #expect(routes.answerInline(request) != nil)
        try await routes.handle(call)
        #expect(inner.calls.count == 1)
    }

    @Test func `What goes on for as long as somebody listens is known, also when it is passed on`() async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            func isLongRunning(_ method: WireMethod, _ message: some SwiftProtobuf.Message) throws -> Bool {
                let payload = ByteBuffer(bytes: try message.serializedBytes() as [UInt8])
                return agents[0].handler.isLongRunning(
                    RPCRequest(method: method, payload: payload, peer: ClusterAgent.user)
                )
            }
            let (following, reading) = (WireJobLogsRequest.with { $0.follow = true }, WireJobLogsRequest())
            #expect(try isLongRunning(.jobWatch, WireJobWatchRequest()))
            #expect(try isLongRunning(.jobLogs, following))
            #expect(try !isLongRunning(.jobLogs, reading))
            #expect(try !isLongRunning(.jobCheckpoint, WireJobCheckpointRequest()))
            for logs in [following, reading] {
                let forward = try WireForwardRequest.with {
                    $0.method = UInt32(WireMethod.jobLogs.rawValue)
                    $0.payload = try logs.serializedData()
                }
                #expect(try isLongRunning(.forward, forward) == logs.follow)
            }
        }
    }
}
