import JobModel
import ClusterState
import ControlAPI
import ControlMessages
import Methods
import SwiftProtobuf
import Testing
import Transport

@testable import AgentTestSupport
@testable import SubsystemCore
@testable import Jobs
@testable import Replication

/// What is said of a job beforehand is what becomes of it.
@Suite(.timeLimit(.minutes(5)))
struct ControlPlacementTests {
    @Test func constraintsHoldForAnAgentThatIsAloneToo() async throws {
        try await ControlBench.with { control in
            let text = ControlBench.job("picky", "constraints: {labels: {partition: gpu}}\n")
            let plan = try await control.ask { try await $0.call(.jobPlan, .with { $0.document = .text(text) }) }
            let why = "knot has no label partition, the job wants partition: gpu."
            #expect(plan.admission.verdict == .infeasible)
            #expect(plan.admission.reason == "No node can run it: \(why)")
            #expect(plan.node.isEmpty)
            // Without a deadline it may wait for a node that is still to come.
            let reply = try await control.ask { try await $0.call(.jobSubmit, .document(text)) }
            let id = JobID(rawValue: reply.id)
            try await control.bench.until(id, "it says why") { $0.message.hasPrefix("Waits for a node") }
            #expect(try await control.bench.job(id).state == .queued)
            #expect(try await control.bench.job(id).message == "Waits for a node: \(why)")
            #expect(control.bench.host.running.isEmpty)
        }
    }

    @Test func planAndSubmissionAgreeAboutADeadlineThatNoNodeCanKeep() async throws {
        try await ControlBench.with { control in
            let more = "objective: {cpuTime: 10s, frame: 1m}\nconstraints: {node: srv21}\n"
            let text = ControlBench.job("picky", more)
            let plan = try await control.ask { try await $0.call(.jobPlan, .with { $0.document = .text(text) }) }
            #expect(plan.admission.verdict == .infeasible)
            let why = "knot is not among the nodes that the job names. There is no node 'srv21'."
            #expect(plan.admission.reason == "No node can run it: \(why)")
            let failure = await control.failure { _ = try await $0.call(.jobSubmit, .document(text)) }
            #expect(failure?.code == .conflict)
            #expect(failure?.message.contains(plan.admission.reason) == true)
            #expect(failure?.message.contains("more time") == false, "that would not help")
            #expect(await control.bench.replica.state.jobCount == 0)
        }
    }

    @Test func `Only the leader reports on a job without a node`() async throws {
        try await ClusterBench.with(["a", "b", "c"]) { _, agents in
            let request = WireJobSubmitRequest.with { request in
                request.document = .text("{name: large, image: {rootfs: /r}, resources: {memory: 100GiB}}")
                request.idempotencyKey = "large"
            }
            let reply = try await ClusterBench.oncePossible {
                try await agents[0].ask(.jobSubmit, request)
            }
            let id = JobID(rawValue: reply.id)
            for agent in agents { try await ClusterBench.until { await agent.replica.state.job(id) != nil } }
            for _ in 0..<5 {
                for agent in agents {
                    await agent.controller.tick()
                    await agent.leader.runAllControllers()
                }
            }
            let why = "it needs 100 GiB; the largest node, a, has 4 GiB. Ask for less, or add a node that has more."
            #expect(await agents[0].replica.state.job(id)?.message == "Waits for memory: \(why)")
            let told = try await agents[0].replica.decisions(of: id, limit: 1000)
            #expect(told.map(\.decision.sentence) == ["Waits for memory: \(why)"])
            // What it may be given is what some node has, whoever leads.
            let resize = WireJobResizeRequest.with { resize in
                resize.job = .named("large")
                resize.memoryBytes = 5 << 30
            }
            let failure = await failure {
                _ = try await ClusterBench.oncePossible {
                    try await agents[0].ask(.jobResize, resize)
                }
            }
            #expect(
                failure?.message
                    == "'large' cannot have 5 GiB of memory: the largest node that may run it, a, has 4 GiB for "
                    + "jobs; ask for less"
            )
        }
    }

    @Test func moreVCPUsThanTheNodeHasAreNotHeldForAJob() async throws {
        try await ControlBench.with { control in
            let id = try await control.running()
            let resize = WireJobResizeRequest.with {
                $0.job = .named("solver")
                $0.vcpus = 64
            }
            let failure = await control.failure { _ = try await $0.call(.jobResize, resize) }
            #expect(failure?.code == .invalid)
            #expect(
                failure?.message == "'solver' cannot be held at 64.00 vCPUs: the node has 2.00 for jobs; ask for less"
            )
            #expect(try await control.bench.job(id).resources.pinnedAllocation == nil)
        }
    }
}
