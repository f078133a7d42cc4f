import ClusterState
import ControlMessages
import JobModel
import Methods
import Testing

@testable import AgentTestSupport
@testable import Replication

/// `godwit job accept`.
@Suite(.timeLimit(.minutes(5)))
struct AcceptTests {
    /// A job without checkpoints, which runs to its end when it is in doubt.
    private static let job = "image: {rootfs: /r}, command: [work], checkpoint: {recovery: fail}"

    private func succeedInDoubt(_ name: String, _ control: ControlBench) async throws {
        let bench = control.bench
        let id = try await bench.replica.resolve(name).id
        try await bench.until(id, "it runs") { $0.state == .running }
        let doubt = Doubt(.input, "Its input was damaged")
        _ = try await bench.replica.propose(.doubt(.reportDoubt(job: id, doubt: doubt, time: bench.time.now)))
        bench.host.end(bench.key(id), .exited(code: 0))
        try await bench.until(id, "it has failed") { $0.state == .failed }
    }

    @Test func onlyItsOwnerCompletesAJobAndItsCancelledDependentsRunAgain() async throws {
        try await ControlBench.with { control in
            for keys in ["name: a", "name: b, after: [a]", "name: c, after: [b]"] {
                try await control.say("ada", .jobSubmit, "document {content: '{\(keys), \(Self.job)}'}")
            }
            try await control.say("ada", .jobAccept, "job {name_or_id: 'a'}", "is not in doubt")
            try await succeedInDoubt("a", control)
            #expect(try await control.bench.replica.resolve("c").state == .cancelled)
            try await control.say("bo", .jobAccept, "job {name_or_id: 'a'}", "ada")
            try await control.say("ada", .jobAccept, "job {name_or_id: 'a'}", "Submitted again to follow it: b, c.")
            #expect(try await control.bench.replica.resolve("a").state == .completed)
            #expect(try await control.bench.replica.resolve("c").state == .queued)
        }
    }

    @Test func aWorkflowGoesOnAfterItsAcceptedTask() async throws {
        try await ControlBench.with { control in
            let file = "{workflow: w, jobs: [{name: a, array: 1, \(Self.job)}, {name: b, after: [a], \(Self.job)}]}"
            try await control.say("ada", .jobSubmit, "document {content: '\(file)'}")
            try await succeedInDoubt("w.a[0]", control)
            #expect(try await control.bench.replica.resolve("w").state == .failed)
            try await control.say("ada", .jobAccept, "job {name_or_id: 'w'}", "Submitted again to follow it: w.b.")
            #expect(try await control.bench.replica.resolve("w.a").state == .completed)
            #expect(try await control.bench.replica.resolve("w").counts?.description == "1 done, 0 failed, 1 left")
        }
    }
}
