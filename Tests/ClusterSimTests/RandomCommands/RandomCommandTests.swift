import ClusterState
import JobModel
import Testing

/// One run at a time, so that a trap belongs to the seed that was printed last.
@Suite(.serialized)
struct RandomCommandTests {
    @Test(arguments: Seeds.range(count: 1))
    func noSequenceOfCommandsBreaksAnInvariant(seed: UInt64) throws { try RandomCluster(seed: seed).run() }

    /// Takes as many of the fixed seeds as it needs, since any change of a rule changes the runs.
    @Test func everyFamilyIsAcceptedAndEveryWorkloadRuns() throws {
        var families = Set(CommandFamily.allCases)
        var workloads = Set(Workload.allCases)
        var states = Set(JobState.allCases)
        // These two act in few runs; `GangSimulation` depends on both.
        var planners = Set(Planner.allCases).subtracting([.rescue, .gangStarts])
        for seed in 0..<30 as Range<UInt64> {
            let cluster = RandomCluster(seed: seed)
            try cluster.run()
            families.subtract(cluster.coverage.accepted)
            workloads.subtract(cluster.coverage.started)
            states.subtract(cluster.coverage.states)
            planners.subtract(cluster.coverage.planners)
            if seed >= 4, families.isEmpty, workloads.isEmpty, states.isEmpty, planners.isEmpty { return }
        }
        Issue.record("No run reached \(families), \(workloads), \(states), \(planners)")
    }

    @Test func aFailureNamesTheSeedTheRuleAndTheCommand() throws {
        let cluster = RandomCluster(seed: 7, invariants: [.job("nothing runs") { job, _ in job.state != .running }])
        let failure = try #require(throws: RandomCluster.Failure.self) { try cluster.run() }
        #expect(failure.description.hasPrefix("seed 7 breaks: nothing runs"))
        #expect(failure.description.contains(#"{"started":"#))
    }
}
