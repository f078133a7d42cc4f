import AgentMessages
import ClusterState
import ControlMessages
import HTTPServer
import JobModel
import Methods
import NIO
import NIOHTTP1
import Placement
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Control
@testable import Jobs
@testable import Monitoring
@testable import Peers
@testable import Records
@testable import Replication

/// A worker has only a view, but its users get the leader's answers.
@Suite(.timeLimit(.minutes(5)))
struct WorkerRequestTests {
    private static let administrator = UserID(rawValue: "ada")
    private let privacy = PrivacyTests()

    private func userReads(of agent: ClusterAgent) -> [WireMethod] {
        let methods = WireMethod.allCases.compactMap { try? agent.assembly.routes.route(of: $0).method }
        return methods.filter { method in
            guard method.permission != .node, method.permission != .unenrolled else { return false }
            if case .namedNode = method.routing { return false }
            return method.effect == .read && method.routing != .local && method.streaming != .bidirectional
        }.map(\.number)
    }

    private func run(_ name: String, on agent: ClusterAgent, leader: ClusterAgent) async throws -> JobID {
        let id = try await leader.submit(name, on: agent.node)
        try await ClusterBench.until { await agent.replica.state.job(id)?.state == .running }
        return id
    }

    @Test func `Every read names the same work through a worker as on the leader`() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let work = try await PlantedWork(on: agents[0])
            let worker = try await bench.worker("w", seeds: ["a"])
            let named = PrivacyTests.requests(naming: "zq7job") + PrivacyTests.requests(naming: "zq7ended")
            for method in userReads(of: worker) {
                for request in [[], [0x08, 1, 0xA0, 1, 100], named[0], named[5], named[11]] {
                    let signer = PlainSigner(identity: ClusterAgent.user)
                    let signed = try SignedRequest.sign(ByteBuffer(bytes: request), of: method, by: signer)
                    // Replies contain times, so compare the refusals and the names in them.
                    func outline(from agent: ClusterAgent) async -> [String] {
                        let text = await privacy.answer(method, Array(buffer: signed), agent, as: ClusterAgent.user)
                        return text.hasPrefix("refused") ? [text] : work.references.filter { text.contains($0) }
                    }
                    let before = await outline(from: agents[0])
                    let answer = await outline(from: worker)
                    let after = await outline(from: agents[0])
                    #expect([before, after].contains(answer), "\(method) \(request)")
                }
            }
            let members = try await worker.ask(.clusterMembers, .init()).members
            #expect(members.map(\.membership) == ["voter", "worker"])
        }
    }

    @Test func `A worker's certificate gets nothing about other nodes' jobs`() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let leader = agents[0]
            let work = try await PlantedWork(on: leader)
            // The worker repeats each refused read until its timeout.
            let worker = try await ClusterBench.$leaderTimeout.withValue(.milliseconds(200)) {
                try await bench.worker("w", seeds: ["a"])
            }
            let identity = PeersInMemoryNetwork.identity(worker.node)
            try await leader.replica.propose(.access(.setGates([.unsignedActs], closed: true, by: nil, time: .epoch)))
            try await leader.replica.propose(.access(.allowVoters([leader.node], by: Self.administrator, time: .epoch)))
            for method in userReads(of: leader) + [.nodeShow, .nodeMetrics] {
                for request in [0, 2, 3].map({ PrivacyTests.plainRequests[$0] }) {
                    let own = await privacy.answer(method, request, leader, as: identity)
                    #expect(!work.isLeaked(by: own, afterSending: []), "\(method) \(request): \(own)")
                }
                let unsigned = await privacy.answer(method, [], worker, as: PlantedWork.user("eve", .read))
                #expect(!work.isLeaked(by: unsigned, afterSending: []), "\(method): \(unsigned)")
            }
            #expect(
                await failure { _ = try await leader.ask(.archiveFetch, .init(), as: identity) }?.code == .forbidden
            )
            #expect(await failure { _ = try await leader.ask(.recordFetch, .init(), as: identity) }?.code == .forbidden)
            var lookup = WireJobLookupRequest()
            lookup.job = work.id
            lookup.seesAll = true
            #expect(await failure { _ = try await leader.ask(.jobLookup, lookup, as: identity) }?.code == .notFound)
            let oldStatus = await privacy.answer(.status, [], worker, as: ClusterAgent.user)
            #expect(!oldStatus.hasPrefix("refused"))

            let scrape = HTTPListener.Request(path: ["targets"], host: "w:1", client: ClusterAgent.user)
            #expect(await worker.assembly.monitoring.respond(to: scrape).text.contains("reads-all-jobs=yes"))
            try await leader.replica.propose(.access(.setGates([.privacy], closed: false, by: nil, time: .epoch)))
            #expect(await worker.assembly.monitoring.respond(to: scrape).status == .ok)
        }
    }

    @Test func `Unsigned reads pass through a worker that is allowed to vote, or has the label`() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let leader = agents[0]
            _ = try await PlantedWork(on: leader)
            let worker = try await bench.worker("w", seeds: ["a"])
            try await leader.replica.propose(.access(.setGates([.unsignedActs], closed: true, by: nil, time: .epoch)))
            func list(as caller: PeerIdentity) async -> String {
                await privacy.answer(.jobList, [], worker, as: caller)
            }
            let certificate = PeersInMemoryNetwork.identity(worker.node)
            let scrape = HTTPListener.Request(path: ["targets"], host: "w:1", client: ClusterAgent.user)
            #expect(await list(as: PlantedWork.owner).contains("zq7job"))
            #expect(await !list(as: PlantedWork.stranger).contains("zq7job"))
            #expect(await !list(as: certificate).contains("zq7job"))
            #expect(await worker.assembly.monitoring.respond(to: scrape).status == .ok)

            try await leader.replica.propose(.access(.allowVoters([leader.node], by: Self.administrator, time: .epoch)))
            #expect(await list(as: PlantedWork.owner).contains("godwit node label w reads-all-jobs=yes"))

            let labels = [Label(key: "reads-all-jobs", value: "yes")]
            try await leader.replica.propose(
                .share(.labelNode(worker.node, labels: labels, by: Self.administrator, time: .epoch))
            )
            #expect(await list(as: PlantedWork.owner).contains("zq7job"))
            #expect(await list(as: certificate).contains("zq7job"))
            #expect(await worker.assembly.monitoring.respond(to: scrape).status == .ok)
        }
    }

    @Test func `A worker's assertion changes nothing, and gets no user's role`() async throws {
        var plan = VoterPlan(stabilizationTime: .zero)
        plan.standbys = 0
        try await ClusterBench.with(["a"], voterPlan: plan) { bench, agents in
            let leader = agents[0]
            let worker = try await bench.agent("c", seeds: ["a"])
            _ = try await bench.worker("w", seeds: ["a"])
            try await ClusterBench.until { await !leader.replica.isFullReplica(worker.node) }
            try await leader.replica.propose(
                .access(.setGates([.unsignedActs, .privacy], closed: true, by: nil, time: .epoch))
            )
            let signer = PlainSigner(identity: PeersInMemoryNetwork.identity(leader.node))
            let authenticator = Authenticator(node: leader.node, replica: leader.replica, signer: signer) { .epoch }
            func believedMethods() async -> Set<WireMethod> {
                let sender = PeersInMemoryNetwork.identity(worker.node)
                var believed: Set<WireMethod> = []
                for number in WireMethod.allCases {
                    guard let method = try? leader.assembly.routes.route(of: number).method else { continue }
                    let request = RPCRequest(method: number, payload: ByteBuffer(), peer: ClusterAgent.user)
                    let caller = try? await authenticator.caller(of: request, method, from: sender, isForHolder: true)
                    if method.effect != .read || method.scope == .jobOutput { #expect(caller?.0 == nil, "\(number)") }
                    if caller?.0 == ClusterAgent.user { believed.insert(number) }
                }
                return believed
            }
            #expect(await believedMethods().isEmpty)
            #expect(await leader.replica.state.viewer(ofWorker: worker.node).seesAll)
            try await leader.replica.propose(.access(.allowVoters([leader.node], by: Self.administrator, time: .epoch)))
            #expect(await believedMethods().isEmpty)
            #expect(await !leader.replica.state.viewer(ofWorker: worker.node).seesAll)
        }
    }

    @Test func `The ID of another node's job gives a worker neither its command nor a place in the view`() async throws
    {
        try await ClusterBench.with(["a"]) { bench, agents in
            let leader = agents[0]
            let foreign = try await JobID(rawValue: PlantedWork(on: leader).id)
            let worker = try await bench.worker("w", seeds: ["a"])
            let record = try #require(await worker.replica.job(foreign))
            #expect(record.node == leader.node)
            #expect(record.specification.command.isEmpty)
            #expect(record.specification.environment.isEmpty)
            #expect(record.specification.labels.isEmpty)
            #expect(record.sealedEnvironment == nil)

            let kept = KeptJobs(replica: leader.replica)
            #expect(await kept.allowed(among: [foreign], on: worker.node).isEmpty)
            #expect(await kept.allowed(among: [foreign], on: leader.node) == [foreign])
        }
    }

    @Test func `A worker that is chosen for a copy of a checkpoint keeps the job in its view`() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let leader = agents[0]
            let job = try await JobID(rawValue: PlantedWork(on: leader, checkpointCopies: 1).id)
            let worker = try await bench.worker("w", seeds: ["a"])
            try await ClusterBench.until { await worker.replica.state.job(job)?.involves(worker.node) == true }
            #expect(await KeptJobs(replica: leader.replica).allowed(among: [job], on: worker.node) == [job])
        }
    }

    @Test func `A job on a worker has its history, can be resized, and keeps its log when archived`() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let leader = agents[0]
            let worker = try await bench.worker("w", seeds: ["a"])
            let other = try await bench.worker("x", seeds: ["a"])
            let id = try await run("solver", on: worker, leader: leader)
            let logs = WireJobLogsRequest.with { $0.job = .named("solver") }
            worker.output.write("said")
            for agent in [leader, worker, other] {
                #expect(try await !agent.ask(.jobShow, .with { $0.job = logs.job }).recentDecisions.isEmpty)
                #expect(try await agent.ask(.jobExplain, .with { $0.job = logs.job }).silentNodes.isEmpty)
                #expect(try await agent.listen(.jobLogs, logs).flatMap(\.lines).count == 1)
                #expect(try await agent.ask(.nodeShow, .with { $0.node = "w" }).jobs.map(\.name) == ["solver"])
            }
            var resize = WireJobResizeRequest()
            resize.job = logs.job
            resize.vcpus = 1
            #expect(try await other.ask(.jobResize, resize).allocationVcpus == 1)
            #expect(await worker.replica.state.job(id)?.resources.pinnedAllocation == VCPUCount(1))

            var limits = await leader.replica.state.limits
            limits.endedJobs = 1
            try await leader.replica.propose(.job(.configure(limits)))
            _ = try await run("later", on: leader, leader: leader)
            for name in ["solver", "later"] { _ = try await other.ask(.jobCancel, .with { $0.job = .named(name) }) }
            try await ClusterBench.until { await worker.replica.state.job(id) == nil }
            for agent in [leader, worker, other] {
                #expect(try await agent.listen(.jobLogs, logs).flatMap(\.lines).count == 1)
            }
        }
    }

    @Test func `Without a leader a full replica answers, and without one a worker says what it lacks`() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { bench, agents in
            let worker = try await bench.worker("w", seeds: ["a"])
            _ = try await run("own", on: worker, leader: agents[0])
            _ = try await run("foreign", on: agents[2], leader: agents[0])
            for agent in agents[...1] { await agent.kill() }
            let whole = try await worker.ask(.jobList, .init())
            #expect(whole.jobs.map(\.name) == ["own", "foreign"])
            #expect(!whole.isPartialReply)

            await agents[2].kill()
            #expect(await failure { _ = try await worker.ask(.jobList, .init()) }?.code == .unavailable)
            #expect(await failure { _ = try await worker.ask(.datasetList, .init()) }?.code == .unavailable)
            let foreign = WireJobShowRequest.with { $0.job = .named("foreign") }
            #expect(await failure { _ = try await worker.ask(.jobShow, foreign) }?.code == .unavailable)
            let partial = try await worker.ask(.jobList, .with { $0.allowsPartial = true })
            #expect(partial.jobs.map(\.name) == ["own"])
            #expect(partial.isPartialReply)
            #expect(try await worker.ask(.status, .init()).isPartialReply)
            worker.output.write("said")
            #expect(try await worker.listen(.jobLogs, .with { $0.job = .named("own") }).flatMap(\.lines).count == 1)
        }
    }

    @Test func `A token does not change what workers know about users`() throws {
        let user = UserID(rawValue: "bo")
        var users = UserTable()
        users[user] = UserRecord(name: user)
        let hash = String(repeating: "a", count: 64)
        try users.add(
            UserKey(hash: hash, kind: .token, user: user, role: .read, created: .epoch, expires: .epoch + .seconds(9))
        )
        #expect(users.forWorkers { _ in true } == UserTable())
        users[user]?.isDisabled = true
        #expect(users.forWorkers { _ in false }[user]?.isDisabled == true)
    }
}
