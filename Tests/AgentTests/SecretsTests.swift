import AgentMessages
import SubsystemCore
import JobModel
import ClusterState
import ControlMessages
import Foundation
import LinuxSystem
import Logging
import Methods
import NIO
import Placement
import Raft
import Storage
import SwiftProtobuf
import Synchronization
import TLS
import Telemetry
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Control
@testable import Files
@testable import Jobs
@testable import Peers
@testable import Replication
@testable import Secrets

/// Who has, gets and sees the secrets of a job, while voters and disks come and go.
@Suite(.timeLimit(.minutes(5)))
struct SecretsTests {
    private static let value = "hunter2-of-the-coast"
    private static let flock = ClusterID(rawValue: "flock")

    private static func user(_ name: String, _ right: AccessRole) -> PeerIdentity {
        .user(cluster: flock, user: UserID(rawValue: name), right: right)
    }

    private static func node(_ agent: ClusterAgent) -> PeerIdentity {
        .node(cluster: flock, site: SiteID(rawValue: "coast"), node: agent.node, role: .worker)
    }

    private static func with(
        votesAfter settle: Duration = .seconds(3600),
        _ body: (ClusterBench) async throws -> Void
    ) async throws {
        let bench = ClusterBench(voterPlan: VoterPlan(stabilizationTime: settle))
        do { try await body(bench) } catch {
            await bench.end()
            throw error
        }
        await bench.end()
    }

    private static func disk(_ name: String, _ bench: ClusterBench) async throws -> StateStore {
        try FileSystem.createFolder("\(bench.folder)/\(name)", mode: 0o700)
        return try await StateStore.open(folder: "\(bench.folder)/\(name)/state").store
    }

    private static func files(of name: String, _ bench: ClusterBench, hold text: String) throws -> Bool {
        let folder = "\(bench.folder)/\(name)/state"
        return try FileSystem.list(folder).filter { !$0.hasSuffix("-shm") }.contains {
            try Data(contentsOf: URL(filePath: "\(folder)/\($0)")).range(of: Data(text.utf8)) != nil
        }
    }

    private static func submit(
        _ name: String,
        to agent: ClusterAgent,
        on node: String,
        value: String = value
    ) async throws -> JobID {
        let request = WireJobSubmitRequest.with {
            let document = """
                {name: \(name), image: {rootfs: /r}, command: [work], resources: {cpus: 0.1, memory: 64MiB},
                 env: {EMPTY: "", TOKEN: \(value)}, constraints: {node: \(node)}}
                """
            ($0.document.content, $0.idempotencyKey) = (Data(document.utf8), name)
        }
        return JobID(rawValue: try await ClusterBench.oncePossible { try await agent.ask(.jobSubmit, request).id })
    }

    /// Waits for the job's container there, which must have the values.
    private static func expectRunning(_ job: JobID, on agent: ClusterAgent) async throws {
        try await ClusterBench.until {
            let state = await agent.replica.state.job(job)?.state
            return state == .running || state == .failed
        }
        let key = try #require(agent.host.running.first { $0.job == job })
        let environment = agent.host.container(key)?.plan.specification.environment ?? []
        #expect(environment.filter { !$0.name.hasPrefix("GODWIT_") }.map(\.value) == ["", value])
    }

    private static func opens(_ job: JobID, _ agent: ClusterAgent) async -> Bool {
        let state = await agent.replica.state
        return state.job(job).flatMap { agent.base.keys.decryptValues(of: $0, in: state) } == ["", value]
    }

