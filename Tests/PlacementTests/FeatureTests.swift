import JobModel
import ClusterState
import Testing

struct FeatureTests {
    @Test func `A node rejects jobs that need a feature it lacks`() {
        var bench = Bench()
        bench.node(1) { $0.labels = NodeFeature.labels(missing: [.cgroups, .userIDs, .checkpoints]) }
        bench.job(0) { $0.user = "1000" }
        bench.job(1) { $0.user = "0:0" }
        bench.job(2) { $0.checkpoint.interval = .seconds(60) }
        bench.job(3) { ($0.checkpoint.interval, $0.container.isPortable) = (.seconds(60), true) }
        bench.plan()
        #expect((0...3).map(bench.place) == [nil, Bench.node(1), nil, Bench.node(1)])
    }

    @Test func `A node without containers takes no job`() {
        var bench = Bench()
        bench.node(1) { $0.labels = NodeFeature.labels(missing: [.containers]) }
        bench.job(0) { _ in }
        bench.plan()
        #expect(bench.place(of: 0) == nil)
    }
}
