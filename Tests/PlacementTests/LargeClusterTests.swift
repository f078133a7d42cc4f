import ClusterState
import JobModel
import Placement
import Testing

/// Placement with more nodes than are compared for one job.
struct LargeClusterTests {
    private static let nodeCount = 400

    private var bench = Bench()
    private var scheduler = Scheduler()

    init() {
        for number in 1...Self.nodeCount { bench.node(number) { $0.memory = .gibibytes(8) } }
    }

    private mutating func dryRun(at seconds: Double = 1, memory: ByteCount? = nil) -> DryRun {
        var job = JobSpecification(name: "new", kind: .batch, image: .rootFolder(path: "/r"))
        job.resources.memory = memory
        scheduler.sync(to: bench.state, now: Bench.at(seconds))
        return scheduler.quickDryRun(of: job, by: UserID(rawValue: "carol"), limit: 0)
    }

    /// Places jobs with the scheduler that is kept between calls, and returns the nodes in use.
    private mutating func place(suspects: Set<NodeID> = []) -> Set<NodeID> {
        scheduler.sync(to: bench.state, suspects: suspects, now: Bench.at(1))
        for command in scheduler.plan() { bench.apply(command) }
        return Set(bench.state.activeJobs.compactMap(\.assignedNode))
    }

    @Test mutating func `A job is compared on a sample of the nodes`() {
        let result = dryRun()
        #expect(result.start?.reason.contains("the least busy of 100 nodes") == true)
        #expect(!result.needsSchedulingPass)
    }

    @Test mutating func `Jobs still spread over the nodes`() {
        for number in 1...200 { bench.job(number) }
        let used = place()
        #expect(used.count == 200)
    }

    @Test mutating func `Every free node is found, also after nodes change`() {
        _ = dryRun()
        bench.apply(.node(.nodeLost(node: Bench.node(7), reason: "", time: Bench.at(0))))
        for number in 1...Self.nodeCount + 5 { bench.job(number) { $0.resources.memory = .gibibytes(8) } }
        var used = place(suspects: [Bench.node(9)])
        #expect(Set(bench.state.nodes.map(\.node)).subtracting(used) == [Bench.node(7), Bench.node(9)])
        for number in [7, Self.nodeCount + 1] { bench.node(number) { $0.memory = .gibibytes(8) } }
        used = place()
        #expect(used.count == Self.nodeCount + 1)
        #expect(bench.state.waitingJobCount == 4)
    }

    @Test(arguments: 1...4) mutating func `A wide job finds the only large node`(number: Int) {
        bench.node(number) { $0.vcpus = 64 }
        bench.job(1) { $0.resources.cpus = 64 }
        let used = place()
        #expect(used == [Bench.node(number)])
    }

    @Test mutating func `A submission does not overtake a waiting job`() {
        bench.job(1)
        let result = dryRun()
        #expect(result.needsSchedulingPass)
    }

    @Test mutating func `A wait reason is reused for longer with more nodes`() {
        for number in Self.nodeCount + 1...600 { bench.node(number) }
        bench.job(1) { $0.resources.memory = .gibibytes(99) }
        _ = dryRun(memory: .gibibytes(9))
        bench.node(1) { $0.memory = .gibibytes(16) }
        let reused = dryRun(at: 2.1, memory: .gibibytes(9))
        #expect(reused.start == nil)
    }

    @Test mutating func `A wait reason is reused for one second, and only for similar jobs`() {
        bench.job(1) { $0.resources.memory = .gibibytes(99) }
        let first = dryRun(memory: .gibibytes(9))
        bench.node(1) { $0.memory = .gibibytes(16) }
        let similar = dryRun(at: 1.5, memory: .gibibytes(9))
        let other = dryRun(at: 1.5, memory: .gibibytes(10))
        let later = dryRun(at: 2, memory: .gibibytes(9))
        #expect([first, similar, other, later].map { $0.start?.node } == [nil, nil, Bench.node(1), Bench.node(1)])
    }
}