    @Test func `Only the node that runs a job is given its secrets`() async throws {
        try await Self.with { bench in
            let a = try await bench.agent("a")
            let (b, c) = (try await bench.agent("b", seeds: ["a"]), try await bench.agent("c", seeds: ["a"]))
            let (job, other) = (
                try await Self.submit("one", to: a, on: "b"), try await Self.submit("two", to: a, on: "c")
            )
            try await Self.expectRunning(job, on: b)
            try await Self.expectRunning(other, on: c)
            let log = String(decoding: try await c.store.load().entries.flatMap(\.command), as: UTF8.self)
            #expect(log.contains("TOKEN") && !log.contains(Self.value))
            #expect(await !Self.opens(job, c))
            func key(_ job: JobID, _ asking: ClusterAgent) async throws -> Data {
                try await ClusterBench.oncePossible {
                    try await a.ask(
                        .checkpointKey,
                        .with { ($0.job, $0.number) = (job.rawValue, 1) },
                        as: Self.node(asking)
                    ).secret
                }
            }
            #expect(try await key(job, b) != key(other, c))
            #expect(await failure { _ = try await key(job, c) }?.code == .forbidden)
            let question = WireJobEnvironmentRequest.with { $0.job = job.rawValue }
            for caller in [Self.node(c), ClusterAgent.user] {
                #expect(
                    await failure { _ = try await a.ask(.jobEnvironment, question, as: caller) }?.code == .forbidden
                )
            }
            _ = try await a.ask(.jobCancel, .with { $0.job.nameOrID = "one" })
            #expect(await failure { _ = try await key(job, b) }?.code == .forbidden)
        }
    }

    private static func store(_ value: String, as name: String, with agent: ClusterAgent) async throws {
        let request = WireSecretSetRequest.with { ($0.name, $0.value) = (name, Data(value.utf8)) }
        _ = try await ClusterBench.oncePossible { try await agent.ask(.secretSet, request) }
    }

    @Test func `A stored secret goes only to the node of a job that names it, and only its owner has a say`()
        async throws
    {
        try await Self.with { bench in
            let a = try await bench.agent("a")
            let (b, c) = (try await bench.agent("b", seeds: ["a"]), try await bench.agent("c", seeds: ["a"]))
            for name in ["word", "other"] { try await Self.store(Self.value, as: name, with: a) }
            let request = WireJobSubmitRequest.with {
                $0.document.content = Data(
                    "{name: a, image: {rootfs: /r}, command: [work], secrets: [word], constraints: {node: b}}".utf8
                )
            }
            let job = try await ClusterBench.oncePossible { try await a.ask(.jobSubmit, request).id }
            try await ClusterBench.until { await a.replica.state.job(JobID(rawValue: job))?.state == .running }
            let question = WireJobSecretsRequest.with { $0.job = job }
            #expect(try await a.ask(.jobSecrets, question, as: Self.node(b)).values == ["word": Data(Self.value.utf8)])
            for caller in [Self.node(c), ClusterAgent.user] {
                #expect(await failure { _ = try await a.ask(.jobSecrets, question, as: caller) }?.code == .forbidden)
            }
            let file = WireFileFetchRequest.with { ($0.job, $0.sha256) = (job, String(repeating: "a", count: 64)) }
            #expect(await failure { _ = try await a.ask(.fileFind, file, as: Self.node(b)) }?.code == .notFound)
            #expect(await failure { _ = try await a.ask(.fileFetch, file, as: Self.node(c)) }?.code == .forbidden)

            let (bo, removal) = (Self.user("bo", .submit), WireSecretRemoveRequest.with { $0.name = "word" })
            #expect(try await a.ask(.secretList, .init(), as: bo).secrets.isEmpty)
            #expect(await failure { _ = try await a.ask(.secretRemove, removal, as: bo) }?.code == .notFound)
            let theft = WireSecretRemoveRequest.with { ($0.name, $0.user) = ("word", "ada") }
            #expect(await failure { _ = try await a.ask(.secretRemove, theft, as: bo) }?.code == .forbidden)
            let large = String(repeating: "x", count: SecretUse.byteLimit + 1)
            #expect(await failure { try await Self.store(large, as: "large", with: a) }?.code == .invalid)
            #expect(try await a.ask(.secretRemove, removal).secrets.map(\.name) == ["other"])
        }
    }

    @Test func `A start waits for a leader to give the environment, and fails when no voter has it`() async throws {
        let bench = try await Bench.started()
        await bench.stop()
        let answers = Mutex<[RPCFailure.Code?]>([.notFound, nil, .unavailable, .unavailable])
        try await bench.start(unsealed: { record in
            if case let code?? = answers.withLock({ $0.popLast() }) { throw RPCFailure(code, "no key") }
            return record.specification
        })
        #expect(try await bench.job(bench.running()).incarnation.rawValue == 1)
        let lost = try await bench.submit(Bench.specification("lost") { $0.retries.limit = 0 })
        #expect(try await bench.until(lost, "it fails") { $0.state == .failed }.message.contains("no key"))
        await bench.stop()
    }

    @Test func `An agent that starts without a leader keeps its container, and has no secret on its own`() async throws
    {
        try await Self.with { bench in
            let (a, before) = (try await bench.agent("a"), try await bench.agent("b", seeds: ["a"]))
            let job = try await Self.submit("one", to: a, on: "b")
            try await Self.expectRunning(job, on: before)
            await before.replica.saveSnapshot()
            for agent in [a, before] { await agent.kill() }
            let b = try await bench.agent("b", seeds: ["a"], store: before.store, host: before.host)
            let question = WireJobShowRequest.with { $0.job.nameOrID = "one" }
            #expect(try await b.ask(.jobShow, question).specificationJson.contains("(sealed)"))
            #expect(b.host.running.map(\.job) == [job])
            _ = try await bench.agent("a", store: a.store)
            try await ClusterBench.until { try await b.ask(.jobShow, question).specificationJson.contains(Self.value) }
        }
    }

    @Test func `A node may publish only its own public key, and only a valid one`() async throws {
        try await Self.with { bench in
            let (a, b) = (try await bench.agent("a"), try await bench.agent("b", seeds: ["a"]))
            let zeros = [UInt8](repeating: 0, count: 32).base64
            let tries: [(ClusterAgent, String, RPCFailure.Code)] = [
                (a, b.base.keys.publicKey, .forbidden), (b, zeros, .invalid), (b, "", .invalid),
            ]
            for (owner, key, code) in tries {
                let request = WireSealingKeyRequest.with {
                    ($0.member, $0.publicKey) = (owner.replica.member.rawValue, key)
                }
                #expect(await failure { _ = try await a.ask(.sealingKey, request, as: Self.node(b)) }?.code == code)
            }
            #expect(await a.replica.state.publicEncryptionKey(of: a.replica.member.rawValue) == a.base.keys.publicKey)
        }
    }

    @Test func `Values are shown to the owner and to administrators, and count when a submission is repeated`()
        async throws
    {
        try await Self.with { bench in
            let a = try await bench.agent("a")
            let job = try await Self.submit("one", to: a, on: "a")
            _ = try await a.ask(.accessGates, .with { ($0.gates, $0.open) = (["privacy"], true) })
            for (caller, sees) in [
                (Self.user("ada", .submit), true), (Self.user("bo", .admin), true), (Self.user("ada", .read), false),
                (Self.user("bo", .submit), false),
            ] {
                let shown = try await a.ask(.jobShow, .with { $0.job.nameOrID = "one" }, as: caller).specificationJson
                #expect(
                    shown.contains("TOKEN") && shown.contains(Self.value) == sees && shown.contains("(hidden)") != sees
                )
            }
            #expect(!JobSecrets.showsSecrets(of: await a.replica.state.job(job), to: Self.node(a)))
            #expect(try await Self.submit("one", to: a, on: "a") == job)
            #expect(
                await failure { _ = try await Self.submit("one", to: a, on: "a", value: "other") }?.code == .conflict
            )
        }
    }

    @Test func `A node can open the secrets before it votes, so they outlive the leader`() async throws {
        try await Self.with(votesAfter: .zero) { bench in
            let a = try await bench.agent("a")
            let job = try await Self.submit("one", to: a, on: "d")
            let (b, c) = (try await bench.agent("b", seeds: ["a"]), try await bench.agent("c", seeds: ["a"]))
            try await ClusterBench.until {
                let groups = [await b.replica.status.membership, await c.replica.status.membership]
                return groups.allSatisfy { $0.voters.count == 3 && !$0.isJoint }
            }
            await a.kill()
            try await Self.expectRunning(job, on: try await bench.agent("d", seeds: ["b", "c"]))
        }
    }

    @Test func `The only voter passes the secrets to its successor`() async throws {
        try await Self.with { bench in
            let a = try await bench.agent("a")
            let job = try await Self.submit("one", to: a, on: "d")
            let b = try await bench.agent("b", seeds: ["a"])
            try await ClusterBench.until { await a.replica.state.node(b.node)?.state == .active }
            _ = try await a.assembly.departure.leave(by: UserID(rawValue: "ada"), abandonsCheckpoints: false)
            await a.kill()
            #expect(await Self.opens(job, b))
        }
    }

    @Test func `A demoted voter loses its key shares, also on disk, and never gets the next key`() async throws {
        try await Self.with { bench in
            let a = try await bench.agent("a")
            let job = try await Self.submit("one", to: a, on: "a")
            try await Self.store(Self.value, as: "word", with: a)
            let b = try await bench.agent("b", seeds: ["a"], store: Self.disk("b", bench))
            // Two nodes need one voter, so the plan takes this vote back.
            try await bench.settle([a, b])
            try await ClusterBench.until { try await b.store.lastErasure() > 0 }
            try await ClusterBench.until { await b.replica.state.job(job)?.sealedEnvironment?.key ?? 0 > 1 }
            try await ClusterBench.until { await b.replica.state.secrets.all.first?.key ?? 0 > 1 }
            let state = await b.replica.state
            #expect(state.secrets.all.map { a.base.keys.decryptValue(of: $0, in: state) } == [Array(Self.value.utf8)])
            #expect(await b.replica.state.checkpointKeys.allSatisfy { b.base.keys.decrypt($0) == nil })
            #expect(try Self.files(of: "b", bench, hold: #""recipient":"\#(a.base.keys.publicKey)"#))
            #expect(try !Self.files(of: "b", bench, hold: #""recipient":"\#(b.base.keys.publicKey)"#))
            #expect(await Self.opens(job, a))
        }
    }

    @Test func `A voter whose key file is lost gets the secrets back, even when it leads`() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { bench, agents in
            let job = try await Self.submit("one", to: agents[0], on: "d")
            await agents[2].kill()
            try FileSystem.removeAll("\(bench.folder)/c/sealing.key")
            let c = try await bench.agent("c", seeds: ["a"], store: agents[2].store)
            #expect(c.base.keys.publicKey != agents[2].base.keys.publicKey)
            await agents[0].replica.transferLeadership(to: c.replica.member)
            try await ClusterBench.until { await Self.opens(job, c) }
        }
    }

    @Test func `A cluster that is recovered from a node without a vote says what it lacks, and a voter's key mends it`()
        async throws
    {
        try await Self.with { bench in
            let a = try await bench.agent("a")
            let store = try await Self.disk("b", bench)
            var b = try await bench.agent("b", seeds: ["a"], store: store)
            let job = try await Self.submit("one", to: a, on: "d")
            try await ClusterBench.until { await b.replica.state.job(job) != nil }
            for agent in [a, b] { await agent.kill() }
            try await store.close()
            let reopened = try await Self.disk("b", bench)
            let recovery = try ClusterRecovery(await reopened.load(), with: .all)
            #expect(a.base.keys.undecryptableJobsMessage(in: recovery.state) == nil)
            let lack = try #require(b.base.keys.undecryptableJobsMessage(in: recovery.state))
            #expect(
                lack.contains("of one") && lack.contains("sealing.key of node a") && lack.contains("sealing-old.key")
            )
            try await reopened.resetHistory(
                recovery.initialBatch(
                    lineage: 7,
                    member: RaftMemberID(rawValue: 9),
                    keyring: .random(),
                    now: WallClock.now()
                )
            )
            b = try await bench.agent("b", store: reopened)
            #expect(await b.assembly.subsystems.problems().map(\.message).contains(lack))
            let shown = try await b.ask(.jobShow, .with { $0.job.nameOrID = "one" })
            #expect(shown.specificationJson.contains("(sealed)"))
            let later = try await Self.submit("later", to: b, on: "d")
            await b.kill()
            try await reopened.close()

            try FileSystem.move("\(bench.folder)/a/sealing.key", to: "\(bench.folder)/b/sealing-old.key")
            b = try await bench.agent("b", store: Self.disk("b", bench))
            for one in [job, later] { #expect(await Self.opens(one, b)) }
            #expect(await !b.assembly.subsystems.problems().map(\.message).contains(lack))
        }
    }

    /// A store whose cluster has a node of the first release.
    private static func mixedDisk(_ bench: ClusterBench) async throws -> StateStore {
        let store = try await disk("a", bench)
        let replica = try await Replica(
            store: store,
            metrics: AgentMetrics(registry: MetricsRegistry()),
            logger: Logger(label: "a") { _ in CapturedLog() }
        )
        for (name, member, speaks) in [("old", 1, 6), ("a", replica.member.rawValue, StateVersion.newest)] {
            let registration = NodeRegistration(
                node: NodeID(rawValue: name),
                member: member,
                site: SiteID(rawValue: "coast"),
                role: .worker,
                address: "\(name):7420",
                vcpus: 2,
                memory: .gibibytes(4),
                speaks: speaks,
                isReady: true,
                time: WallClock.now()
            )
            try await replica.propose(.node(.registerNode(registration)))
        }
        await replica.close()
        return store
    }

    @Test func `Plaintext of an old release is erased when the state has been migrated`()
        async throws
    {
        try await Self.with { bench in
            let a = try await bench.agent("a", store: Self.mixedDisk(bench))
            let job = JobID(rawValue: "oneaaaaaaaaa")
            let specification = Bench.specification("one") {
                $0.environment = [.init(name: "EMPTY", value: ""), .init(name: "TOKEN", value: Self.value)]
                $0.constraints.nodes = [NodeID(rawValue: "c")]
            }
            let submission = Submission(
                id: job,
                specification: specification,
                submitter: Bench.user,
                time: a.base.now()
            )
            try await ClusterBench.until { await !a.replica.state.checkpointKeys.isEmpty }
            #expect(try await a.replica.propose(.job(.submit(submission))).refusal == nil)
            let key = try #require(await a.replica.state.checkpointKeys.last)
            let digits = String(decoding: try StateCoding.encode(key.secret), as: UTF8.self)
            let b = try await bench.agent("b", seeds: ["a"], store: Self.disk("b", bench))
            try await ClusterBench.until { await b.replica.state.job(job) != nil }
            for text in [Self.value, digits] { #expect(try Self.files(of: "b", bench, hold: text)) }

            let loss = NodeCommand.nodeLost(node: NodeID(rawValue: "old"), reason: "", time: WallClock.now())
            try await a.replica.propose(.node(loss), in: a.replica.leadingTerm)
            for (name, agent) in [("a", a), ("b", b)] {
                try await ClusterBench.until { try await agent.store.lastErasure() == 2 }
                for text in [Self.value, digits] { #expect(try !Self.files(of: name, bench, hold: text)) }
            }
            #expect(a.base.keys.decrypt(await a.replica.state.checkpointKey(key.number))?.secret == key.secret)
            let c = try await bench.agent("c", seeds: ["a"])
            try await Self.expectRunning(job, on: c)
            let question = WireCheckpointKeyRequest.with { ($0.job, $0.number) = (job.rawValue, key.number) }
            let refusal = await failure { _ = try await a.ask(.checkpointKey, question, as: Self.node(c)) }
            #expect(refusal?.code == .forbidden, "the job has no checkpoint under the key of all jobs")
        }
    }

    private static func submitPrivate(to agent: ClusterAgent, text: String = "in-text") async throws -> JobID {
        let document = """
            {name: two, image: {rootfs: /r}, command: [work, "-p${A}"], expandCommand: true, env: {A: in-env},
             files: [{text: \(text), to: /a}, {from: "https://a.invalid/b?in-query", to: /b}], constraints: {node: b}}
            """
        let request = WireJobSubmitRequest.with {
            ($0.document.content, $0.idempotencyKey) = (Data(document.utf8), "k")
        }
        return JobID(rawValue: try await ClusterBench.oncePossible { try await agent.ask(.jobSubmit, request).id })
    }

    @Test func `Inline texts and queries are as private as the environment`() async throws {
        try await Self.with { bench in
            let (a, b) = (try await bench.agent("a"), try await bench.agent("b", seeds: ["a"]))
            let job = try await Self.submitPrivate(to: a)
            try await ClusterBench.until { await b.replica.state.job(job)?.state == .running }
            let key = try #require(b.host.running.first)
            #expect(b.host.container(key)?.plan.specification.command == ["work", "-pin-env"])
            let log = String(decoding: try await b.store.load().entries.flatMap(\.command), as: UTF8.self)
            let question = WireJobShowRequest.with { $0.job.nameOrID = "two" }
            let own = try await a.ask(.jobShow, question).specificationJson
            let others = try await a.ask(.jobShow, question, as: Self.user("bo", .read)).specificationJson
            for value in ["in-env", "in-text", "in-query"] {
                #expect(own.contains(value) && !others.contains(value) && !log.contains(value))
            }
            #expect(log.contains("a.invalid") && others.contains("https://a.invalid/b?(hidden)"))
            #expect(try await Self.submitPrivate(to: a) == job)
            #expect(await failure { _ = try await Self.submitPrivate(to: a, text: "other") }?.code == .conflict)
        }
    }

    @Test func `Texts that an earlier release left plain are encrypted and erased, and stay out of the archive`()
        async throws
    {
        try await Self.with { bench in
            let a = try await bench.agent("a", store: Self.disk("a", bench))
            var job = JobSpecification(name: "old", kind: .batch, image: .rootFolder(path: "/r"))
            job.files.inputs = [InputFile(.text(Self.value), target: "/a")]
            let id = JobID(rawValue: "k3v9x2m4q7ab")
            let owner = UserID(rawValue: "ada")
            let submission = Submission(id: id, specification: job, submitter: owner, time: WallClock.now())
            try await a.replica.propose(.job(.submit(submission)))
            try await ClusterBench.until { try await a.store.lastErasure() > 0 }
            #expect(try !Self.files(of: "a", bench, hold: Self.value))
            var state = await a.replica.state
            #expect(state.job(id).flatMap { a.base.keys.decryptValues(of: $0, in: state) } == [Self.value])

            _ = try await a.ask(.jobCancel, .with { $0.job.nameOrID = "old" })
            try await ClusterBench.until { await a.replica.state.job(id)?.state == .cancelled }
            state = await a.replica.state
            var limits = state.limits
            limits.endedJobs = 0
            _ = state.apply(.job(.configure(limits)))
            let archived = state.apply(.job(.archive)).acceptance?.archived.first?.record as? JobRecord
            #expect(archived?.hasRedactedFields == true && archived?.sealedEnvironment == nil)
        }
    }

    @Test func `A ciphertext decrypts only unchanged, and for its recipient, purpose and job`() throws {
        let (own, other) = (
            try EncryptionKeyPair(secret: SecureRandom.bytes(32)), try EncryptionKeyPair(secret: SecureRandom.bytes(32))
        )
        let box = try EncryptionKeyPair.encrypt([1, 2, 3], for: own.publicKey, purpose: "p")
        #expect(own.decrypt(box, purpose: "p") == [1, 2, 3])
        #expect(own.decrypt(box, purpose: "q") == nil && other.decrypt(box, purpose: "p") == nil)
        for index in box.indices {
            var changed = box
            changed[index] ^= 0x80
            #expect(own.decrypt(changed, purpose: "p") == nil && own.decrypt(Array(box[..<index]), purpose: "p") == nil)
        }
        let key = DecryptedKey(number: 1, secret: SecretBytes(try SecureRandom.bytes(32)))
        for values in [[""], ["", "ü\n", ""]] {
            let sealed = try key.encrypt(values, of: JobID(rawValue: "one"))
            #expect(key.decryptValues(in: sealed, of: JobID(rawValue: "one")) == values)
            #expect(key.decryptValues(in: sealed, of: JobID(rawValue: "two")) == nil)
        }
    }
}
