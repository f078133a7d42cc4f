import ClusterModel
import Foundation
import Testing

@testable import Raft

/// Whole groups under faults; the seed of a failure repeats it: `GODWIT_FIRST_SEED=n RAFT_SEEDS=1`.
struct SimulationTests {
    /// `integration/test` derives it from the commit.
    private static let firstSeed = ProcessInfo.processInfo.environment["GODWIT_FIRST_SEED"].flatMap(UInt64.init) ?? 0
    private static let seedCount = ProcessInfo.processInfo.environment["RAFT_SEEDS"].flatMap(UInt64.init) ?? 3
    /// Expectations about statistics use the same seeds in every run.
    private static let fixedSeedCount = 20

    @Test(arguments: [false, true])
    func `Every promise of figure 3 holds, reads are linearizable, and all agree when the faults end`(rests: Bool) {
        for seed in Self.firstSeed..<Self.firstSeed + Self.seedCount {
            let simulation = Simulation(seed: seed, rests: rests)
            if rests { simulation.run(faultsFor: 15_000_000_000) } else { simulation.run() }
            #expect(simulation.checkers.violations == [], "seed \(seed)")
        }
    }

    @Test func `The runs have work and every kind of fault`() {
        var total = SimulationStatistics()
        for seed in 0..<UInt64(Self.fixedSeedCount) {
            let simulation = Simulation(seed: seed)
            simulation.run()
            #expect(simulation.checkers.violations == [], "seed \(seed)")
            total.acknowledged += simulation.statistics.acknowledged
            total.reads += simulation.statistics.reads
            total.snapshots += simulation.statistics.snapshots
            total.membershipChanges += simulation.statistics.membershipChanges
            total.transfers += simulation.statistics.transfers
            total.crashes += simulation.statistics.crashes
        }
        #expect(total.acknowledged > 10 * Self.fixedSeedCount)
        #expect(total.reads > 10 * Self.fixedSeedCount)
        #expect(total.snapshots > 0)
        #expect(total.membershipChanges > 0)
        #expect(total.transfers > 0)
        #expect(total.crashes > 0)
    }

    @Test func `The group rests between its clients`() {
        var (rests, reads) = (0, 0)
        for seed in 0..<UInt64(2 * Self.fixedSeedCount) {
            let simulation = Simulation(seed: seed, rests: true)
            simulation.run(faultsFor: 15_000_000_000)
            #expect(simulation.checkers.violations == [], "seed \(seed)")
            rests += simulation.statistics.rests
            reads += simulation.statistics.reads
        }
        #expect(rests > 10 * Self.fixedSeedCount && reads > 10 * Self.fixedSeedCount)
    }

    @Test func `The same seed gives the same run twice`() {
        for seed in UInt64(0)..<6 {
            let runs = (0..<2).map { _ in
                let simulation = Simulation(seed: seed)
                simulation.run()
                return [simulation.trace, UInt64(simulation.eventCount), UInt64(simulation.checkers.committed.count)]
            }
            #expect(runs[0] == runs[1], "seed \(seed)")
        }
    }
}
