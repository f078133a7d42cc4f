import ClusterState
import JobModel
import Placement
import Testing

/// In the larger cluster, the scheduler usually looks at only a sample of the nodes.
struct ImagePlacementTests {
    private static let app = DatasetID(rawValue: "app")
    private static let builder = Bench.node(2)

    /// A cluster in which job 1 has written the image `app`, and still uses one of the four vCPUs of `builder`.
    private func cluster(nodes: Int) throws -> Bench {
        var bench = Bench()
        var access = HostAccess()
        access.allowsBuilds = true
        for number in 1...nodes {
            bench.node(number) { ($0.speaks, $0.labels) = (ClusterState.newestVersion, access.labels) }
        }
        let dataset = Dataset(name: Self.app, owner: Bench.user, created: Bench.start)
        bench.apply(.dataset(.createDataset(dataset, first: nil)))
        bench.job(1) { ($0.resources.cpus, $0.files.output) = (1, JobOutput(.dataset(Self.app))) }
        bench.apply(.job(.assign(job: Bench.id(1), node: Self.builder, reason: "It fits.", time: Bench.at(1))))
        bench.run(1)
        bench.apply(
            .dataset(
                .addDatasetOutput(
                    DatasetContent(manifest: String(repeating: "1", count: 64), size: .bytes(1), fileCount: 1),
                    job: Bench.id(1),
                    incarnation: try #require(bench.state.job(Bench.id(1))).incarnation,
                    time: Bench.at(3),
                    image: ImageFacts(digest: "sha256:1", build: .init(key: "k"))
                )
            )
        )
        return bench
    }

    @Test(arguments: [3, 300])
    func `Jobs go to the node that has built their image until it is full`(nodes: Int) throws {
        var bench = try cluster(nodes: nodes)
        for number in 2...6 {
            bench.job(number, at: 4) { ($0.resources.cpus, $0.image) = (1, .dataset(DatasetReference(Self.app))) }
        }
        bench.plan(at: 5)
        let places = (2...6).compactMap(bench.place)
        #expect(places.map { $0 == Self.builder } == [true, true, true, false, false])
    }

    @Test(arguments: [3, 300])
    func `A submission has the same preference, unless its user may not read the image`(nodes: Int) throws {
        var scheduler = Scheduler()
        scheduler.sync(to: try cluster(nodes: nodes).state, now: Bench.at(4))
        var job = JobSpecification(name: "new", kind: .batch, image: .dataset(DatasetReference(Self.app)))
        job.resources.cpus = 1
        #expect(scheduler.quickDryRun(of: job, by: Bench.user, limit: 0).start?.node == Self.builder)
        let strangers = scheduler.quickDryRun(of: job, by: UserID(rawValue: "bo"), limit: 0).start
        #expect(try #require(strangers).node != Self.builder)
    }

    @Test(arguments: [3, 300])
    func `A build goes to the node of the last build`(nodes: Int) throws {
        var bench = try cluster(nodes: nodes)
        bench.job(2, at: 4) {
            $0.files.build = BuildSettings(source: .dataset(DatasetReference(Self.app)))
            $0.files.output = JobOutput(.dataset(Self.app))
        }
        bench.plan(at: 5)
        #expect(bench.place(of: 2) == Self.builder)
    }
}
