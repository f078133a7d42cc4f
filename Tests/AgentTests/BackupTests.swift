import AgentConfiguration
import ClusterState
import ControlMessages
import Foundation
import JobModel
import LinuxSystem
import Methods
import Storage
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import Agent
@testable import AgentTestSupport
@testable import Cluster
@testable import Jobs
@testable import Peers
@testable import Replication
@testable import Secrets

/// A backup and its key bring back a cluster whose voters have lost their disks.
@Suite(.timeLimit(.minutes(5)))
struct BackupTests {
    private static let value = "hunter2-of-the-coast"

    private static func backup(asking agent: ClusterAgent) async throws -> WireClusterBackup {
        let secret = try SecureRandom.bytes(EncryptionKeyPair.byteCount)
        let request = try WireClusterBackupRequest.with {
            $0.publicKey = Data(try EncryptionKeyPair(secret: secret).publicKey)
            $0.withRecords = true
        }
        let replies = try await ClusterBench.oncePossible { try await agent.listen(.clusterBackup, request) }
        var backup = WireClusterBackup()
        (backup.content, backup.privateKey) = (try #require(replies.first), Data(secret))
        backup.content.state = Data(replies.flatMap(\.state))
        backup.content.recordPages = replies.flatMap(\.recordPages)
        return backup
    }

    private static func restore(
        _ backup: WireClusterBackup,
        as name: String,
        in folder: String,
        probing nodes: [String] = ["a", "b"]
    ) async throws {
        var configuration = AgentConfiguration(role: .worker)
        configuration.folders.state = folder
        let identity = PeersInMemoryNetwork.identity(NodeID(rawValue: name))
        var output = ""
        func write(_ text: String) { output += text }
        try await AgentProgram.restore(backup, as: identity, configuration, write: write) { _, addresses in
            // The warnings must come before the confirmation.
            #expect(output.contains("since the backup will run again"))
            #expect(output.contains("lose their restriction to sites"))
            #expect(addresses.map(\.node.rawValue).sorted() == nodes)
        }
    }

    @Test func `A job starts with its secret after a restore, once the old leases have expired`() async throws {
        try await ClusterBench.with(["a", "b"], fencing: ClusterBench.shortFencing) { bench, agents in
            let document = """
                {name: one, image: {rootfs: /r}, command: [work], resources: {cpus: 0.1, memory: 64MiB},
                 env: {TOKEN: \(Self.value)}}
                """
            let request = WireJobSubmitRequest.with {
                ($0.document.content, $0.idempotencyKey) = (Data(document.utf8), "1")
            }
            let job = JobID(
                rawValue: try await ClusterBench.oncePossible { try await agents[0].ask(.jobSubmit, request).id }
            )
            try await ClusterBench.until { await agents[0].replica.state.job(job)?.sealedEnvironment != nil }
            let backup = try await Self.backup(asking: agents[1])
            #expect(backup.content.stateBytes == backup.content.state.count && backup.content.warning.isEmpty)
            #expect(backup.content.state.range(of: Data(Self.value.utf8)) == nil, "an agent that forwards it sees this")
            let recipient = try EncryptionKeyPair(secret: [UInt8](backup.privateKey)).publicKey.base64
            #expect(await agents[0].replica.state.checkpointKeys.allSatisfy { !$0.recipients.contains(recipient) })
            for agent in agents { await agent.kill() }

            let folder = "\(bench.folder)/a"
            try FileSystem.removeAll("\(folder)/\(NodeKeyring.fileName)")
            try await Self.restore(backup, as: "a", in: folder)
            let began = bench.clock.now
            let (store, _) = try await StateStore.open(folder: folder + "/state")
            let restored = try await bench.agent("a", store: store)
            #expect(await restored.replica.state.lineage != 0)
            #expect(await restored.replica.state.audit.contains { $0.what.contains("Asked for a backup") })
            try await ClusterBench.until { !restored.host.running.isEmpty }
            #expect(began.duration(to: bench.clock.now) >= bench.fencing.lossDelay)
            let container = try #require(restored.host.running.first.flatMap(restored.host.container))
            // The other variables depend on whether the job had started before the backup.
            #expect(container.plan.specification.environment.first { $0.name == "TOKEN" }?.value == Self.value)
            await restored.kill()
            try await store.close()
        }
    }

    @Test func `Usage records and the audit log come back, and count once`() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let job = try await agents[0].submit("counted")
            try await agents[0].replica.propose(
                .job(.requestCancel(job: job, grace: .zero, by: UserID(rawValue: "ada"), time: agents[0].base.now()))
            )
            let request = WireUsageRequest.with { ($0.sinceUnixSeconds, $0.untilUnixSeconds) = (1, 8e9) }
            try await ClusterBench.until { try await agents[0].ask(.usage, request).total.jobs == 1 }
            let backup = try await Self.backup(asking: agents[0])
            await agents[0].kill()

            let folder = "\(bench.folder)/a"
            try FileSystem.removeAll("\(folder)/\(NodeKeyring.fileName)")
            try await Self.restore(backup, as: "a", in: folder, probing: ["a"])
            let (store, _) = try await StateStore.open(folder: folder + "/state")
            #expect(try await store.records.search(AuditQuery()).entries.contains { $0.what.contains("'counted'") })
            let restored = try await bench.agent("a", store: store)
            #expect(try await ClusterBench.oncePossible { try await restored.ask(.usage, request) }.total.jobs == 1)
            await restored.kill()
            try await store.close()
        }
    }

    @Test func `A service keeps its version and its encrypted environment`() async throws {
        try await ClusterBench.with(["a"]) { bench, agents in
            let document = """
                {service: shop, image: "docker://shop:1", port: 8080, resources: {cpus: 0.1, memory: 64MiB},
                 env: {TOKEN: \(Self.value)}}
                """
            let request = WireServiceApplyRequest.with { $0.document.content = Data(document.utf8) }
            _ = try await agents[0].ask(.networkSet, .with { $0.enabled = true })
            _ = try await ClusterBench.oncePossible { try await agents[0].ask(.serviceApply, request) }
            let backup = try await Self.backup(asking: agents[0])
            await agents[0].kill()

            let folder = "\(bench.folder)/a"
            try FileSystem.removeAll("\(folder)/\(NodeKeyring.fileName)")
            try await Self.restore(backup, as: "a", in: folder, probing: ["a"])
            let (store, _) = try await StateStore.open(folder: folder + "/state")
            let restored = try await bench.agent("a", store: store)
            // The handler can tell only if it decrypts the stored environment.
            let reply = try await ClusterBench.oncePossible { try await restored.ask(.serviceApply, request) }
            #expect(reply.change == "unchanged" && reply.version == 1)
            await restored.kill()
            try await store.close()
        }
    }

    @Test func `A restore that does not fit is refused, and overwrites nothing`() async throws {
        try await ClusterBench.with(["a", "b"]) { bench, agents in
            let (backup, folder) = (try await Self.backup(asking: agents[0]), bench.folder + "/new")
            func reason(_ backup: WireClusterBackup, as name: String = "b") async -> String {
                do { try await Self.restore(backup, as: name, in: folder) } catch { return "\(error)" }
                return "restored"
            }
            var (foreign, unreadable) = (backup, backup)
            (foreign.content.cluster, unreadable.content.state) = ("other", Data("{".utf8))
            #expect(await reason(foreign).contains("is of cluster other"))
            #expect(await reason(unreadable).contains("cannot read the state"))
            #expect(await reason(backup, as: "c").contains("not in the backup"))
            #expect(!FileSystem.exists(folder))
            #expect(await reason(backup) == "restored")
            #expect(await reason(try await Self.backup(asking: agents[0])).contains("never overwrites"))
            #expect(try FileSystem.read(folder + "/sealing-backup.key") == [UInt8](backup.privateKey))
            #expect(await failure { _ = try await agents[0].listen(.clusterBackup, .init()) }?.code == .invalid)
        }
    }
}
