import ClusterState
import ControlMessages
import Foundation
import JobModel
import LinuxSystem
import Methods
import NIO
import Raft
import Replication
import Storage
import SubsystemCore
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Certificates
@testable import Cluster
@testable import Jobs
@testable import Peers
@testable import Scaling

/// An owned node runs its owner's jobs, and whoever has its key can neither read nor change anything else.
@Suite(.timeLimit(.minutes(5)))
struct OwnedNodeTests {
    /// The member `a` with another user's work, and the node `bo--x`.
    private struct Scene {
        static let name = NodeID(rawValue: "bo--x")
        static let identity = PeersInMemoryNetwork.identity(name)

        let bench: ClusterBench
        let member: ClusterAgent
        let owned: ClusterAgent
        let work: PlantedWork

        static func with(_ body: (Scene) async throws -> Void) async throws {
            try await ClusterBench.with(["a"]) { bench, agents in
                let work = try await PlantedWork(on: agents[0], checkpointCopies: 1)
                _ = try await agents[0].ask(.accessOwner, .with { $0.rule.user = "bo" })
                let owned = try await bench.agent(name.rawValue, seeds: ["a"])
                try await ClusterBench.until { await agents[0].replica.state.node(name)?.state == .active }
                try await body(Scene(bench: bench, member: agents[0], owned: owned, work: work))
            }
        }

        func submit(_ keys: String, as user: PeerIdentity = PlantedWork.stranger) async throws -> JobID {
            let text = "{\(keys), image: docker://i:1, command: [work], resources: {cpus: 0.1}}"
            let request = WireJobSubmitRequest.with {
                ($0.document.name, $0.document.content, $0.allowInfeasible) = ("job.yaml", Data(text.utf8), true)
            }
            return JobID(rawValue: try await member.ask(.jobSubmit, request, as: user).id)
        }

        /// A job of the owner that runs on the owned node.
        func running() async throws -> JobID {
            let id = try await submit("name: own, env: {KEY: value}, constraints: {labels: {godwit-owner: bo}}")
            try await ClusterBench.until { await owned.replica.state.job(id)?.state == .running }
            return id
        }

        /// The refusal of each command; empty for one that is accepted.
        func propose(_ commands: [Command]) async throws -> [String] {
            let request = try WireViewProposeRequest.with {
                $0.commands = try commands.map { Data(try StateCoding.encode($0)) }
            }
            return try await member.ask(.viewPropose, request, as: Self.identity).outcomes.map(\.refusalCode)
        }
    }

    @Test func `It runs its owner's job from a view that has nothing of other users and no key`() async throws {
        try await Scene.with { scene in
            let theirs = try await scene.submit("name: zq7more, constraints: {node: bo--x}", as: PlantedWork.owner)
            let id = try await scene.running()
            let (view, state) = await (scene.owned.replica.state, scene.member.replica.state)
            #expect(view.jobs.map(\.id) == [id] && state.job(theirs)?.assignedNode == nil)
            let text = String(decoding: try StateCoding.encode(view), as: UTF8.self)
            #expect(!scene.work.isLeaked(by: text, afterSending: []), "\(text)")
            #expect(!view.checkpointKeys.isEmpty && view.keyring == nil && view.audit.isEmpty)
            #expect(view.checkpointKeys.allSatisfy { $0.secret.bytes.isEmpty && $0.recipients.isEmpty })
            #expect(await !scene.member.replica.status.membership.contains(scene.owned.replica.member))
            _ = try await scene.member.ask(.jobCancel, .with { $0.job = .named("own") }, as: PlantedWork.stranger)
            try await ClusterBench.until { await scene.member.replica.state.job(id)?.state == .cancelled }
        }
    }

