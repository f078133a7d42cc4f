import ClusterSim
import Testing

/// A cluster without work; `godwit-sim rest` takes larger ones.
struct IdleTrafficStudyTests {
    private func study(_ agents: Int, bugs: ClusterBugs = []) -> IdleTrafficStudy {
        IdleTrafficStudy(agents: agents, seconds: 20, seed: 1, bugs: bugs, origin: ClusterSimulationTests.origin)
    }

    @Test(arguments: [8, 96])
    func `In an idle cluster only the leader's traffic grows with its size`(agents: Int) {
        let study = study(agents)
        #expect(study.violations == [])
        // A request every five seconds, and between the leader and each voter two heartbeats a second.
        #expect(abs(study.learner - 0.2) < 0.06 && abs(study.voter - 2.2) < 0.11, "\(study)")
        #expect(abs(study.leader - (8 + 0.2 * Double(agents - 1))) < 0.5, "\(study)")
    }

    @Test func `A leader that takes a pause for silence is found out`() {
        #expect(study(8, bugs: .countsPauseAsSilence).violations.first?.hasPrefix("rest: the leader suspects") == true)
    }

    @Test func `Every invariant holds when faults hit a quiescent cluster`() {
        var options = ClusterSimulation.Options()
        options.profile = .rest
        let reports = (0..<3).map {
            ClusterSimulation(seed: $0, options: options, origin: ClusterSimulationTests.origin).run()
        }
        for report in reports { #expect(report.violations == [], "seed \(report.seed)") }
        #expect(reports.map(\.statistics).contains { $0.pauses > 0 && $0.nodeLosses > 0 })
    }
}
