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
                message: try WireKeptOutputReply.with { $0.outputs = try outputs.ids.map(outputs.description) }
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