    @Test func `No method gives it a byte of another user's work, or changes that`() async throws {
        try await Scene.with { scene in
            let (member, work) = (scene.member, scene.work)
            let methods = WireMethod.allCases.compactMap { try? member.assembly.routes.route(of: $0).method.number }
            let before = await member.replica.state
            // Some refusals take seconds, in case the caller's state is newer.
            await withDiscardingTaskGroup { group in
                for method in methods {
                    for request in PrivacyTests.plainRequests + PrivacyTests.requests(naming: work.id) {
                        group.addTask {
                            let told = await PrivacyTests().answer(method, request, member, as: Scene.identity)
                            #expect(!work.isLeaked(by: told, afterSending: [work.id]), "\(method) \(request): \(told)")
                            #expect(method.isOpenToOwnedNodes || told.hasPrefix("refused forbidden"), "\(method)")
                        }
                    }
                }
            }
            let after = await member.replica.state
            #expect(after.jobs.map(\.id) == before.jobs.map(\.id) && after.access == before.access)
            #expect(after.job(JobID(rawValue: work.id))?.state == .running)
        }
    }

    @Test func `It may say nothing of other jobs or nodes, and claim no service of the cluster`() async throws {
        try await Scene.with { scene in
            let (own, theirs, now) = (try await scene.running(), JobID(rawValue: scene.work.id), WallClock.now())
            let (state, first) = (await scene.member.replica.state, Incarnation(rawValue: 1))
            let told = scene.owned.assembly.cluster.registrar.registration(in: state)
            func registering(_ change: (inout NodeRegistration) -> Void) -> Command {
                var registration = told
                change(&registration)
                return .node(.registerNode(registration))
            }
            let refused: [Command] = [
                .job(.exited(job: theirs, incarnation: first, exit: .lost, consumed: nil, time: now)),
                .job(.exited(job: own, incarnation: first, exit: .lost, consumed: nil, time: now + .seconds(86400))),
                .job(.exited(job: own, incarnation: first, exit: .lost, consumed: .seconds(Int64.max), time: now)),
                .job(.requestCancel(job: theirs, grace: nil, by: UserID(rawValue: "bo"), time: now)),
                .job(.assign(job: theirs, node: Scene.name, reason: "", time: now)),
                .node(.nodeLeft(NodeDeparture(node: scene.member.node, time: now))),
                .trust(.auditEntry(by: "node:bo--x", what: "Made up.", time: now, reason: nil)),
                registering { $0.owner = nil }, registering { $0.owner?.user = UserID(rawValue: "zq7owner") },
                registering { $0.role = .gateway }, registering { $0.address = "192.0.2.1:7420" },
                registering { $0.labels.append(NodeRecord.issuerLabel) }, registering { $0.labels = [] },
                registering { $0.site = SiteID(rawValue: "west") }, registering { $0.memory = .bytes(.max) },
            ]
            for (command, code) in zip(refused, try await scene.propose(refused)) { #expect(code != "", "\(command)") }
            let claim = registering { $0.owner?.account = AccountID(rawValue: "zq7lab") }
            #expect(try await scene.propose([claim]) == [""])
            #expect(await scene.member.replica.state.node(Scene.name)?.owner == NodeOwner(user: UserID(rawValue: "bo")))
        }
    }

    @Test func `It passes on only what its owner has signed`() async throws {
        try await Scene.with { scene in
            let link = scene.bench.network.link(of: Scene.name, member: .init(rawValue: 1), directory: PeerDirectory())
            func pass(as user: PeerIdentity, isSigned: Bool) async throws -> RPCFailure? {
                let signed = try Method.jobList.payload(.init(), signedBy: PlainSigner(identity: user))
                let request = RPCRequest(method: .jobList, payload: isSigned ? signed : ByteBuffer(), peer: user)
                let call = ForwardedCall(request: request, streaming: .unary, target: .leader, deadline: nil)
                return await failure { try await link.forward(call, to: scene.member.node, answering: OneAnswer()) }
            }
            // Members may then speak in anybody's name.
            try await scene.member.replica.propose(
                .access(.setGates([.unsignedActs], closed: false, by: nil, time: .epoch))
            )
            #expect(try await pass(as: PlantedWork.stranger, isSigned: true) == nil)
            #expect(try await pass(as: PlantedWork.stranger, isSigned: false)?.code == .forbidden)
            for other in [ClusterAgent.user, PeersInMemoryNetwork.identity(scene.member.node), Scene.identity] {
                #expect(try await pass(as: other, isSigned: true)?.code == .forbidden, "\(other)")
            }
        }
    }

    @Test(arguments: ["rule", "disabled", "revoked"])
    func `It is refused once its owner is`(how: String) async throws {
        try await Scene.with { scene in
            let (ada, bo, now) = (UserID(rawValue: "ada"), UserID(rawValue: "bo"), WallClock.now())
            switch how {
            case "rule":
                _ = try await scene.member.ask(.accessOwner, .with { ($0.rule.user, $0.remove) = ("bo", true) })
            case "disabled":
                _ = try await scene.member.ask(.userDisable, .init(textFormatString: "name: 'bo' force: true"))
            default:
                let subject = ClusterState::Revocation.Subject.identity("spiffe://flock/user/\(bo)")
                try await scene.member.replica.propose(.trust(.revoke(.init(subject, by: ada, time: now))))
            }
            try await ClusterBench.until { await scene.owned.replica.leader == nil }
            #expect(await failure { _ = try await scene.propose([]) }?.code == .forbidden)
        }
    }

    @Test func `It runs the jobs of an account only while an administrator allows that`() async throws {
        try await Scene.with { scene in
            let (member, cy) = (scene.member, PlantedWork.user("cy"))
            _ = try await member.ask(.accountSet, .with { ($0.account.name, $0.account.members) = ("team", ["cy"]) })
            let keys = "constraints: {labels: {godwit-owner: bo}}"
            let first = try await scene.submit("name: first, \(keys)", as: cy)
            let elsewhere = try await scene.submit("name: elsewhere, constraints: {node: nowhere}", as: cy)
            // Placement has passed over them once a later job runs.
            let own = try await scene.running()
            #expect(await member.replica.state.job(first)?.assignedNode == nil)
            _ = try await member.ask(.accessOwner, .with { ($0.rule.user, $0.rule.account) = ("bo", "team") })
            try await ClusterBench.until { await scene.owned.replica.state.job(first)?.state == .running }
            #expect(await scene.owned.replica.state.job(elsewhere) == nil)

            _ = try await member.ask(.accessOwner, .with { $0.rule.user = "bo" })
            let second = try await scene.submit("name: second, \(keys)", as: cy)
            let assign = Command.job(.assign(job: second, node: Scene.name, reason: "", time: WallClock.now()))
            #expect(try await member.replica.propose(assign).refusal?.message.contains("another user's") == true)
            _ = try await member.ask(.jobCancel, .with { $0.job = .named("first") }, as: cy)
            try await ClusterBench.until { await member.replica.state.job(first)?.state == .cancelled }
            try await ClusterBench.until { await scene.owned.replica.state.jobs.map(\.id) == [own] }
        }
    }

    @Test func `Its certificate is renewed as that of an owned node, and of nothing else`() async throws {
        try await Scene.with { scene in
            let (now, folder) = (WallClock.now(), scene.bench.folder + "/issuer")
            let authority = try CertificateAuthority.create(cluster: Scene.identity.cluster, now: now)
            try authority.save(to: folder)
            let issuer = CertificateIssuer(
                node: scene.member.node,
                folders: IssuerFolders(configured: folder),
                replica: scene.member.replica,
                revocations: RevocationList(),
                logger: scene.member.base.logger,
                now: { now }
            )
            let member = try authority.issueNode(Scene.name, site: SiteID(rawValue: "coast"), role: .worker, now: now)
            let pending = try PendingCertificate(of: member, for: Scene.identity)
            func renew(_ identity: PeerIdentity) async throws -> PeerIdentity {
                let old = CertificateSummary(
                    identity: identity,
                    serial: "1",
                    issuedAt: now - .seconds(3000),
                    notAfter: now + .seconds(600)
                )
                let answer = try await issuer.signRenewal(pending.request, from: identity, old)
                return try pending.completed(with: answer, now: now).identity
            }
            #expect(try await renew(Scene.identity) == Scene.identity)
            #expect(await failure { _ = try await renew(member.identity) }?.message.contains("known as owned") == true)
        }
    }

    @Test func `The leader takes no output of other users' jobs from an owner's machine`() async throws {
        try await Scene.with { scene in
            let (member, own, now) = (scene.member, try await scene.running().rawValue, WallClock.now())
            var settings = ClassSettings(name: "bo--p", site: SiteID(rawValue: "coast"))
            (settings.owner, settings.provider, settings.via) = (UserID(rawValue: "bo"), "none", [Scene.name])
            (settings.vcpus, settings.memory, settings.maximum) = (VCPUCount(1), .gibibytes(1), 1)
            let (name, by) = (settings.machineName(0), UserID(rawValue: "bo"))
            try await member.replica.propose([
                .machine(.setClass(settings, cluster: Scene.identity.cluster, draw: "00", by: by, time: now)),
                .machine(.scale(.start, name: settings.name, count: 1, by: by, time: now)),
            ])
            let machine = try #require(await member.replica.state.machines[name])
            let link = scene.bench.network.link(
                of: member.node,
                member: member.replica.member,
                directory: member.directory
            )
            let (facts, logger) = (member.base.settings.nodeInfo, member.base.logger)
            let signer = PlainSigner(identity: PeersInMemoryNetwork.identity(member.node))
            let certifier = Certifier(
                nodeInfo: facts,
                replica: member.replica,
                link: link,
                signer: signer,
                logger: logger
            ) { now }
            var means = ScalingDependencies(
                nodeInfo: facts,
                replica: member.replica,
                link: link,
                certifier: certifier,
                logger: logger
            ) { now }
            let folder = scene.bench.folder + "/leader"
            means.output = OutputFolders(stateFolder: folder)
            func fetch(keeping kept: [WireKeptOutput]) async -> RPCFailure? {
                let routes = [
                    Route(.keptOrder) { _, _ in .with { $0.outputs = kept } },
                    Route(streaming: .outputFetch) { [theirs = scene.work.id] _, replies in
                        for job in [theirs, own] {
                            try await replies.send(.with { ($0.job, $0.file, $0.content) = (job, "log", Data([1])) })
                        }
                    },
                ]
                let table = RouteTable(routes, directory: PeerDirectory(), metrics: member.base.metrics)
                scene.bench.network.attach(table, as: name, member: .init(rawValue: 1))
                return await failure { try await OutputFetch(means).fetch(from: machine) }
            }
            let theirs = scene.work.id
            for (id, job, user) in [(theirs, theirs, "zq7owner"), (own, own, "zq7owner"), (theirs, own, "bo")] {
                let kept = WireKeptOutput.with { ($0.id, $0.job, $0.user) = ("\(id)-0", job, user) }
                #expect(await fetch(keeping: [kept])?.code == .forbidden, "\(kept)")
            }
            #expect(await fetch(keeping: []) == nil)
            #expect(try FileSystem.list(folder + "/logs") == [own])
        }
    }

    @Test func `Only its owner and administrators manage it`() async throws {
        try await Scene.with { scene in
            func cordon(_ node: String, as user: PeerIdentity) async -> RPCFailure? {
                await failure { _ = try await scene.member.ask(.nodeCordon, .with { $0.node = node }, as: user) }
            }
            #expect(await cordon("a", as: PlantedWork.stranger)?.code == .forbidden)
            #expect(await cordon("bo--x", as: PlantedWork.owner)?.code == .forbidden)
            #expect(await cordon("bo--x", as: PlantedWork.stranger) == nil)
            let invite = WireInviteRequest.with { $0.role = "worker" }
            let refusal = await failure { _ = try await scene.member.ask(.invite, invite, as: PlantedWork.stranger) }
            #expect(refusal?.code == .forbidden)
        }
    }

    @Test func `A name says whose node it can be, and a client trusts only its own`() {
        let owners = ["bo--x", "a--b--c", "a-b--c-1", "bo-x", "a---b"].map { NodeID(rawValue: $0).owner?.rawValue }
        #expect(owners == ["bo", "a--b", "a-b", nil, nil])
        #expect(PlantedWork.stranger.mayCall(Scene.identity) && !ClusterAgent.user.mayCall(Scene.identity))
    }
}
