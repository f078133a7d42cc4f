import Checkpointing
import JobModel
import ClusterState
import ControlAPI
import ControlMessages
import Methods
import Storage
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Control
@testable import Jobs
@testable import Replication
@testable import Telemetry
@testable import Waiting

/// What users may ask of an agent, and what they are told.
@Suite(.timeLimit(.minutes(5)))
struct ControlServiceTests {
    // MARK: Rights

    @Test func `The read role changes nothing`() async throws {
        try await ControlBench.with { control in
            let id = try await control.running()
            let solver = WireJobReference.named("solver")
            let failures = [
                await control.failure("eve", .read) {
                    _ = try await $0.call(.jobSubmit, .document(ControlBench.job("other")))
                },
                await control.failure("eve", .read) { _ = try await $0.call(.jobCancel, .with { $0.job = solver }) },
                await control.failure("eve", .read) {
                    _ = try await $0.call(.jobCheckpoint, .with { $0.job = solver })
                },
                await control.failure("eve", .read) { _ = try await $0.call(.jobRestore, .with { $0.job = solver }) },
                await control.failure("eve", .read) {
                    _ = try await $0.call(
                        .jobResize,
                        .with {
                            $0.job = solver
                            $0.vcpus = 1
                        }
                    )
                },
            ]
            #expect(failures.map { $0?.code } == [.forbidden, .forbidden, .forbidden, .forbidden, .forbidden])
            #expect(failures[0]?.message.contains("--role submit") == true)
            let record = try await control.bench.job(id)
            #expect(record.state == .running && record.request == nil && record.resources.pinnedAllocation == nil)
            #expect(await control.bench.replica.state.jobCount == 1)
            #expect(control.bench.registry.render().contains("godwit_requests_refused_total 5.0\n"))
        }
    }

    @Test func `The read role sees everything`() async throws {
        try await ControlBench.with { control in
            try await control.running()
            let solver = WireJobReference.named("solver")
            try await control.ask("eve", .read) { client in
                #expect(try await client.call(.status).jobsRunning == 1)
                #expect(try await client.call(.nodeList).nodes.map(\.name) == ["knot"])
                #expect(try await client.call(.jobList, .init()).jobs.map(\.name) == ["solver"])
                #expect(try await client.call(.jobShow, .with { $0.job = solver }).job.state == "running")
                #expect(try await client.call(.jobExplain, .with { $0.job = solver }).decisions.isEmpty == false)
                let plan = try await client.call(.jobPlan, .with { $0.document = .text(ControlBench.job("plan")) })
                #expect(plan.admission.verdict == .bestEffort)
                #expect(try await client.call(.echo, .with { $0.payload = .init([1, 2]) }).payload.count == 2)
            }
        }
    }

