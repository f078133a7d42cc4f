import JobModel
import Testing

@testable import ClusterState

/// Which starts repeat an interrupted run, and which OOM kills count against a run.
struct AttemptTests {
    private static func writing(_ change: (inout JobSpecification) -> Void = { _ in }) -> Bench {
        var bench = Bench.running {
            $0.mounts = [.init(source: "/d", target: "/d", isReadOnly: false)]
            $0.retries.limit = 2
            change(&$0)
        }
        bench.state.version = 12
        return bench
    }

    private static func kill(at seconds: Double) -> Command {
        let event = JobEvent(.warned, code: "processesKilled", "One of its processes was killed.")
        return .job(.note([event.decision(for: Bench.id(1), at: Bench.at(seconds))]))
    }

    @Test(arguments: [false, true])
    func aRetryRepeatsTheAttemptUnlessItKeepsTheFiles(keepsFiles: Bool) {
        var bench = Self.writing { $0.keepsFiles = keepsFiles }
        let name = bench.job.attemptName
        bench.exited(.exited(code: 1), at: 10)
        #expect(bench.job.wasInterrupted == !keepsFiles)
        #expect((bench.job.attemptName == name) == !keepsFiles)
    }

    @Test func aRequeueBeginsANewAttempt() {
        var bench = Self.writing()
        let name = bench.job.attemptName
        bench.apply(.checkpoint(.requestRequeue(job: Bench.id(1), by: Bench.user, time: Bench.at(10))))
        bench.exited(.signalled(number: 9, isOutOfMemory: false), at: 11)
        #expect(!bench.job.wasInterrupted)
        #expect(bench.job.attemptName != name)
        bench.begin(at: 12)
        bench.started(at: 13)
        #expect(bench.job.wasInterrupted)
    }

    @Test func onlyStartsFromTheBeginningAreCounted() {
        var bench = Self.writing()
        func count() -> String? { bench.job.identityVariables.first { $0.name == "GODWIT_RESTART_COUNT" }?.value }
        #expect(count() == nil)
        bench.exited(.lost, at: 100)
        bench.begin(at: 101)
        #expect(count() == "1")
        bench.started(at: 102)
        bench.checkpoint(at: 110)
        bench.exited(.lost, at: 200)
        bench.begin(at: 201)
        bench.started(at: 202)
        bench.exited(.exited(code: 1), at: 300)
        bench.begin(at: 400)
        #expect(count() == "2")
    }

    @Test func aRestoreUndoesAKillJustAfterItsCheckpoint() {
        var bench = Self.writing()
        bench.checkpoint(at: 10)
        bench.apply(Self.kill(at: 12))
        #expect(bench.job.result.oomKillReported != nil)
        bench.exited(.lost, at: 13)
        bench.begin(at: 14)
        bench.started(at: 15)
        #expect(bench.job.result.oomKillReported == nil)
        // The lost node reports the kill once more when it returns.
        bench.apply(Self.kill(at: 12))
        #expect(bench.job.result.oomKillReported == nil)
    }
}
