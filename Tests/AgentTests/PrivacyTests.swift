import ClusterState
import ControlMessages
import Foundation
import HTTPServer
import JobModel
import Methods
import NIO
import Replication
import SwiftProtobuf
import TLS
import Telemetry
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Monitoring
@testable import Peers

/// With the setting `privacy`, a user with the submit role learns nothing about the work of others.
@Suite(.timeLimit(.minutes(5)))
struct PrivacyTests {
    private let bo = PlantedWork.stranger

    /// Keeps the first message of an answer, and ends a stream there.
    private struct FirstAnswer: RPCSink {
        let kept = OneAnswer()
        func reply(_ bytes: ByteBuffer) { kept.reply(bytes) }
        func send(_ bytes: ByteBuffer) async throws {
            kept.reply(bytes)
            throw CancellationError()
        }
    }

    /// Requests for any message type: a text in one of the first fields, alone or as a `JobReference`.
    static func requests(naming text: String) -> [[UInt8]] {
        func field(_ number: UInt8, _ bytes: [UInt8]) -> [UInt8] { [number << 3 | 2, UInt8(bytes.count)] + bytes }
        return (1...5).map { field($0, Array(text.utf8)) } + [field(1, field(1, Array(text.utf8)))]
    }

    /// Requests that name no work: nothing, a node, each flag or limit, and a page with the ended jobs.
    static let plainRequests: [[UInt8]] =
        [[], [0x08, 1, 0xA0, 1, 1], [0x08, 1, 0xA0, 1, 100]] + (1...5).map { [$0 << 3, 100] } + requests(naming: "a")

    func answer(
        _ method: WireMethod,
        _ bytes: [UInt8],
        _ agent: ClusterAgent,
        as peer: PeerIdentity
    ) async -> String {
        let (sink, request) = (FirstAnswer(), RPCRequest(method: method, payload: ByteBuffer(bytes: bytes), peer: peer))
        var text = ""
        do { try await agent.handler.handle(RPCCall(request: request, deadline: nil, sink: sink)) } catch {
            text = (error as? RPCFailure).map { "refused \($0.code) \($0.message) \($0.reason.job as Any)" } ?? ""
        }
        // One character for each byte, so that no byte before a marker can join its first letter.
        return text
            + (sink.kept.bytes?.readableBytesView.map { $0 < 128 ? String(UnicodeScalar($0)) : "?" }.joined() ?? "")
    }

