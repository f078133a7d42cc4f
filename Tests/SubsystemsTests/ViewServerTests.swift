import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import Methods
import Raft
import Replication
import Storage
import SwiftProtobuf
import Synchronization
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Cluster
@testable import Peers

@Suite(.timeLimit(.minutes(5)))
struct ViewServerTests {
    /// Follows the view of `node` at agent `a`, and returns the first `count` updates.
    private func updates(
        _ count: Int,
        of node: NodeID,
        _ request: WireViewFollowRequest,
        _ bench: ClusterBench
    ) async throws -> [[UInt8]] {
        let link = bench.network.link(of: node, member: .init(rawValue: request.member), directory: PeerDirectory())
        let received = Mutex<[[UInt8]]>([])
        let stream = Task {
            try await link.stream(.viewFollow, request, from: NodeID(rawValue: "a")) { reply in
                received.withLock { $0.append(Array(reply.part)) }
            }
        }
        defer { stream.cancel() }
        try await ClusterBench.until { received.withLock { $0.count >= count } }
        return received.withLock { $0 }
    }

    @Test func `A node that reconnects gets no part that it has`() async throws {
        try await ClusterBench.with(["a", "b"]) { bench, agents in
            let node = agents[1].node
            var view = ClusterState()
            for isFirst in [true, false] {
                var request = WireViewFollowRequest(node: node, state: view, resumes: true)
                request.member = agents[1].replica.member.rawValue
                let changes = try await ViewCoding.decode(updates(1, of: node, request, bench)[0]).changes
                #expect(changes.isWhole == isFirst)
                #expect(Set(view.viewDigests).isDisjoint(with: changes.parts.map(\.digest)))
                _ = view.applyViewChanges(changes)
                #expect(view.node(node) != nil)
            }
        }
    }

    @Test func `A worker may propose only its own reports, under its own member number`() async throws {
        try await ClusterBench.with(["a", "b"]) { _, agents in
            let node = agents[1].node
            let member = agents[1].replica.member.rawValue
            func failureCode(of command: Command, member: UInt64) async throws -> RPCFailure.Code? {
                var request = WireViewProposeRequest()
                request.commands = [Data(try StateCoding.encode(command))]
                request.member = member
                let caller = PeersInMemoryNetwork.identity(node)
                return await failure { _ = try await agents[0].ask(.viewPropose, request, as: caller) }?.code
            }
            let report = Command.job(.note([]))
            let cordon = Command.node(.cordon(node: node, by: UserID(rawValue: "ada"), time: .epoch))
            let ofReport = try await failureCode(of: report, member: member)
            #expect(ofReport == nil)
            let ofOtherMember = try await failureCode(of: report, member: member + 1)
            #expect(ofOtherMember == .forbidden)
            let ofCordon = try await failureCode(of: cordon, member: member)
            #expect(ofCordon == .forbidden)
        }
    }

    @Test func `Repeated broadcasts reach every node, one batch at a time`() {
        var queue = BroadcastQueue()
        let nodes = Set((0..<3 * BroadcastQueue.batchSize).map { NodeID(rawValue: "n\($0)") })
        var woken: [NodeID] = []
        for round in 1...3 {
            woken += queue.admit(nodes)
            woken += queue.takeBatch()
            #expect(woken.count == round * BroadcastQueue.batchSize)
        }
        #expect(Set(woken) == nodes)
        let few = queue.admit([woken[0]])
        #expect(few == [woken[0]])
    }
}
