import ClusterSim
import Testing

/// Short runs; `godwit-sim gangs` makes many long ones.
struct GangSimulationTests {
    @Test(arguments: GangSimulation.Profile.allCases)
    func `No gang starts in part or starves, and admitted deadlines hold`(profile: GangSimulation.Profile) {
        let report = GangSimulation(seed: 1, profile: profile, arrivalPeriod: 55).run()
        #expect(report.violations == [] && report.attempts > report.gangs, "\(report)")
    }

    @Test(arguments: GangSimulation.Profile.allCases, Seeds.range(count: 1))
    func `The same holds with new seeds`(profile: GangSimulation.Profile, seed: UInt64) {
        #expect(GangSimulation(seed: seed, profile: profile, arrivalPeriod: 55).run().violations == [])
    }

    @Test func `Deadlines that wait for the same exclusive job hold`() {
        #expect(GangSimulation(seed: 48, profile: .deadlines).run().violations == [])
    }

    @Test func `The later jobs of its own user do not cost a gang its turn`() {
        #expect(GangSimulation(seed: 256_196_963, profile: .faults, arrivalPeriod: 55).run().violations == [])
    }

    @Test(arguments: [
        (GangSimulation.InjectedBug.ignoresBarrier, GangSimulation.Profile.faults, "in part"),
        (.favoursSmallJobs, .faults, "starved"), (.neverPreempts, .deadlines, "late"),
    ])
    func `Each planted injectedBug is found`(
        injectedBug: GangSimulation.InjectedBug,
        profile: GangSimulation.Profile,
        finding: String
    ) {
        let report = GangSimulation(seed: 1, profile: profile, arrivalPeriod: 3, injectedBug: injectedBug).run()
        #expect(report.violations.first?.hasPrefix(finding) == true, "\(report)")
    }
}
