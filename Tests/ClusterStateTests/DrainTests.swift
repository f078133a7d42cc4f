import JobModel
import ClusterState
import Testing

struct DrainTests {
    private func drain(_ node: Int, now: Bool = false, at seconds: Double = 20) -> Command {
        .node(.drain(node: Bench.nodeID(node), restartsJobs: now, by: Bench.user, time: Bench.at(seconds)))
    }

    @Test func runningJobsEndAndQueuedOnesGoElsewhere() {
        var bench = Bench.onNodeOne()
        bench.submit(Bench.specification("other"), number: 2)
        bench.assign(2, to: 1)
        bench.apply(drain(1))
        #expect(bench.job.state == .running)
        #expect(bench.state.job(Bench.id(2))?.assignedNode == nil)
        #expect(bench.state.jobsLeft(on: Bench.nodeID(1)).map(\.id) == [Bench.id(1)])
        #expect(bench.state.audit.last?.what == "Node n1 is being drained; one job is left there.")
        #expect(bench.state.audit.last?.by == "ada")
        bench.exited(.exited(code: 0), at: 30)
        #expect(bench.state.jobsLeft(on: Bench.nodeID(1)).isEmpty)
        bench.apply(.node(.undrain(node: Bench.nodeID(1), by: Bench.user, time: Bench.at(31))))
        #expect(bench.record(1)?.acceptsAssignments == true)
        bench.assign(2, to: 1, at: 32)
    }

    @Test func anImmediateDrainRestartsJobsElsewhere() {
        var bench = Bench.onNodeOne()
        bench.reading(.seconds(8), at: 19)
        bench.apply(drain(1, now: true))
        #expect(bench.job.state == .stopping)
        #expect(bench.job.task == .stop(Incarnation(rawValue: 1), grace: .seconds(10)))
        bench.exited(.signalled(number: 15, isOutOfMemory: false), consumed: .seconds(9), at: 25)
        #expect(bench.job.state == .queued)
        #expect(bench.job.progress.lost == .seconds(9))
        #expect(bench.job.attempts.retriesUsed == 0)
        #expect(
            bench.job.message
                == "ada stopped it on node n1. It restarts on another node. 9.0 s of CPU time is lost."
        )
    }

    @Test func anImmediateDrainSparesAJobThatMayNotRestart() {
        var bench = Bench.onNodeOne { $0.checkpoint.recovery = .fail }
        bench.apply(drain(1, now: true))
        #expect(bench.job.state == .running)
    }

    /// A program that ends well when it is told to stop has not done its work.
    @Test func aCleanExitAfterAnEvictionDoesNotCompleteTheJob() {
        var bench = Bench.onNodeOne()
        bench.apply(drain(1, now: true))
        bench.exited(.exited(code: 0), at: 25)
        #expect(bench.job.state == .queued)
    }

    @Test func aJobIsAlsoEvictedDuringACheckpoint() {
        var bench = Bench.onNodeOne()
        bench.apply(
            .checkpoint(.beginCheckpoint(job: Bench.id(1), incarnation: bench.job.incarnation, time: Bench.at(15)))
        )
        bench.apply(drain(1, now: true))
        #expect(bench.job.state == .stopping)
        bench.lose(1, at: 80)
        #expect(bench.job.state == .queued)
    }

    @Test func theNextIterationStartsOnAnotherNode() {
        var bench = Bench.onNodeOne {
            $0.kind = .iterative
            $0.objective = .iterations(count: 3, expected: .seconds(5), startOverhead: .zero, deadline: .seconds(600))
        }
        bench.apply(drain(1))
        bench.exited(.exited(code: 0), consumed: .seconds(5), at: 30)
        #expect(bench.job.state == .queued)
        #expect(bench.job.assignedNode == nil)
        #expect(bench.job.progress.completedIterations == 1)
        #expect(bench.job.progress.lost == .zero)
        bench.assign(to: 2, at: 31)
        bench.begin(on: 2, at: 32)
        #expect(bench.job.state == .starting)
    }

    @Test func aCordonedNodeKeepsItsJobs() {
        var bench = Bench.onNodeOne()
        bench.apply(.node(.cordon(node: Bench.nodeID(1), by: Bench.user, time: Bench.at(5))))
        #expect(bench.job.state == .running)
        #expect(bench.record(1)?.isCordoned == true)
        #expect(bench.record(1)?.isDraining == false)
        let audited = bench.state.audit.count
        bench.apply(.node(.cordon(node: Bench.nodeID(1), by: Bench.user, time: Bench.at(6))))
        #expect(bench.state.audit.count == audited)
    }

    @Test func anUnknownNodeGetsASuggestion() {
        var bench = Bench()
        bench.apply(.node(.registerNode(Bench.registration(1) { $0.node = NodeID(rawValue: "worker-1") })))
        let refusal = bench.refusal(
            .node(.cordon(node: NodeID(rawValue: "worker1"), by: Bench.user, time: Bench.at(1)))
        )
        #expect(refusal?.message.contains("Did you mean 'worker-1'?") == true)
    }
}
