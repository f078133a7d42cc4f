import JobModel
import Testing

struct WorkEstimatorTests {
    private var estimator = WorkEstimator()

    private static func run(_ seconds: Int) -> RunSample {
        RunSample(cpuTime: .seconds(seconds), runTime: .seconds(seconds))
    }

    @Test mutating func `Better evidence replaces weaker evidence`() {
        #expect(estimator.estimate == nil)
        estimator.declaredCPUTime = .seconds(1)
        #expect(estimator.estimate?.source == .file)
        estimator.earlierRuns = [Self.run(100)]
        estimator.siblings = [Self.run(10)]
        #expect(estimator.estimate?.source == .history)
        estimator.siblings = [10, 20, 30, 40, 50].map(Self.run)
        #expect(estimator.estimate?.source == .siblings)
        #expect(estimator.estimate?.cpuTime.expected == .seconds(30))
        estimator.progress = .init(fraction: 0.5, used: Self.run(7))
        #expect(estimator.estimate?.source == .progress)
        #expect(estimator.estimate?.cpuTime.expected == .seconds(14))
    }

    @Test mutating func `The range narrows with equal runs, and widens with unequal ones`() throws {
        var highs: [Duration] = []
        for runs in [[100, 100, 100], [100], [50, 100, 150]] {
            estimator.earlierRuns = runs.map(Self.run)
            highs.append(try #require(estimator.estimate).cpuTime.high)
        }
        #expect(highs[0] < highs[1])
        #expect(highs[1] < highs[2])
    }

    @Test mutating func `The time for starting up is not extrapolated`() {
        estimator.firstProgress = .init(fraction: 0.1, used: Self.run(30))
        estimator.progress = .init(fraction: 0.35, used: Self.run(55))
        #expect(estimator.estimate?.cpuTime.expected == .seconds(120))
    }

    @Test mutating func `A job that outlasts its earlier runs is expected to need more`() throws {
        estimator.earlierRuns = [10, 10, 100].map(Self.run)
        estimator.used = Self.run(20)
        #expect(estimator.estimate?.cpuTime.expected == .seconds(100))
        estimator.used = Self.run(200)
        let range = try #require(estimator.estimate).cpuTime
        #expect(range.low == .seconds(200))
        #expect(range.expected > range.low)
    }

    @Test(arguments: [Double.nan, -1, 0, 1e-300, 0.2, 1, 2, .infinity], [0, 1, 9_000_000_000])
    mutating func `Extreme input gives an ordered, positive range`(fraction: Double, seconds: Int) throws {
        estimator.earlierRuns = [0, seconds].map(Self.run)
        estimator.progress = .init(fraction: fraction, used: Self.run(seconds))
        let range = try #require(estimator.estimate).cpuTime
        #expect(range.low > .zero)
        #expect(range.low <= range.expected)
        #expect(range.expected <= range.high)
    }

    @Test(arguments: [(20, 1), (100, 0), (200, 0), (900, 1)])
    mutating func `Only a CPU time that the runs contradict gets a warning`(declared: Int, count: Int) {
        estimator.earlierRuns = [100, 100].map(Self.run)
        var job = JobSpecification(name: "fit", kind: .batch, image: .rootFolder(path: "/r"))
        job.objective = .cpuTime(amount: .seconds(declared), frame: .seconds(1000))
        #expect(estimator.estimate?.warnings(about: job).count == count)
    }
}
