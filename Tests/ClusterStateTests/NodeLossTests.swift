import JobModel
import ClusterState
import Testing

struct NodeLossTests {
    @Test func aJobRestoresACheckpointOnALiveNode() {
        var bench = Bench.onNodeOne()
        bench.checkpoint(on: 2, consumed: .seconds(5), at: 10)
        bench.checkpoint(on: 1, consumed: .seconds(9), at: 20)
        bench.reading(.seconds(12), at: 30)
        bench.lose(1, at: 70)
        #expect(bench.job.state == .queued)
        #expect(bench.job.checkpoints.resumption?.generation == CheckpointGeneration(rawValue: 1))
        #expect(bench.job.progress.ledger.total == .seconds(5))
        #expect(bench.job.progress.lost == .seconds(7))
        #expect(bench.job.assignedNode == nil)
        #expect(bench.job.attempts.retriesUsed == 0)
        #expect(
            bench.job.message
                == "Node n1 is lost: no answer for 40 s. It resumes from checkpoint 1, which is on node n2. 7.0 s of CPU time is lost."
        )
        // It can only be restored where the checkpoint is.
        let elsewhere = Command.job(.assign(job: Bench.id(1), node: Bench.nodeID(3), reason: "r.", time: Bench.at(71)))
        #expect(bench.refusal(elsewhere)?.message.contains("on node n2") == true)
        bench.assign(to: 2, at: 72)
        bench.begin(on: 2, at: 73)
        #expect(bench.job.state == .restoring)
        #expect(bench.job.incarnation.rawValue == 2)
    }

    @Test func aJobWaitsForTheLostNodeWithItsOnlyCheckpoint() {
        var bench = Bench.onNodeOne()
        bench.checkpoint(on: 1, consumed: .seconds(9), at: 20)
        bench.reading(.seconds(12), at: 30)
        bench.lose(1, at: 70)
        #expect(bench.job.state == .queued && bench.job.checkpoints.resumption?.generation.rawValue == 1)
        #expect(bench.job.progress.ledger.total == .seconds(9))
        #expect(bench.job.progress.lost == .seconds(3))
        #expect(
            bench.job.message
                == "Node n1 is lost: no answer for 40 s. Checkpoint 1 is on node n1 only, so the job waits; "
                + "`godwit job restore job --from-beginning` restarts it. 3.0 s of CPU time is lost."
        )
        #expect(bench.state.unavailableCheckpointNodes(for: bench.job) == [Bench.nodeID(1)])
        let elsewhere = Command.job(.assign(job: Bench.id(1), node: Bench.nodeID(2), reason: "r.", time: Bench.at(71)))
        #expect(bench.refusal(elsewhere)?.message.contains("which is on node n1 alone") == true)
        bench.apply(.node(.registerNode(Bench.registration(1, at: 100))))
        #expect(bench.state.unavailableCheckpointNodes(for: bench.job).isEmpty)
        bench.assign(to: 1, at: 101)
        bench.begin(on: 1, at: 102)
        #expect(bench.job.task == .restore(Incarnation(rawValue: 2), from: CheckpointGeneration(rawValue: 1)))
    }

    @Test func removingTheLostNodeRestartsTheJobAndReportsLostWork() {
        var bench = Bench.onNodeOne()
        bench.checkpoint(on: 1, consumed: .seconds(9), at: 20)
        bench.lose(1, at: 70)
        let departure = NodeDeparture(node: Bench.nodeID(1), by: Bench.user, time: Bench.at(80))
        #expect(
            bench.refusal(.node(.nodeLeft(departure)))?.message.contains("has the only checkpoints of 'job'") == true
        )
        var certain = departure
        certain.abandonsCheckpoints = true
        bench.apply(.node(.nodeLeft(certain)))
        #expect(bench.job.state == .queued && bench.job.checkpoints.resumption == nil)
        #expect(bench.job.progress.ledger.total == .zero && bench.job.progress.lost == .seconds(9))
        #expect(bench.job.message.hasSuffix("it starts from the beginning. 9.0 s of CPU time is lost."))
    }

    @Test(arguments: [JobSpecification.CheckpointRules.Recovery.restart, .fail])
    func theRecoveryRuleDecides(rule: JobSpecification.CheckpointRules.Recovery) {
        var bench = Bench.onNodeOne {
            $0.checkpoint.recovery = rule
            $0.retries.limit = 0
        }
        bench.checkpoint(on: 2, consumed: .seconds(9), at: 20)
        bench.lose(1, at: 70)
        #expect(bench.job.state == (rule == .restart ? .queued : .failed))
        #expect(bench.decisions.last?.reason == Reason(.nodeLost, node: Bench.nodeID(1)))
        #expect(bench.job.checkpoints.resumption == nil)
    }

    @Test func reportsFromALostNodeAreStale() {
        var bench = Bench.onNodeOne()
        bench.lose(1, at: 70)
        let old = Incarnation(rawValue: 1)
        let exited = Command.job(
            .exited(
                job: Bench.id(1),
                incarnation: old,
                exit: .exited(code: 0),
                consumed: .seconds(60),
                time: Bench.at(80)
            )
        )
        #expect(bench.refusal(exited)?.code == .stale)
        #expect(bench.refusal(.job(.started(job: Bench.id(1), incarnation: old, time: Bench.at(80))))?.code == .stale)
        #expect(bench.refusal(.job(.adopted(job: Bench.id(1), incarnation: old, time: Bench.at(80)))) != nil)
        bench.assign(to: 2, at: 81)
        bench.begin(on: 2, at: 82)
        bench.started(at: 83)
        #expect(bench.refusal(exited)?.code == .stale)
        #expect(bench.job.state == .running)
        #expect(bench.refusal(.job(.begin(job: Bench.id(1), node: Bench.nodeID(1), time: Bench.at(84)))) != nil)
    }

    @Test func losingTheNodeCompletesACancellation() {
        var bench = Bench.onNodeOne()
        bench.apply(.job(.requestCancel(job: Bench.id(1), grace: .seconds(5), by: Bench.user, time: Bench.at(10))))
        bench.lose(1, at: 70)
        #expect(bench.job.state == .cancelled)
    }

    @Test func aQueuedJobLosesItsNode() {
        var bench = Bench()
        bench.register(1, 2)
        bench.submit()
        bench.assign(to: 1)
        bench.lose(1, at: 70)
        #expect(bench.job.state == .queued)
        #expect(bench.job.assignedNode == nil)
        #expect(bench.decisions.last?.sentence.contains("waits for another node") == true)
    }

    @Test func aQueuedRestoreSwitchesToAnAvailableCheckpoint() {
        var bench = Bench.onNodeOne()
        bench.checkpoint(on: 2, consumed: .seconds(5), at: 10)
        bench.checkpoint(on: 1, consumed: .seconds(9), at: 20)
        bench.exited(.lost, at: 90)
        #expect(bench.job.checkpoints.resumption?.generation.rawValue == 2)
        bench.lose(1, at: 91)
        #expect(bench.job.checkpoints.resumption?.generation.rawValue == 1)
        #expect(bench.job.progress.ledger.total == .seconds(5) && bench.job.progress.lost == .seconds(4))
        bench.lose(2, at: 92)
        #expect(bench.job.checkpoints.resumption?.generation.rawValue == 2, "it waits for the newest")
        #expect(bench.job.state == .queued)
        #expect(bench.job.progress.ledger.total == .seconds(9) && bench.job.progress.lost == .zero)
        bench.apply(.node(.registerNode(Bench.registration(2, at: 100))))
        #expect(bench.job.checkpoints.resumption?.generation.rawValue == 1, "and goes on from what is there first")
        #expect(bench.job.progress.ledger.total == .seconds(5) && bench.job.progress.lost == .seconds(4))
    }

    @Test func aSuspendedJobWaitsForTheNodeWithItsCheckpoint() {
        var bench = Bench.onNodeOne()
        bench.apply(.checkpoint(.requestCheckpoint(job: Bench.id(1), stops: true, by: Bench.user, time: Bench.at(9))))
        bench.checkpoint(on: 1, consumed: .seconds(5), at: 10)
        #expect(bench.job.state == .suspended)
        bench.lose(1, at: 60)
        #expect(bench.job.state == .suspended)
        #expect(bench.job.progress.ledger.total == .seconds(5))
        #expect(bench.job.message.contains("so the job waits for that node"))
        let restore = Command.checkpoint(
            .requestRestore(job: Bench.id(1), generation: nil, by: Bench.user, time: Bench.at(61))
        )
        #expect(bench.refusal(restore)?.message.contains("on node n1, which is unavailable") == true)
        bench.apply(.node(.registerNode(Bench.registration(1, at: 100))))
        bench.apply(restore)
        #expect(bench.job.state == .queued)
        #expect(bench.job.checkpoints.resumption?.generation.rawValue == 1)
    }

    @Test func anIterationThatWasDoneStaysDone() {
        var bench = Bench.onNodeOne {
            $0.kind = .iterative
            $0.objective = .iterations(count: 3, expected: .seconds(5), startOverhead: .zero, deadline: .seconds(600))
        }
        bench.exited(.exited(code: 0), consumed: .seconds(5), at: 10)
        bench.apply(.job(.started(job: Bench.id(1), incarnation: bench.job.incarnation, time: Bench.at(11))))
        bench.reading(.seconds(2), at: 20)
        bench.lose(1, at: 70)
        #expect(bench.job.progress.completedIterations == 1)
        #expect(bench.job.progress.ledger.total == .seconds(5))
        #expect(bench.job.progress.lost == .seconds(2))
    }

    @Test func losingANodeTwiceIsStale() {
        var bench = Bench()
        bench.register(1)
        bench.lose(1, at: 10)
        let again = Command.node(.nodeLost(node: Bench.nodeID(1), reason: "again", time: Bench.at(11)))
        #expect(bench.refusal(again)?.code == .stale)
        #expect(
            bench.refusal(.node(.nodeLost(node: Bench.nodeID(8), reason: "", time: Bench.at(11))))?.code == .notFound
        )
    }
}
