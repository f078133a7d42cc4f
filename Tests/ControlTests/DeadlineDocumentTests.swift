import ClusterState
import ControlAPI
import ControlMessages
import JobFile
import JobModel
import Methods
import Testing
import Transport

@testable import AgentTestSupport
@testable import Control

/// Deadlines as times of day, for whole workflows, and in updates.
struct DeadlineDocumentTests {
    private static let program = "image: {rootfs: /r}, command: [work]"

    private func read(_ text: String) throws -> JobFileContents {
        try Control.DocumentReader().jobFile(Array(text.utf8), baseFolder: "/")
    }

    @Test(arguments: [
        ("7:00", "02T07:00"), ("23:30Z", "01T23:30"), ("12:00", "02T12:00"), ("01:00 +02:00", "01T23:00"),
    ])
    func `A time of day means its next occurrence`(text: String, expected: String) throws {
        let noon = try #require(Timestamp(text: "2027-03-01T12:00Z"))
        let time = try #require(TimeOfDay(text: text))
        #expect(time.next(after: noon) == Timestamp(text: "2027-03-\(expected)Z"))
    }

    @Test(arguments: ["", "7", "07:00:00", "24:00", "7:60", "7:00 pm"])
    func `Other texts are no time of day`(text: String) { #expect(TimeOfDay(text: text) == nil) }

    @Test func `A schedule keeps its time of day in its document`() throws {
        let job = try read("{name: a, \(Self.program), schedule: '0 1 * * *', objective: {deadline: '07:00'}}").jobs[0]
        #expect(job.dailyDeadline?.text == "07:00")
        #expect(try JobSpecificationParser.parse(job.document, folder: "/", now: .epoch) == job)
        #expect(throws: DocumentProblems.self) {
            try read("{name: a, \(Self.program), objective: {deadline: '07:00'}}")
        }
    }

    @Test func `The jobs of a workflow take its deadline`() throws {
        func workflow(_ objective: String) -> String {
            let jobs = "{name: a, \(Self.program)}, {name: b, \(Self.program), objective: {\(objective)}}"
            return "{workflow: w, objective: {deadline: 1h}, jobs: [\(jobs)]}"
        }
        let jobs = try read(workflow("cpuTime: 1m")).jobs
        #expect(jobs[0].objective == .deadline(frame: .seconds(3600)))
        #expect(jobs[1].objective == .cpuTime(amount: .seconds(60), frame: .seconds(3600)))
        #expect(throws: DocumentProblems.self) { try read(workflow("deadline: 5m")) }
    }

    @Test func `An update of a deadline passes admission`() async throws {
        try await ControlBench.with { control in
            _ = try await control.running(ControlBench.job("a", "objective: {cpuTime: 60s, deadline: 1h}"))
            for (fields, answer) in [
                ("deadline: '10s'", "was not updated"), ("deadline: 'soon'", "a time of day"),
                ("deadline: '2h' priority: -1", "second update"), ("cpu_seconds: -1", "from 1ms"),
                ("run_seconds: 5", "expected to end by"), ("cpu_seconds: 60", "can be kept"),
                ("deadline: '5m'", "can be kept"),
                ("deadline: '10s' allow_infeasible: true", "changed_count: 1"),
            ] {
                try await control.say("ada", .jobSteer, "verb: 'update' jobs: 'a' \(fields)", answer)
            }
        }
    }

    @Test(arguments: ["", "array: 2", "schedule: '0 1 * * *'"])
    func `A retry is recognised with a time of day, and after an update`(key: String) async throws {
        try await ControlBench.with { control in
            let text = ControlBench.job("a", "objective: {deadline: '07:00Z'}\n\(key)\n")
            let request = WireJobSubmitRequest.document(text, key: "k")
            let first = try await control.ask { try await $0.call(.jobSubmit, request) }
            let second = try await control.ask { try await $0.call(.jobSubmit, request) }
            #expect(second.id == first.id)
            let update = "verb: 'update' jobs: 'a' deadline: '2d' cpu_seconds: 60"
            try await control.say("ada", .jobSteer, update, "changed_count: 1")
            let third = try await control.ask { try await $0.call(.jobSubmit, request) }
            #expect(third.id == first.id)
            let other = await control.failure {
                _ = try await $0.call(.jobSubmit, .document(text + "weight: 2", key: "k"))
            }
            #expect(other?.message.contains("another specification") == true)
        }
    }

    @Test func `A late array is accepted with a warning`() async throws {
        try await ControlBench.with { control in
            let text = ControlBench.job("a", "array: 100\nobjective: {cpuTime: 50s, deadline: 1m}")
            var request = WireJobPlanRequest()
            request.document = .text(text)
            let plan = try await control.ask { try await $0.call(.jobPlan, request) }
            #expect(plan.admission.verdict == .bestEffort)
            let reply = try await control.ask { try await $0.call(.jobSubmit, .document(text)) }
            #expect(reply.admission.verdict == .bestEffort)
            #expect(reply.sizeWarning.contains("may miss its deadline"))
            #expect(plan.warnings == [reply.sizeWarning])
        }
    }
}