    @Test func `No method gives a byte of the marker to a user of another account`() async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let (agent, work) = (agents[0], try await PlantedWork(on: agents[0]))
            let methods = WireMethod.allCases.compactMap { try? agent.assembly.routes.route(of: $0).method }
                .filter { [.anyRole, .user(.read), .user(.call), .user(.submit)].contains($0.permission) }.map(\.number)
            // The same requests do show the work to an auditor, so this test can fail.
            var telling: Set<WireMethod> = []
            for method in methods {
                for request in Self.plainRequests {
                    let told = await answer(method, request, agent, as: bo)
                    #expect(!work.isLeaked(by: told, afterSending: []), "\(method) \(request): \(told)")
                    let read = await answer(method, request, agent, as: PlantedWork.user(bo.commonName, .readOwn))
                    #expect(!work.isLeaked(by: read, afterSending: []), "\(method) \(request): \(read)")
                    let audited = await answer(method, request, agent, as: PlantedWork.user("eve", .read))
                    if work.isLeaked(by: audited, afterSending: []) { telling.insert(method) }
                }
            }
            let lists: Set<WireMethod> = [
                .jobList, .jobWatch, .nodeShow, .clusterEvents, .checkpointList, .serviceList, .sharesShow, .accessShow,
                .siteRuleList,
            ]
            #expect(lists.subtracting(telling).isEmpty)
            for (position, reference) in work.references.enumerated() {
                // A message may name the array of a task that was sent.
                let sent = work.references[...position].flatMap { [$0, String($0.prefix { $0 != "[" })] }
                for method in methods {
                    for request in Self.requests(naming: reference) {
                        let told = await answer(method, request, agent, as: bo)
                        #expect(!work.isLeaked(by: told, afterSending: sent), "\(method) \(reference): \(told)")
                    }
                }
            }
            #expect(await agent.replica.state.job(JobID(rawValue: work.id))?.state == .running)
        }
    }

    @Test func `The role call gets no metrics`() async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let client = PlantedWork.user("eve", .call)
            for path in [["metrics"], ["targets"], ["nodes", "a", "metrics"]] {
                let reply = await agents[0].assembly.monitoring.respond(
                    to: .init(path: path, host: "a", client: client)
                )
                #expect(reply.text.contains("--role read"))
            }
        }
    }

    @Test func `A hidden job is refused in the same words as a missing one`() async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let (agent, work) = (agents[0], try await PlantedWork(on: agents[0]))
            let methods = WireMethod.allCases.compactMap { try? agent.assembly.routes.route(of: $0).method }
            for method in methods
            where [.anyJob, .ownJob, .jobOutput].contains(method.scope) && method.permission != .node {
                for hidden in ["zq7job", "zq7ended", "zq7service", work.id, String(work.id.prefix(6))] {
                    let missing = String(repeating: "f", count: hidden.count)
                    for (one, other) in zip(Self.requests(naming: hidden), Self.requests(naming: missing)) {
                        let expected = await answer(method.number, other, agent, as: bo)
                        guard expected.hasPrefix("refused notFound") else { continue }
                        let told = await answer(method.number, one, agent, as: bo)
                        #expect(told.replacingOccurrences(of: hidden, with: missing) == expected, "\(method.number)")
                    }
                }
            }
        }
    }

    @Test func `Metrics name only the jobs of the caller`() async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let (agent, work) = (agents[0], try await PlantedWork(on: agents[0]))
            func get(_ path: [String], as client: PeerIdentity) async -> String {
                await agent.assembly.monitoring.respond(to: .init(path: path, host: "a:7443", client: client)).text
            }
            for path in [["metrics"], ["nodes", "a", "metrics"]] {
                try await ClusterBench.until { await get(path, as: PlantedWork.owner).contains(#"user="zq7owner""#) }
                #expect(!work.isLeaked(by: await get(path, as: bo), afterSending: []))
            }
            let problem = Problem(Reason(.secretsProblem), message: "The environment of zq7job is too long.")
            let plain = LocalEndpoint(registry: agent.base.registry, state: { await agent.replica.state }) { [problem] }
            for path in ["metrics", "health"] {
                let text = await plain.respond(to: .init(path: [path], host: "a", client: nil)).text
                #expect(!text.isEmpty && !work.isLeaked(by: text, afterSending: []))
            }
        }
    }

    @Test func `A name means the caller's own job, also an archived one, and sharing only shows`() async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let (agent, work) = (agents[0], try await PlantedWork(on: agents[0]))
            func owner(of name: String, as peer: PeerIdentity) async throws -> String {
                try await agent.ask(.jobShow, .with { $0.job = .named(name) }, as: peer).job.user
            }
            for name in ["zq7job", "zq7ended"] {
                _ = try await agent.ask(
                    .jobSubmit,
                    .with { $0.document = PlantedWork.document("name: \(name)") },
                    as: bo
                )
                #expect(try await owner(of: name, as: bo) == "bo")
                #expect(try await owner(of: "zq7owner/\(name)", as: ClusterAgent.user) == "zq7owner")
            }
            let ambiguous = await failure { _ = try await owner(of: "zq7job", as: ClusterAgent.user) }
            #expect(ambiguous?.reason.code == .ambiguousName)
            #expect(ambiguous?.message.contains("bo/zq7job, zq7owner/zq7job") == true)
            _ = try await agent.ask(
                .accountSet,
                .with { ($0.account.name, $0.account.members) = ("other", ["zq7owner"]) }
            )
            #expect(try await owner(of: "zq7ended", as: PlantedWork.owner) == "zq7owner")
            #expect(try await owner(of: "bo/zq7ended", as: PlantedWork.owner) == "bo")
            let cancel = WireJobCancelRequest.with { $0.job = .named("bo/zq7ended") }
            #expect(
                await failure { _ = try await agent.ask(.jobCancel, cancel, as: PlantedWork.owner) }?.code == .forbidden
            )
            #expect(await failure { _ = try await owner(of: work.id, as: bo) }?.code == .notFound)
        }
    }

    @Test func `An unsigned request through a worker does not become that of an auditor`() async throws {
        try await RightsBench.with { rights in
            _ = try await rights.running("theirs", on: rights.leader)
            let request = RPCRequest(method: .jobList, payload: ByteBuffer(), peer: bo)
            let sink = OneAnswer()
            try await rights.worker.handler.handle(RPCCall(request: request, deadline: nil, sink: sink))
            #expect(try Method.jobList.reply(#require(sink.bytes)).jobs.isEmpty)
        }
    }

    @Test func `A user over the rate waits, is refused when too many wait, and does not slow others`() throws {
        let (limiter, now, ada) = (RequestLimiter(), ContinuousClock.now, UserID(rawValue: "ada"))
        let delays = try (1...12).map { _ in try limiter.begin(for: ada, perSecond: 1, now: now) }
        #expect(delays == Array(repeating: .zero, count: 10) + [.seconds(1), .seconds(2)])
        let refusal = #expect(throws: RPCFailure.self) { try limiter.begin(for: ada, perSecond: 1, now: now) }
        #expect(refusal?.reason.code == .rateLimited)
        #expect(try limiter.begin(for: UserID(rawValue: "bo"), perSecond: 1, now: now) == .zero)
        let later = now + .seconds(60)
        for _ in 12..<RequestLimiter.openLimit { _ = try limiter.begin(for: ada, perSecond: 1000, now: later) }
        #expect(throws: RPCFailure.self) { try limiter.begin(for: ada, perSecond: 1000, now: later) }
        limiter.end(for: ada, now: later)
        #expect(try limiter.begin(for: ada, perSecond: 1000, now: later) == .zero)
    }
}
