import ClusterState
import JobModel
import Testing

/// The calls of a function queue for vCPUs, and start machines only where that helps.
struct FunctionPlacementTests {
    var cloud = Cloud(vcpus: 4)

    init() { cloud.set { $0.boot = .seconds(300) } }

    /// Ten calls of 20 s that each fill a node, with so many files behind them.
    private mutating func burst(atOnce: Int, backlog: Int) {
        var job = JobSpecification(name: "pose", kind: .batch, image: .rootFolder(path: "/r"))
        job.resources.cpus = 4
        job.scheduling.timeLimit = .seconds(20)
        job.function = FunctionSettings()
        job.function?.atOnce = atOnce
        var submission = Submission(id: Bench.id(1), specification: job, submitter: Bench.user, time: cloud.time)
        cloud.bench.apply(.function(.applyFunction(submission, skipped: nil)))
        submission.specification = job.call(FunctionCall(inputs: []))
        let origin = FunctionCommand.Origin.trigger(objects: [], names: [], backlog: backlog)
        for _ in 1...10 {
            cloud.bench.apply(
                .function(
                    .addCall(function: Bench.id(1), version: 1, call: submission, origin: origin, time: cloud.time)
                )
            )
        }
    }

    @Test mutating func callsThatEndBeforeAMachineIsReadyStartNone() {
        burst(atOnce: 20, backlog: 0)
        cloud.run(10, "")
        #expect(cloud.state.jobs(in: .children(of: Bench.id(1))).count { $0.assignedNode != nil } == 1)
        cloud.run(400, "")
        #expect(cloud.decisions.isEmpty && cloud.state.job(Bench.id(1))?.function?.completed == 10)
    }

    @Test mutating func filesThatHaveNoCallYetStartMachines() {
        burst(atOnce: 5, backlog: 1000)
        cloud.run(20)
        #expect(cloud.powers.contains("a-1 booting"), "\(cloud.decisions)")
    }
}
