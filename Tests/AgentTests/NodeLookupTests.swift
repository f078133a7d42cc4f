import AgentConfiguration
import ClusterState
import JobModel
import Replication
import Testing

@testable import AgentTestSupport
@testable import Peers

/// A worker finds the nodes that its view lacks.
@Suite(.timeLimit(.minutes(5)))
struct NodeLookupTests {
    @Test func `A worker looks up another worker, and has the gossip keys`() async throws {
        try await ClusterBench.with(["a"]) { bench, voters in
            let worker = try await bench.worker("v", seeds: ["a"])
            let other = try await bench.worker("w", seeds: ["a"])
            let directory = worker.directory
            let link = bench.network.link(of: worker.node, member: worker.replica.member, directory: directory)
            try await ClusterBench.until { directory.fullReplicas == [voters[0].node] }
            #expect(await worker.replica.state.node(other.node) == nil)
            #expect(try await directory.lookUp(other.node, over: link)?.node == other.node)
            #expect(await directory.knows(other.node, over: link))
            #expect(try await directory.lookUp(NodeID(rawValue: "nobody"), over: link) == nil)
            try await ClusterBench.until { await worker.replica.state.keyring != nil }
        }
    }

    @Test func `The cache of looked-up nodes is bounded`() throws {
        var table = PeerTable()
        let address = try PeerAddress("192.0.2.1")
        for number in 0...PeerTable.lookupLimit {
            table.remember(NodeID(rawValue: "n\(number)"), at: address, record: nil)
        }
        #expect(table.entries.count == PeerTable.lookupLimit)
    }
}
