import ClusterSim
import Testing

/// Migration under faults: a job never runs twice, and in the end runs exactly once.
struct MigrationSimulationTests {
    private static let origin = ContinuousClock().systemEpoch
    /// The number of fixed seeds.
    private static let seeds: UInt64 = Seeds.isThorough ? 300 : 75
    /// No mistake may need more seeds than this.
    private static let seedLimit: UInt64 = 2000
    /// Where to begin: the seeds before are known to miss the mistake.
    private static let firstSeed: [MigrationSimulation.InjectedBug: UInt64] = [
        .thawsWithoutAsking: 35, .thawsWhatItFinds: 63, .trustsItsMemory: 224, .forgetsToCleanUp: 47,
        .saysThatItNeverRan: 20, .opensWhatItFinds: 35,
    ]

    @Test func aJobNeverRunsTwiceAndEventuallyRuns() {
        var moved = 0
        var kept = 0
        var restarts = 0
        var faults = 0
        var completedPostCopies = 0
        var failedPostCopies = 0
        for seed in 0..<Self.seeds {
            var simulation = MigrationSimulation(seed: seed, hasAddress: seed % 4 != 0, origin: Self.origin)
            let report = simulation.run()
            if let violation = report.violation {
                Issue.record("seed \(seed): \(violation)\n\(report.trace.joined(separator: "\n"))")
                return
            }
            (moved, kept, restarts, faults) = (
                moved + report.completedMigrations, kept + report.keptRunning, restarts + report.restarts,
                faults + report.faults
            )
            completedPostCopies = completedPostCopies + report.completedPostCopies
            failedPostCopies = failedPostCopies + report.failedPostCopies
        }
        print(
            "\(Self.seeds) seeds: \(moved) moved, \(kept) kept running, \(restarts) restarted, \(faults) faults; "
                + "\(completedPostCopies) got their memory later, "
                + "\(failedPostCopies) did not"
        )
        // A simulation in which nothing happens proves nothing.
        #expect(moved > Self.seeds / 3)
        #expect(kept > Self.seeds / 3)
        #expect(restarts > Self.seeds / 30)
        #expect(completedPostCopies > Self.seeds / 6)
        #expect(failedPostCopies > Self.seeds / 60)
    }

    @Test func theSameHoldsWithNewSeeds() {
        for seed in Seeds.range(count: 3) {
            var simulation = MigrationSimulation(seed: seed, hasAddress: seed % 4 != 0, origin: Self.origin)
            let report = simulation.run()
            #expect(report.violation == nil, "seed \(seed):\n\(report.trace.joined(separator: "\n"))")
        }
    }

    @Test(.enabled(if: Seeds.isThorough), arguments: MigrationSimulation.InjectedBug.allCases)
    func aPlantedMistakeIsFound(_ injectedBug: MigrationSimulation.InjectedBug) {
        let first = Self.firstSeed[injectedBug] ?? 0
        for seed in first..<(first + Self.seedLimit) {
            var simulation = MigrationSimulation(
                seed: seed,
                injectedBug: injectedBug,
                // With an address, the packet checks would detect two running containers first.
                hasAddress: injectedBug.symptom != "run at once",
                origin: Self.origin
            )
            if simulation.run().violation?.contains(injectedBug.symptom) == true {
                print("\(injectedBug): found by seed \(seed)")
                return
            }
        }
        Issue.record("\(injectedBug) was not found by \(Self.seedLimit) seeds from \(first) on")
    }

    /// Every packet arrives once and in order, without retransmission.
    @Test func withoutFaultsAMigrationLosesNoFrame() {
        var moved = 0
        var frames = 0
        for seed in 0..<Self.seeds / 3 {
            var simulation = MigrationSimulation(seed: seed, hasFaults: false, origin: Self.origin)
            let report = simulation.run()
            let isWhole = report.received == Array(0..<report.frames)
            #expect(report.violation == nil && isWhole, "seed \(seed): \(report)")
            moved = moved + report.completedMigrations
            frames = frames + report.frames
        }
        print("\(moved) moves, \(frames) frames")
        #expect(moved > Self.seeds / 3)
        #expect(frames > Self.seeds * 10 / 3)
    }

    @Test func aSeedIsRepeated() {
        func run() -> MigrationSimulation.Report {
            var simulation = MigrationSimulation(seed: 42, origin: Self.origin)
            return simulation.run()
        }
        #expect(run() == run())
    }
}
