import JobModel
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
    private static let ofAgents = Set(100..<140).union(297...300).union(372...376).union([380])
    /// A forward is the router's own, and a network in memory has no certificates to renew.
    private static let routed = WireMethod.allCases.filter {
        ![.unspecified, .forward, .renew, .trustFetch].contains($0)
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
                #expect((method.flow != .once) == line.contains("-> stream of"), "\(line)")
                #expect((method.right == .node) == Self.ofAgents.contains(number.rawValue), "\(line)")
            }
        }
    }

    /// Whatever is not named here is refused to them, so a new method is closed until somebody decides otherwise.
    private static let forReaders: Set<WireMethod> = [
        .datasetList, .datasetShow, .lineage,
        .functionList, .functionShow, .functionCallList, .functionCallShow, .functionNotify,
        .serviceList, .serviceShow, .siteRuleList, .guestList, .scaleShow,
        .echo, .status, .nodeList, .nodeShow, .jobPlan, .jobList, .jobShow, .jobWatch, .jobExplain, .jobLogs, .jobGraph,
        .clusterMembers, .clusterVoters, .sharesShow, .clusterEvents, .revocationList, .authorityList, .checkpointList,
        .checkpointShow, .accessShow, .siteList, .siteShow, .siteTrace, .networkShow,
        .siteRoutes, .siteLinks, .packetTrace, .jobSearch, .jobRows, .overview, .changes,
        .tokenCreate, .tokenList, .tokenRevoke, .userShow, .auditSearch, .usage,
    ]
    private static let forNewcomers: Set<WireMethod> = [.enrol, .sessionOpen, .loginOptions, .login]
    private static let forSubmitters = forReaders.union([
        .datasetGrant, .datasetRevoke, .datasetRelease, .datasetWithdraw, .datasetRemove,
        .datasetOpen, .datasetUpload, .datasetScan, .datasetCommit, .datasetDownload, .datasetSearch,
        .datasetWithdrawFiles,
        .volumeList, .volumeShow, .volumeCreate, .volumeResize, .volumeRemove,
        .workspaceOpen, .workspaceList, .workspaceShow, .workspaceStop,
        .jobSubmit, .jobCheckpoint, .jobRestore, .jobResize, .jobCancel, .jobMigrate, .jobSteer, .checkpointVerify,
        .checkpointExport, .checkpointImport, .checkpointRemove, .portOpen, .portConnect, .jobRestart, .jobTrigger,
        .jobExec, .serviceApply, .servicePlan, .serviceChange, .functionApply, .functionChange, .functionCall,
        .secretSet, .secretList, .secretRemove, .fileUpload, .imageFind,
        .invite, .invitationList, .invitationRevoke, .nodeCordon, .nodeDrain, .nodeUndrain, .nodeRemove,
        .scaleSet, .scaleAct, .keptList, .keptFetch, .keptRetry, .keptDiscard, .functionResultList,
        .functionResultFetch,
    ])

    @Test(arguments: UserRight.roles + [.readOwn])
    func `A right opens its methods and no other`(right: UserRight) async throws {
        let open =
            right == .admin
            ? Set(Self.routed.filter { !Self.ofAgents.contains($0.rawValue) && !Self.forNewcomers.contains($0) })
            : right == .submit ? Self.forSubmitters : Self.forReaders
        let user = PeerIdentity.user(cluster: ClusterID(rawValue: "flock"), user: UserID(rawValue: "bo"), right: right)
        try await expect(open, for: user)
    }

    @Test func `A newcomer may ask for a credential and nothing else`() async throws {
        let uri = "spiffe://flock/site/coast/node/large-1/newcomer/00ff"
        try await expect(Self.forNewcomers, for: PeerIdentity(uri: uri, organizationalUnit: "newcomer"))
    }

    @Test func `The holder of an invitation may ask for a credential and nothing else`() async throws {
        let uri = "spiffe://flock/invitation/0123456789ab"
        try await expect(Self.forNewcomers, for: PeerIdentity(uri: uri, organizationalUnit: "invitee"))
    }

    @Test func `An owned node may ask for what its jobs need and nothing else`() async throws {
        let open: Set<WireMethod> = [
            .viewFollow, .viewPropose, .viewArchive, .tunnel, .peerPing, .propose, .jobEnvironment, .jobSecrets,
            .checkpointKey, .fileFind, .fileFetch, .imageOffer, .copyFetch, .migrationFetch, .migrationPages,
            .migrationFrames,
        ]
        try await expect(open, for: PeersInMemoryNetwork.identity(NodeID(rawValue: "bo--x")))
    }

    private func expect(_ open: Set<WireMethod>, for peer: PeerIdentity) async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            if peer.owner != nil { _ = try await agents[0].ask(.accessOwner, .init()) }
            for number in Self.routed {
                // No message begins so: a call that is let in ends when it is read.
                let request = RPCRequest(method: number, payload: ByteBuffer(bytes: [0xFF]), peer: peer)
                let refusal = await failure {
                    try await agents[0].handler.handle(RPCCall(request: request, deadline: nil, sink: OneAnswer()))
                }
                #expect(refusal?.code == (open.contains(number) ? .invalid : .forbidden), "\(number)")
            }
        }
    }

    @Test func `Users are told why until a starting agent lets them in`() async throws {
        let inner = RecordingService()
        let gate = AgentReadiness { ["Node c refuses this agent: it is of old."] }
        let routes = RouteTable(
            inner.routes,
            directory: PeerDirectory(),
            gate: gate,
            metrics: AgentMetrics(registry: MetricsRegistry())
        )
        let request = RPCRequest(method: .status, payload: ByteBuffer(), peer: ClusterAgent.user)
        let call = RPCCall(request: request, deadline: nil, sink: OneAnswer())
        #expect(routes.answerAtOnce(request) == nil)
        let refusal = await failure { try await routes.handle(call) }
        #expect(refusal?.code == .unavailable)
        #expect(refusal?.message.contains("has not found its cluster yet") == true)
        #expect(refusal?.message.contains("Node c refuses this agent") == true)
        #expect(inner.calls.isEmpty)
        gate.open()
        #expect(routes.answerAtOnce(request) != nil)
        try await routes.handle(call)
        #expect(inner.calls.count == 1)
    }

    @Test func `What goes on for as long as somebody listens is known, also when it is passed on`() async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            func isEndless(_ method: WireMethod, _ message: some SwiftProtobuf.Message) throws -> Bool {
                let payload = ByteBuffer(bytes: try message.serializedBytes() as [UInt8])
                return agents[0].handler.isEndless(
                    RPCRequest(method: method, payload: payload, peer: ClusterAgent.user)
                )
            }
            let (following, reading) = (WireJobLogsRequest.with { $0.follow = true }, WireJobLogsRequest())
            #expect(try isEndless(.jobWatch, WireJobWatchRequest()))
            #expect(try isEndless(.jobLogs, following))
            #expect(try !isEndless(.jobLogs, reading))
            #expect(try !isEndless(.jobCheckpoint, WireJobCheckpointRequest()))
            for logs in [following, reading] {
                let forward = try WireForwardRequest.with {
                    $0.method = UInt32(WireMethod.jobLogs.rawValue)
                    $0.payload = try logs.serializedData()
                }
                #expect(try isEndless(.forward, forward) == logs.follow)
            }
        }
    }
}
