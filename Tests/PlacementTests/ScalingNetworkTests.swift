import JobModel
import ClusterState
import Testing

/// Machines that have joined, and have not set the cluster network up yet.
struct ScalingNetworkTests {
    private var cloud = Cloud()
    private let machine = NodeID(rawValue: "a-1")

    init() throws {
        cloud.set()
        cloud.bench.apply(.network(.setNetwork(NetworkSettings(), by: Bench.user, time: cloud.time)))
        try report(Bench.node(1))
    }

    private mutating func report(_ node: NodeID, problems: [String] = []) throws {
        let record = try #require(cloud.state.node(node))
        let address = try #require(IPAddress("192.0.2.\(record.member)"))
        var report = NetworkReport(node: node, site: record.site, underlay: address)
        report.isReady = problems.isEmpty
        report.problems = problems
        cloud.bench.apply(.network(.reportNetwork(report)))
    }

    @Test mutating func noSecondMachineStarts() throws {
        let job = cloud.submit { $0.network = .init() }
        cloud.run(60, "a-1 on")
        try report(machine)
        cloud.run(10, "a-1 on")
        #expect(cloud.state.job(job)?.assignedNode == machine)
    }

    @Test mutating func aDeadlineStaysAdmitted() {
        cloud.set { $0.maximum = 1 }
        let job = cloud.submit(due: (work: 400, frame: 600)) { $0.network = .init() }
        cloud.run(60, "a-1 on")
        #expect(cloud.state.job(job)?.awaitsMachine == true)
    }

    @Test(arguments: [true, false]) mutating func aFailedOrSilentNetworkIsNotAwaited(hasFailed: Bool) throws {
        cloud.submit { $0.network = .init() }
        cloud.run(40, "a-1 on")
        if hasFailed { try report(machine, problems: ["It has no bridge."]) }
        cloud.run(hasFailed ? 10 : 40, "a-1 on, a-2 booting")
    }
}
