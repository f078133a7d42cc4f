import ClusterSim
import Testing

/// A service, a function, a gang and the writers of a dataset keep their promises through faults of the whole cluster.
struct WorkloadSimulationTests {
    private func run(_ seed: UInt64, _ profile: ClusterProfile.Name, _ bugs: ClusterBugs = []) -> ClusterRunReport {
        var options = ClusterSimulation.Options()
        options.hasWorkloads = true
        options.jobs = 0
        options.agents = 3
        options.faultTime = .seconds(8)
        options.profile = profile
        options.bugs = bugs
        return ClusterSimulation(seed: seed, options: options, origin: ContinuousClock().systemEpoch).run()
    }

    @Test(arguments: [ClusterProfile.Name.crashes, .elections, .mixed])
    func `The service is updated, each file has one call, and no output is lost`(profile: ClusterProfile.Name) {
        let reports = (0..<2).map { run($0, profile) }
        #expect(reports.flatMap(\.violations) == [])
        // Four instances, six calls, two members and three writers.
        #expect(reports.allSatisfy { $0.statistics.containers >= 15 })
    }

    @Test(arguments: [
        (ClusterBugs.reportsHealthLocally, "not updated"), (.listsFromElection, "not called"),
        (.startsMembersEarly, "in part"), (.reportsExitBeforeOutput, "wrong output"),
    ])
    func `Each planted mistake is found`(bug: ClusterBugs, finding: String) {
        #expect((0..<100).contains { run($0, .mixed, bug).violations.first?.hasPrefix(finding) == true })
    }
}
