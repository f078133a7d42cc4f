import ClusterSim
import Testing

/// No task or scheduled run is lost, skipped or started twice across leader changes.
struct FlowSimulationTests {
    private func run(_ seed: UInt64, _ profile: ClusterProfile.Name, _ bugs: ClusterBugs = []) -> ClusterRunReport {
        var options = ClusterSimulation.Options()
        options.hasFlows = true
        options.jobs = 1
        options.agents = 3
        options.faultTime = .seconds(8)
        options.profile = profile
        options.bugs = bugs
        return ClusterSimulation(seed: seed, options: options, origin: ContinuousClock().systemEpoch).run()
    }

    @Test(arguments: [ClusterProfile.Name.crashes, .elections])
    func `All work is done once`(profile: ClusterProfile.Name) {
        let reports = (0..<2).map { run($0, profile) }
        #expect(reports.flatMap(\.violations) == [])
        #expect(reports.contains { $0.statistics.terms > 1 && $0.statistics.containers >= 15 })
    }

    @Test(arguments: [
        (ClusterBugs.countsRunsFromElection, "skipped"), (.restartsArrays, "started twice"),
        (.treatsStartedTasksAsDone, "lost"),
    ])
    func `Each planted mistake is found`(bug: ClusterBugs, finding: String) {
        #expect((0..<100).contains { run($0, .crashes, bug).violations.first?.hasPrefix(finding) == true })
    }
}
