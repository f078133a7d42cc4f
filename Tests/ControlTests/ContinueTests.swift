import ClusterState
import ControlMessages
import JobModel
import Methods
import Testing

@testable import AgentTestSupport
@testable import Replication

/// `godwit job restart --from-checkpoint`.
@Suite(.timeLimit(.minutes(5)))
struct ContinueTests {
    /// Waits until a job runs, takes a checkpoint, and lets its program fail.
    private func failAfterCheckpoint(_ name: String, _ control: ControlBench) async throws {
        let bench = control.bench
        let id = try await bench.replica.resolve(name).id
        try await bench.until(id, "it runs") { $0.state == .running }
        try await bench.checkpoint(id)
        bench.host.end(bench.key(id), .exited(code: 1))
        try await bench.until(id, "it has failed") { $0.state == .failed }
    }

    @Test func aJobContinuesWithTheLimitsThatItsOwnerMayHaveNow() async throws {
        try await ControlBench.with { control in
            let id = try await control.running(ControlBench.job("a", "resources: {memory: 1GiB}"))
            try await failAfterCheckpoint("a", control)
            try await control.say("root", .accountSet, "account {name: 'ada' longest_run_seconds: 3600}")
            try await control.say("bo", .jobContinue, "job {name_or_id: 'a'}", "ada")
            try await control.say("ada", .jobContinue, "job {name_or_id: '1'} time_limit_seconds: 7200", "Ask for that")
            try await control.say("ada", .jobContinue, "job {name_or_id: '1'} memory_bytes: 9000000", "between 1")
            #expect(try await control.bench.job(id).state == .failed)
            try await control.say("ada", .jobContinue, "job {name_or_id: '1'} memory_bytes: 2147483648")
            let record = try await control.bench.until(id, "it runs again") { $0.state == .running }
            #expect(record.memoryLimit == .gibibytes(2))
            #expect(record.specification.scheduling.timeLimit == .seconds(3600))
        }
    }

    @Test func aJobWithoutACheckpointIsRefused() async throws {
        try await ControlBench.with { control in
            let id = try await control.running(ControlBench.job("a"))
            try await control.say("ada", .jobContinue, "job {name_or_id: 'a'}", "only a job that has ended")
            control.bench.host.end(control.bench.key(id), .exited(code: 1))
            try await control.bench.until(id, "it has failed") { $0.state == .failed }
            try await control.say("ada", .jobContinue, "job {name_or_id: 'a'}", "'a' has no checkpoint")
        }
    }

    @Test func aWorkflowContinuesItsTasksAndRunsWhatFollowsThem() async throws {
        try await ControlBench.with { control in
            let job = "image: {rootfs: /r}, command: [work]"
            let file = "{workflow: w, jobs: [{name: a, array: 1, \(job)}, {name: b, after: [a], \(job)}]}"
            try await control.say("ada", .jobSubmit, "document {content: '\(file)'}")
            try await failAfterCheckpoint("w.a[0]", control)
            #expect(try await control.bench.replica.resolve("w").state == .failed)
            try await control.say("ada", .jobContinue, "job {name_or_id: 'w'}", "Restarted to follow it: w.b.")
            #expect(try await control.bench.replica.resolve("w").counts?.left == 2)
        }
    }
}
