import ClusterState
import JobModel
import Testing

/// The indexes of the node table, and the ceilings of a large cluster.
struct NodeIndexTests {
    @Test func `The indexes agree with a scan after every change`() {
        var state = ClusterState()
        for step in 0..<400 {
            let draw = Int(stableHash("\(step) step") >> 16)
            let number = draw % 11 + 1
            let node = Bench.nodeID(number)
            let registration = Bench.registration(number) {
                $0.member = UInt64(draw % 17 + 1)
                $0.site = SiteID(rawValue: "s\(draw % 7)")
            }
            let commands: [Command] = [
                .node(.registerNode(registration)), .node(.registerNode(registration)),
                .node(.nodeLost(node: node, reason: "", time: Bench.at(1))),
                .node(.nodeLeft(NodeDeparture(node: node, by: Bench.user, time: Bench.at(1)))),
                .job(.prune(time: Bench.at(1e8))),
            ]
            let before = state
            _ = state.apply(commands[draw % commands.count])
            let names = Set((before.nodes + state.nodes).map(\.node)).sorted()
            #expect(state.changedNodes(since: before) == names.filter { before.node($0) != state.node($0) })
            #expect(state.nodeSites == Set(state.nodes.map(\.site)).sorted())
            for site in state.nodeSites { #expect(state.nodes(in: site) == state.nodes.filter { $0.site == site }) }
            for member in UInt64(1)...17 {
                let scanned = state.nodes.first { $0.member == member && $0.state != .left }
                #expect(state.node(withMember: member) == scanned)
            }
        }
    }

    @Test func `With views a cluster has more nodes than a Raft group holds`() {
        var state = ClusterState()
        let count = NodeTable.limitWithoutViews + 1
        for number in 1...count { _ = state.apply(.node(.registerNode(Bench.registration(number)))) }
        #expect(state.nodeCount == count)
    }

    @Test(arguments: [10, 11]) func `The limit of jobs rises once all nodes are upgraded`(version: Int) {
        var state = ClusterState()
        for number in 1...2 {
            _ = state.apply(.node(.registerNode(Bench.registration(number) { $0.speaks = version })))
        }
        var limits = StateLimits()
        limits.liveJobs = StateLimits.maximumJobs
        _ = state.apply(.job(.configure(limits)))
        #expect((state.limits == limits) == (version == 11))
    }
}
