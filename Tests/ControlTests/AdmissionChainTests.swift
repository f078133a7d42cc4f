import ClusterState
import ControlMessages
import JobModel
import NIO
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Control

/// Which checks each way into the cluster runs, and in which order.
@Suite(.timeLimit(.minutes(5)))
struct AdmissionChainTests {
    private static let ada = UserID(rawValue: "ada")

    private struct NoReplies: RPCSink {
        func reply(_ bytes: ByteBuffer) {}
        func send(_ bytes: ByteBuffer) async throws {}
    }

    private var call: RPCCall {
        let peer = PeerIdentity.user(cluster: ClusterID(rawValue: "flock"), user: Self.ada, right: .admin)
        let request = RPCRequest(method: .jobSubmit, payload: ByteBuffer(), peer: peer)
        return RPCCall(request: request, deadline: nil, sink: NoReplies())
    }

    /// A job that adds a Linux capability which no node allows.
    private func privilegedJob() throws -> JobSpecification {
        let text = ControlBench.job("probe", "capabilities: {add: [BPF]}")
        return try DocumentReader().jobSpecification(Array(text.utf8), name: "job.yaml", baseFolder: "/")
    }

    @Test func `An import is refused when no node allows the job's capabilities`() async throws {
        try await ControlBench.with { control in
            let failure = await #expect(throws: RPCFailure.self) {
                _ = try await control.checks.imported(privilegedJob(), as: JobID(rawValue: "a"), at: .epoch, call)
            }
            #expect(failure?.code == .forbidden && failure?.message.contains("add BPF") == true)
        }
    }

    @Test func `An import is refused when no node offers the job's devices`() async throws {
        let text = ControlBench.job("probe", "devices: [example.org/nic=all]")
        let job = try DocumentReader().jobSpecification(Array(text.utf8), name: "job.yaml", baseFolder: "/")
        try await ControlBench.with { control in
            let failure = await #expect(throws: RPCFailure.self) {
                _ = try await control.checks.imported(job, as: JobID(rawValue: "a"), at: .epoch, call)
            }
            #expect(failure?.message.contains("No node allows") == true)
        }
    }

    @Test func `An import is refused without the job's secrets`() async throws {
        let text = ControlBench.job("probe", "secrets: [word]")
        let job = try DocumentReader().jobSpecification(Array(text.utf8), name: "job.yaml", baseFolder: "/")
        try await ControlBench.with { control in
            let failure = await #expect(throws: RPCFailure.self) {
                _ = try await control.checks.imported(job, as: JobID(rawValue: "a"), at: .epoch, call)
            }
            #expect(failure?.code == .conflict && failure?.message.contains("no secret 'word'") == true)
        }
    }

    @Test func `An import that uses the node's programs runs as its owner's Unix user`() async throws {
        let text = "{name: probe, image: {rootfs: /}, command: [work]}"
        let job = try DocumentReader().jobSpecification(Array(text.utf8), name: "job.yaml", baseFolder: "/")
        try await ControlBench.with { control in
            let id = JobID(rawValue: "a")
            let failure = await #expect(throws: RPCFailure.self) {
                _ = try await control.checks.imported(job, as: id, at: .epoch, call)
            }
            #expect(failure?.code == .forbidden && failure?.message.contains("no Unix user") == true)

            let account = UnixUser(uid: 1000, gid: 100)
            let commands: [AccessCommand] = [
                .setAccount(account, user: Self.ada, by: Self.ada, time: .epoch),
                .setScripts(ScriptRules(image: nil, runsOnNodes: true), by: Self.ada, time: .epoch),
                .setGates([.paths], closed: true, by: Self.ada, time: .epoch),
            ]
            for command in commands { _ = try await control.checks.replica.commit(.access(command)) }
            #expect(try await control.checks.imported(job, as: id, at: .epoch, call).account == account)
        }
    }

    @Test func `A submission checks the queue first, and a restart last`() async throws {
        var job = try privilegedJob()
        job.scheduling.queue = QueueID(rawValue: "absent")
        try await ControlBench.with { control in
            await #expect(throws: Refusal.self) { _ = try await control.checks.admit(job, .submission, call) }
            let failure = await #expect(throws: RPCFailure.self) {
                _ = try await control.checks.admit(job, .restart(of: Self.ada, checksShares: true), call)
            }
            #expect(failure?.code == .forbidden)
        }
    }

    @Test func `A reader's plan checks only the scheduling options`() async throws {
        try await ControlBench.with { control in
            let admitted = try await control.checks.admit(privilegedJob(), .preview, call)
            #expect(admitted.account == nil)
        }
    }
}
