import AgentConfiguration
import ClusterModel
import Containers
import ControlMessages
import LinuxSystem
import Methods
import NIOCore
import Peers
import Raft
import SwiftProtobuf
import Testing
import Transport

@testable import Jobs

struct KeptOutputTransferTests {
    /// Answers as the node with these outputs would.
    private struct Machine: PeerLink {
        let outputs: KeptOutputs
        let member = RaftMemberID(rawValue: 1)
        let lineage: UInt64 = 0

        func call(
            _ method: MethodDescriptor,
            payload: ByteBuffer,
            on node: NodeID,
            until deadline: ContinuousClock.Instant?
        ) async throws -> ByteBuffer {
            let order = try WireKeptOutputOrder(serializedBytes: Array(payload.readableBytesView))
            if order.step == .discard { try await outputs.discard(order.id) }
            return ByteBuffer(
                message: try WireKeptOutputReply.with {
                    $0.outputs = try (outputs.ids + (order.withFiles ? outputs.filesIDs : [])).map(outputs.description)
                }
            )
        }

        func stream(
            _ method: MethodDescriptor,
            payload: ByteBuffer,
            from node: NodeID,
            connectingWithin connectTimeout: Duration?,
            until deadline: ContinuousClock.Instant?,
            receive: @escaping @Sendable (ByteBuffer) async throws -> Void
        ) async throws {
            let order = try WireKeptOutputOrder(serializedBytes: Array(payload.readableBytesView))
            try await outputs.send(order) { try await receive(ByteBuffer(message: $0)) }
        }

        func call(
            _: MethodDescriptor,
            payload: ByteBuffer,
            at: PeerAddress,
            until: ContinuousClock.Instant
        ) -> ByteBuffer {
            payload
        }
        func exchange(
            _: MethodDescriptor,
            payload: ByteBuffer,
            then: RPCIncoming,
            with: NodeID,
            until: ContinuousClock.Instant?,
            answering: any RPCSink
        ) {}
        func send(_ messages: [[UInt8]], to member: RaftMemberID) {}
        func prepare(_ member: RaftMemberID) {}
        func noteContact(from node: NodeID) {}
        func forget(_ node: NodeID) {}
    }

    @Test func `Kept files move with their machine's output, and expire seven days after they were made`() async throws
    {
        let folder = "/tmp/godwit-kept-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileSystem.removeAll(folder) }
        let machine = KeptOutputs(stateFolder: folder + "/from")
        let leader = KeptOutputs(stateFolder: folder + "/to")
        for id in ["a-1", "files.a-1"] {
            try FileSystem.createFolder(folder + "/layer/work")
            try FileSystem.replace(folder + "/layer/work/file", with: "made")
            var description = WireKeptOutput()
            description.id = id
            description.workingFolder = "/work"
            try machine.keep(folder + "/layer", as: description)
        }
        _ = try await leader.transferAll(from: NodeID(rawValue: "m-1"), through: Machine(outputs: machine)) { _ in nil }
        #expect(!machine.hasKeptWork)
        #expect(try FileSystem.readText(leader.location(of: "file", in: "files.a-1")) == "made")
        let failure = #expect(throws: RPCFailure.self) { try leader.location(of: "fil", in: "files.a-1") }
        #expect(failure?.message.hasSuffix("which has /work/file") == true)
        await leader.expireFiles(now: Timestamp(seconds: 7 * 86400 - 1))
        #expect(leader.filesIDs == ["files.a-1"])
        await leader.expireFiles(now: Timestamp(seconds: 7 * 86400 + 1))
        #expect(leader.filesIDs.isEmpty)
        #expect(leader.ids == ["a-1"])
    }

    @Test func `Output that exceeds a share stays on its machine, and does not hold up that of others`() async throws {
        let folder = "/tmp/godwit-kept-\(UInt64.random(in: 0 ... .max))"
        defer { try? FileSystem.removeAll(folder) }
        let (machine, leader) = (KeptOutputs(stateFolder: folder + "/from"), KeptOutputs(stateFolder: folder + "/to"))
        for user in ["ada", "bo"] {
            try FileSystem.createFolder(folder + "/output")
            try FileSystem.replace(folder + "/output/file", with: user)
            try machine.keep(folder + "/output", as: .with { ($0.id, $0.user) = ("\(user)-1", user) })
        }
        let refuse: @Sendable () async throws -> Void = { throw ContainerError(.diskFull, "No room.", remedy: "") }
        let lack = try await leader.transferAll(from: NodeID(rawValue: "m-1"), through: Machine(outputs: machine)) {
            $0.user == "ada" ? refuse : nil
        }
        #expect(lack == "No room." && machine.ids == ["ada-1"] && leader.ids == ["bo-1"])
        #expect(try FileSystem.list(folder + "/to/logs-arriving").isEmpty)
    }
}
