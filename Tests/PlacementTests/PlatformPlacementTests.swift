import JobModel
import ClusterState
import Placement
import Testing

extension Bench {
    /// A node of a kind: 1 is plain, 2 knows AVX-512 and has a newer kernel.
    fileprivate mutating func node(_ number: Int, kind: Int, _ change: (inout NodePlatform) -> Void = { _ in }) {
        let features = kind == 2 ? ["sse2", "avx2", "avx512f", "avx512vl"] : ["sse2", "avx2"]
        var platform = NodePlatform(
            architecture: "amd64",
            features: ProcessorFeatures(features, architecture: "amd64"),
            stateSize: kind == 2 ? 2696 : 832,
            kernel: kind == 2 ? NodePlatform.Version(6, 12) : NodePlatform.Version(6, 1),
            criu: NodePlatform.Version(4, 2)
        )
        change(&platform)
        // Platforms are stored only once the nodes have reported a state version that has them.
        node(number)
        node(number) { $0.platform = platform }
    }

    /// A cluster whose checkpoints leave their nodes, with a node 1 of a kind.
    fileprivate static func with(kind: Int) -> Bench {
        var bench = Bench()
        bench.node(1, kind: kind)
        let secret = SecretBytes([UInt8](repeating: 7, count: CheckpointKeys.byteCount))
        bench.apply(.trust(.addCheckpointKey(CheckpointKey(number: 1, secret: secret, gossipKey: 1, time: at(0)))))
        return bench
    }

    /// A job of node 2 that left checkpoint 1 there and on node 1, and lost its node in second 100.
    fileprivate mutating func orphan(_ number: Int, _ change: (inout JobSpecification) -> Void = { _ in }) {
        runningJob(number, on: 2, change)
        sealed(number, at: 50)
        let generation = CheckpointGeneration(rawValue: 1)
        apply(
            .copy(.placeCopies(job: Self.id(number), generation: generation, nodes: [Self.node(1)], time: Self.at(52)))
        )
        apply(.copy(.copyHeld(job: Self.id(number), generation: generation, node: Self.node(1), time: Self.at(53))))
        apply(.node(.nodeLost(node: Self.node(2), reason: "silent", time: Self.at(100))))
    }

    fileprivate func move(_ number: Int, to wish: String = "") -> MigrationPlan.Choice {
        guard let job = state.job(Self.id(number)) else { preconditionFailure("job \(number) is not there") }
        return MigrationPlan().choose(job, to: wish, among: views, now: Self.at(20))
    }

    fileprivate var views: [NodeView] { NodeView.all(of: state, suspects: [], now: Self.at(20)) }
}

