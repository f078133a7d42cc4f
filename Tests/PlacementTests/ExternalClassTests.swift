import ClusterState
import JobModel
import Placement
import Testing

/// The machines of class `a` belong to another scheduler.
struct ExternalClassTests {
    private static let (first, second) = (NodeID(rawValue: "a-1"), NodeID(rawValue: "a-2"))
    private var cloud = Cloud()

    init() { cloud.set { $0.isExternal = true } }

    private var status: ExternalStatus { ExternalStatus(in: cloud.state, now: cloud.time) }

    @discardableResult
    private mutating func hold(_ names: NodeID..., isHeld: Bool = true) -> String? {
        cloud.ask(.holdMachines(names, isHeld: isHeld, by: Bench.user, time: cloud.time))
    }

    @Test mutating func `A machine runs from its hold to its release, also under a new leader, and takes no job`()
        throws
    {
        let job = cloud.submit()
        cloud.run(60, "")
        hold(Self.second)
        cloud.run(10, "a-2 booting")
        try cloud.elect()
        cloud.scale(.resume, "a")
        cloud.run(600, "a-2 on")
        #expect(cloud.state.job(job)?.state == .queued)
        #expect(cloud.state.job(job)?.assignedNode == nil)
        hold(Self.second, isHeld: false)
        cloud.run(40, "")
    }

    @Test mutating func `A spent budget starts no machine, and asks for the release of the others`() {
        cloud.set {
            $0.price = 3600
            $0.dayBudget = 200
        }
        hold(Self.first, Self.second)
        cloud.run(100, "a-1 on")
        #expect(status.startBlockers["a"]?.contains("budget") == true)
        #expect(status.drainReasons.isEmpty)
        cloud.run(200, "a-1 on")
        #expect(Array(status.drainReasons.keys) == [Self.first])
        cloud.set { $0.dayBudget = nil }
        cloud.run(60, "a-1 on, a-2 on")
        #expect(status.startBlockers.isEmpty)
    }

    @Test mutating func `Neither a stop by hand nor the loss of its agent ends a held machine`() {
        hold(Self.first, Self.second)
        cloud.run(60, "a-1 on, a-2 on")
        cloud.scale(.stop, "a-1")
        cloud.kill(Self.second)
        cloud.run(600, "a-1 draining, a-2 on")
        #expect(status.drainReasons[Self.first]?.contains("by hand") == true)
        hold(Self.first, Self.second, isHeld: false)
        cloud.run(40, "")
    }

    @Test mutating func `A refusal is reported, and a machine that is released while it boots is destroyed`() {
        cloud.fault = .refuses
        hold(Self.first)
        cloud.run(20, "")
        #expect(status.startBlockers["a"]?.contains("quota") == true)
        cloud.fault = .hangs
        cloud.run(60, "a-1 booting")
        hold(Self.first, isHeld: false)
        cloud.run(20, "")
    }

    @Test mutating func `A server that ran before its class was made stays on until it is released`() {
        let server = NodeID(rawValue: "server")
        cloud.join(server)
        cloud.set("own") {
            $0.isExternal = true
            $0.nodes = [server]
            $0.maximum = 1
            $0.suspends = true
        }
        cloud.run(600, "server on")
        hold(server, isHeld: false)
        cloud.run(40, "server suspended")
    }

    @Test mutating func `A request with one wrong name changes nothing`() {
        cloud.set("plain")
        for name in ["a-4", "plain-1", "node1"] {
            let refusal = hold(Self.first, NodeID(rawValue: name))
            #expect(refusal != nil)
        }
        cloud.run(20, "")
        let refusal = cloud.set { $0.minimum = 1 }
        #expect(refusal?.contains("--minimum") == true)
    }
}
