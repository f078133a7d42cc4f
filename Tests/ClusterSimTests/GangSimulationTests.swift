import ClusterSim
import Testing

struct GangSimulationTests {
    @Test(arguments: GangSimulation.Profile.allCases)
    func `No gang starts in part or starves, and admitted deadlines hold`(profile: GangSimulation.Profile) {
        let reports = (1...2).map { GangSimulation(seed: $0, profile: profile).run() }
        #expect(reports.flatMap(\.violations) == [])
        #expect(reports.contains { $0.attempts > $0.gangs })
    }

    @Test(arguments: [
        (GangSimulation.Mistake.ignoresBarrier, GangSimulation.Profile.faults, "in part"),
        (.favoursSmallJobs, .faults, "starved"), (.neverPreempts, .deadlines, "late"),
        (.admitsEverything, .deadlines, "late"),
    ])
    func `Each planted mistake is found`(
        mistake: GangSimulation.Mistake,
        profile: GangSimulation.Profile,
        finding: String
    ) {
        #expect(
            (1...20).contains {
                GangSimulation(seed: $0, profile: profile, mistake: mistake).run().violations.first?.hasPrefix(finding)
                    == true
            }
        )
    }
}