/// A job is restored only on nodes that are compatible with its memory image.
struct PlatformPlacementTests {
    @Test func aDestinationMustHaveAllCPUFeaturesOfTheSource() {
        var bench = Bench.with(kind: 2)
        bench.node(2, kind: 1)
        bench.runningJob(1, on: 1)
        #expect(
            bench.move(1, to: "node2").reason
                == "Node node2 cannot take it: it has processors without avx512f, avx512vl, which the job may be using."
        )
        #expect(bench.move(1).reason.hasPrefix("No other node can take it: node2 has processors without avx512f"))
        // A drain reports the blocker, and evicts no job that could not resume.
        bench.apply(.node(.drain(node: Bench.node(1), restartsJobs: false, by: Bench.user, time: Bench.at(10))))
        #expect(MigrationPlan().commands(bench.state, now: Bench.at(20)).isEmpty)
        #expect(DrainPlan().commands(bench.state, now: Bench.at(20)).isEmpty)
        let job = bench.state.job(Bench.id(1))
        let message = job.map { MigrationPlan().drainStatus(of: $0, among: bench.views, now: Bench.at(20)).message }
        #expect(message?.contains("avx512f") == true)
        #expect(
            job.map { MigrationPlan().drainStatus(of: $0, among: bench.views, now: Bench.at(20)).isBlocked } == true
        )
    }

    @Test(arguments: [832, 2696])
    func `A processor with more features needs an equal XSAVE area`(size: Int) {
        var bench = Bench.with(kind: 1)
        bench.node(2, kind: 2) { $0.stateSize = size }
        bench.runningJob(1, on: 1)
        #expect(bench.move(1).destination == (size == 832 ? Bench.node(2) : nil))
    }

    @Test("each platform incompatibility is named", arguments: 0..<7)
    func blockers(_ number: Int) {
        var bench = Bench.with(kind: 2)
        var text = ""
        bench.node(2, kind: 2) { platform in
            switch number {
            case 0:
                (platform.architecture, text) = (
                    "arm64", "has arm64 processors, and the job's memory image is for amd64"
                )
            case 1: (platform.stateSize, text) = (1000, "has processors with an XSAVE area of 1000 bytes")
            case 2: (platform.criu, text) = (nil, "has no working CRIU")
            case 3: (platform.criu, text) = (.init(3, 17), "has CRIU 3.17, which is older than the 4.2")
            case 5:
                (platform.largePageBytes, text) = (
                    64 << 10, "has pages of 64 KiB, and the job's memory is in pages of 4 KiB"
                )
            case 4: (platform.kernel, text) = (.init(5, 15), "runs kernel 5.15, and the job has run under 6.12")
            default:
                platform.features = ProcessorFeatures(["fpu"], architecture: "amd64")
                text = "has processors without sse2, avx2, avx512f, avx512vl"
            }
        }
        bench.runningJob(1, on: 1)
        let reason = bench.move(1).reason
        #expect(reason.contains(text), "\(reason)")
    }

    @Test func aNodeWithoutCRIUMigratesNothing() {
        var bench = Bench()
        bench.node(1, kind: 1) { $0.criu = nil }
        bench.node(2, kind: 1)
        bench.runningJob(1, on: 1)
        #expect(bench.move(1).reason.hasPrefix("It cannot be migrated: node node1 has no working CRIU"))
    }

    @Test func anUnreportedPlatformIsNotCompared() {
        var bench = Bench.with(kind: 2)
        bench.node(2)
        bench.runningJob(1, on: 1)
        #expect(bench.move(1).destination == Bench.node(2))
        let bare = NodePlatform(architecture: "amd64", features: ProcessorFeatures(), criu: .init(4, 2))
        bench.node(2) { $0.platform = bare }
        #expect(bench.move(1).destination == Bench.node(2))
    }

    @Test func aRestoreChoosesACompatibleNode() {
        var bench = Bench.with(kind: 1)
        for number in 2...3 { bench.node(number, kind: 2) }
        bench.orphan(1)
        bench.plan(at: 101)
        // Node 1 has the copy, but not the processor.
        #expect(bench.place(of: 1) == Bench.node(3))
    }

    @Test func copiesPreferCompatibleNodes() {
        var bench = Bench.with(kind: 2)
        for number in 2...4 { bench.node(number, kind: number == 3 ? 2 : 1) }
        for number in 1...4 {
            bench.runningJob(number, on: 1)
            bench.sealed(number, at: 10)
            bench.copyPlan(at: 11)
            #expect(bench.newest(number)?.wantedCopies == [Bench.node(3)])
            bench.fetchAll(at: 12)
        }
        // A copy that must be fetched from there for a restore is better than none.
        bench.apply(.node(.drain(node: Bench.node(3), restartsJobs: false, by: Bench.user, time: Bench.at(30))))
        bench.sealed(1, at: 40)
        bench.copyPlan(at: 41)
        #expect(bench.newest(1)?.wantedCopies.count == 1)
    }

    @Test func anOlderKernelIsTheLastResortOfARestart() {
        var bench = Bench.with(kind: 2)
        bench.node(1, kind: 2) { $0.kernel = .init(5, 15) }
        for number in 2...3 { bench.node(number, kind: 2) }
        var other = bench
        bench.orphan(1)
        bench.plan(at: 101)
        #expect(bench.place(of: 1) == Bench.node(3), "the copy is fetched from node 1")
        other.apply(.node(.cordon(node: Bench.node(3), by: Bench.user, time: Bench.at(2))))
        other.orphan(1)
        other.plan(at: 101)
        #expect(other.place(of: 1) == Bench.node(1))
    }

    @Test(arguments: [false, true])
    func aJobWithoutACompatibleNodeWaitsWithAReason(hasDeadline: Bool) {
        var bench = Bench.with(kind: 1)
        bench.node(2, kind: 2)
        bench.orphan(1) {
            guard hasDeadline else { return }
            $0.resources.cpus = 1
            $0.objective = .cpuTime(amount: .seconds(60), frame: .seconds(600))
        }
        // Node 2 may return with the checkpoint.
        bench.plan(at: 101)
        let waiting = bench.state.job(Bench.id(1))
        #expect(waiting?.message.contains("node1 has processors without avx512f, avx512vl, which the job") == true)
        #expect(waiting?.message.contains("Add a compatible node, bring node2 back, or restart the job") == true)
        #expect(bench.plan(at: 9_000).isEmpty, "the same is said once")
        bench.apply(
            .node(
                .nodeLeft(
                    NodeDeparture(node: Bench.node(2), by: Bench.user, abandonsCheckpoints: true, time: Bench.at(9_001))
                )
            )
        )
        bench.plan(at: 9_002)
        let job = bench.state.job(Bench.id(1))
        #expect(bench.place(of: 1) == nil)
        #expect(job?.checkpoints.resumption?.generation == CheckpointGeneration(rawValue: 1))
        #expect(
            job?.message
                == "Waits for a node that can go on from checkpoint 1: node1 has processors without avx512f, avx512vl, which the "
                + "job may be using. Add a compatible node, or restart the job with `godwit job restore \(job?.specification.name ?? "") "
                + "--from-beginning`."
        )
        #expect(bench.plan(at: 99_000).isEmpty, "the same is said once")
        // The job's owner may choose to start over.
        bench.apply(
            .checkpoint(
                .requestRestore(job: Bench.id(1), generation: .beginning, by: Bench.user, time: Bench.at(99_001))
            )
        )
        bench.plan(at: 99_002)
        #expect(bench.place(of: 1) == Bench.node(1))
    }

    @Test func aJobWaitsForACompatibleNodeThatIsFull() {
        var bench = Bench.with(kind: 1)
        for number in 2...3 { bench.node(number, kind: 2) }
        bench.runningJob(2, on: 3) { $0.resources.memory = .gibibytes(6) }
        bench.orphan(1) {
            $0.resources.memory = .gibibytes(4)
            $0.objective = .cpuTime(amount: .seconds(60), frame: .seconds(6000))
        }
        bench.plan(at: 101)
        #expect(bench.state.job(Bench.id(1))?.checkpoints.resumption != nil)
        #expect(bench.place(of: 1) == nil)
    }
}
