import ClusterSim
import Testing

/// `godwit-sim cluster --views --agents 9 --profile PROFILE --seeds SEED` repeats a failure.
struct ViewSimulationTests {
    @Test(arguments: [ClusterProfile.Name.partitions, .crashes, .elections, .sites])
    func `No job runs twice while nodes change between views and the log`(profile: ClusterProfile.Name) {
        var options = ClusterSimulation.Options()
        options.profile = profile
        options.agents = 9
        options.hasViews = true
        let reports = (UInt64(0)..<(Seeds.isThorough ? 20 : 3)).map {
            ClusterSimulation(seed: $0, options: options, origin: ClusterSimulationTests.origin).run()
        }
        for report in reports { #expect(report.violations == [], "seed \(report.seed)") }
        #expect(reports.contains { $0.statistics.demotions > 0 })
        #expect(reports.contains { $0.statistics.promotions > 0 })
        #expect(reports.contains { $0.statistics.containersOnViews > 0 })
    }
}