    @Test func aUserActsOnOwnJobsAndAnAdministratorOnAll() async throws {
        try await ControlBench.with { control in
            try await control.running(user: "ada")
            let cancel = WireJobCancelRequest.with { $0.job = .named("solver") }
            let failure = await control.failure("bob", .submit) { _ = try await $0.call(.jobCancel, cancel) }
            #expect(failure?.code == .forbidden)
            #expect(
                failure?.message.hasPrefix("job 'solver' belongs to ada; ask its owner or an administrator") == true
            )
            let own = try await control.ask("ada", .submit) { try await $0.call(.jobCancel, cancel) }
            #expect(own.state == "cancelled")
            try await control.running(ControlBench.job("second"), user: "ada")
            let bare = await control.failure("root", .admin) {
                _ = try await $0.call(.jobCancel, .with { $0.job = .named("second") })
            }
            #expect(bare?.message.contains("write ada/second") == true)
            let other = try await control.ask("root", .admin) {
                try await $0.call(.jobCancel, .with { $0.job = .named("ada/second") })
            }
            #expect(other.state == "cancelled")
        }
    }

    @Test func `The beginning of an ID selects a job for a read, but not for a change`() async throws {
        try await ControlBench.with { control in
            try await control.running(user: "ada")
            func show(_ name: String) async throws -> WireJobSummary {
                try await control.ask("ada", .submit) {
                    try await $0.call(.jobShow, .with { $0.job = .named(name) }).job
                }
            }
            let job = try await show("solver")
            let prefix = String(job.id.dropLast())
            #expect(try await show(prefix).id == job.id)
            let failure = await control.failure("ada", .submit) {
                _ = try await $0.call(.jobCancel, .with { $0.job = .named(prefix) })
            }
            #expect(failure?.code == .notFound)
            let byNumber = try await control.ask("root", .admin) {
                try await $0.call(.jobCancel, .with { $0.job = .named("\(job.number)") })
            }
            #expect(byNumber.state == "cancelled")
        }
    }

    // MARK: Submitting

    @Test func aSubmissionIsAcknowledgedWhenItIsDurableAndTheJobStarts() async throws {
        try await ControlBench.with { control in
            let id = try await control.running(ControlBench.job("solver", "resources: {memory: 1GiB}\n"))
            let record = try await control.bench.job(id)
            #expect(record.submitter == UserID(rawValue: "ada"))
            #expect(record.memoryLimit == .gibibytes(1))
            #expect(try await control.bench.store.load().entries.count >= 2)
            // The record names the same start that the submission was written with.
            #expect(record.incarnation.rawValue == 1)
        }
    }

    @Test func `A retried submission finds its job and reserves no capacity`() async throws {
        try await ControlBench.with { control in
            let request = WireJobSubmitRequest.document(
                ControlBench.job("solver", "resources: {memory: 3GiB}\n"),
                key: "once"
            )
            let first = try await control.ask { try await $0.call(.jobSubmit, request) }
            try await control.bench.until(JobID(rawValue: first.id), "it runs") { $0.state == .running }
            let second = try await control.ask { try await $0.call(.jobSubmit, request) }
            #expect(first.id == second.id)
            #expect(await control.bench.controller.jobsWithClaims.map(\.rawValue) == [first.id])
            #expect(control.bench.registry.render().contains("godwit_jobs_submitted_total 1.0\n"))
        }
    }

    @Test func everyProblemOfADocumentComesWithItsPlace() async throws {
        try await ControlBench.with { control in
            let text = "name: Solver!\nimage: {rootfs: /r}\nresources: {memoy: 1GiB}\n"
            let failure = await control.failure { _ = try await $0.call(.jobSubmit, .document(text)) }
            #expect(failure?.code == .invalid)
            #expect(failure?.message == "job.yaml has 2 problems")
            #expect(failure?.problems.map(\.position.line) == [1, 3])
            #expect(failure?.problems.last?.message.contains("'memory'") == true)
            let plan = await control.failure { _ = try await $0.call(.jobPlan, .with { $0.document = .text(text) }) }
            #expect(plan?.problems.count == 2)
        }
    }

    @Test func `A run time beside jobs without a time limit is refused with a remedy that works`() async throws {
        try await ControlBench.with { control in
            try await control.running(ControlBench.job("endless", "resources: {cpus: 2}\npriority: -1\n"))
            let text = ControlBench.job("timed", "objective: {runTime: 60s, deadline: 1d}\n")
            let failure = await control.failure { _ = try await $0.call(.jobSubmit, .document(text)) }
            let message = try #require(failure?.message)
            #expect(!message.contains("Allow more time"))
            #expect(message.contains("`objective.cpuTime`"))
            try await control.running(ControlBench.job("timed", "objective: {cpuTime: 60s, deadline: 1d}\n"))
        }
    }

    @Test func aDeadlineThatCannotBeKeptIsRefusedUnlessItIsWanted() async throws {
        try await ControlBench.with { control in
            _ = try await control.bench.running(
                Bench.deadline("first", cpuTime: 170, within: 100)
            )
            let text = ControlBench.job("late", "objective: {cpuTime: 100s, frame: 100s}\nresources: {cpus: 2}\n")
            let failure = await control.failure { _ = try await $0.call(.jobSubmit, .document(text)) }
            #expect(failure?.code == .conflict)
            #expect(failure?.message.hasPrefix("'late' was not submitted. The deadline cannot be kept") == true)
            #expect(failure?.message.contains("--allow-infeasible") == true)
            #expect(failure?.reason == Reason(.infeasible, names: ["cause": "deadlineTooEarly"]))
            #expect(await control.bench.replica.state.jobCount == 1)
            let plan = try await control.ask { try await $0.call(.jobPlan, .with { $0.document = .text(text) }) }
            #expect(plan.admission.verdict == .infeasible)
            #expect(plan.node == "knot")
            #expect(plan.admission.reason.hasSuffix("at the earliest."), "a refused job gets no second verdict")
            #expect(await control.bench.replica.state.jobCount == 1, "a plan submits nothing")
            let reply = try await control.ask { try await $0.call(.jobSubmit, .document(text, allowInfeasible: true)) }
            #expect(reply.admission.verdict == .infeasible)
        }
    }

    @Test func `Only one of two concurrent submissions is admitted to the remaining capacity`() async throws {
        try await ControlBench.with { control in
            // Each asks for 60 % of the node's two vCPUs.
            let more = "objective: {cpuTime: 120s, frame: 100s}\nresources: {cpus: 2}\n"
            // A single node's first submission, even a refused one, raises the state format with a write of its own.
            let oversized = ControlBench.job("wide", "resources: {memory: 8GiB}\n")
            _ = await control.failure { _ = try await $0.call(.jobSubmit, .document(oversized)) }
            // Reading the history writes it; otherwise its timer could reach the gate before the first submission.
            _ = try await control.bench.replica.decisions(of: nil, limit: 1)
            let gate = control.bench.disk.hold()
            async let first = control.failure {
                _ = try await $0.call(.jobSubmit, .document(ControlBench.job("a", more)))
            }
            await gate.reached()
            // The first one is not durable yet when the second one is asked about.
            async let second = control.failure {
                _ = try await $0.call(.jobSubmit, .document(ControlBench.job("b", more)))
            }
            try await Bench.wait { control.bench.controller.admissionLock.waitingCount > 0 }
            gate.open()
            let failures = await [first, second]
            #expect(failures[0] == nil)
            #expect(failures[1]?.code == .conflict)
            #expect(failures[1]?.message.hasPrefix("'b' was not submitted. The deadline cannot be kept") == true)
            #expect(await control.bench.replica.state.jobCount == 1)
        }
    }

    @Test func `A job that can never run on this node is refused`() async throws {
        try await ControlBench.with { control in
            let text = ControlBench.job("wide", "resources: {memory: 8GiB}\n")
            let failure = await control.failure { _ = try await $0.call(.jobSubmit, .document(text)) }
            #expect(failure?.code == .invalid)
            #expect(failure?.message.contains("asks for 8 GiB of memory, and the node has 4 GiB") == true)
            let plan = try await control.ask { try await $0.call(.jobPlan, .with { $0.document = .text(text) }) }
            #expect(plan.admission.verdict == .infeasible)
        }
    }

    @Test func aPlanSaysWhatTheNodeDoesNotHave() async throws {
        try await ControlBench.with { control in
            let mounts = "mounts: [{source: /data/in, target: /in}]\n"
            let text = ControlBench.job("mounted", mounts)
            func plan() async throws -> WireAdmission {
                try await control.ask { try await $0.call(.jobPlan, .with { $0.document = .text(text) }) }.admission
            }
            #expect(try await plan().verdict == .bestEffort)
            control.bench.host.take("/data/in")
            let admission = try await plan()
            #expect(admission.verdict == .infeasible)
            #expect(admission.reason == "There is no /data/in on node knot, and the job cannot start without it.")
            let due = ControlBench.job("due", "objective: {cpuTime: 10s, frame: 100s}\n" + mounts)
            var request = WireJobSubmitRequest.document(due)
            request.refuseMissing = true
            let failure = await control.failure { [request] in _ = try await $0.call(.jobSubmit, request) }
            #expect(failure?.code == .conflict)
            let remedy = "Submit it with --allow-infeasible to try it anyway"
            #expect(failure?.message == "'due' was not submitted. \(admission.reason) \(remedy)")
            request.allowInfeasible = true
            let reply = try await control.ask { [request] in try await $0.call(.jobSubmit, request) }
            #expect(reply.admission.verdict == .feasible && reply.missing == "/data/in")
            // Programs of earlier releases have it taken, and see it fail.
            let old = try await control.ask { try await $0.call(.jobSubmit, .document(text)) }
            #expect(old.missing == "/data/in")
        }
    }

    @Test func aPlanSaysThatTheJobWouldWait() async throws {
        try await ControlBench.with { control in
            try await control.running(ControlBench.job("first", "resources: {memory: 3GiB}\n"))
            let plan = try await control.ask {
                try await $0.call(
                    .jobPlan,
                    .with { $0.document = .text(ControlBench.job("second", "resources: {memory: 2GiB}\n")) }
                )
            }
            #expect(plan.admission.reason.contains("Waits for memory"))
        }
    }

    @Test func `A full disk is reported, and nothing is acknowledged`() async throws {
        try await ControlBench.with { control in
            try await control.bench.store.failNextWrite(of: control.bench.replica)
            let failure = await control.failure { _ = try await $0.call(.jobSubmit, .document(ControlBench.job())) }
            #expect(failure?.code == .exhausted)
            #expect(
                failure?.message == "the change was not made, nothing is lost: no space left on the disk"
            )
            #expect(await control.bench.replica.state.jobCount == 0)
            try await control.bench.unclaimed()
            // The next one is as if nothing had been.
            try await control.running()
        }
    }

    @Test func aNameIsTakenUntilItsJobHasEnded() async throws {
        try await ControlBench.with { control in
            try await control.running()
            let failure = await control.failure { _ = try await $0.call(.jobSubmit, .document(ControlBench.job())) }
            #expect(failure?.code == .conflict)
            #expect(failure?.message.contains("The name 'solver' belongs to job") == true)
            // The refused job's room is freed by a task of its own.
            try await Bench.wait { await control.bench.controller.claims.count == 1 }
        }
    }
}
