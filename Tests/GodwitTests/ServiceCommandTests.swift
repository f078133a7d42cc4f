import ControlMessages
import SwiftProtobuf
import Testing

@testable import godwit

/// How `godwit service` ends, by what the agent says.
struct ServiceCommandTests {
    private static let file = "service: shop\nimage: docker://shop:1\n"

    private static func service(_ state: String, target: UInt32, failure: String = "") -> WireService {
        .with {
            ($0.id, $0.name, $0.state, $0.targetVersion) = ("id", "shop", state, target)
            ($0.isSettled, $0.ready, $0.desired) = (state == "running", 1, 1)
            $0.versions = [.with { $0.number = 1 }, .with { ($0.number, $0.failure) = (2, failure) }]
        }
    }

    private func apply(endingAs last: WireService) async -> Run {
        let applied = WireServiceApplyReply.with {
            ($0.service, $0.version, $0.change) = (Self.service("updating", target: 2), 2, "updated")
        }
        let agent = ScriptedAgent().answer(applied).answer(WireServiceReply.with { $0.service = last })
            .fail(nil, CommandFailure(.unreachable, "no leader"))
        return await execute("service", "apply", "-", "--wait", agent: agent, input: Self.file)
    }

    @Test func `A wait outlasts an election, and ends when the version is stable`() async {
        let run = await apply(endingAs: Self.service("running", target: 2))
        #expect(run.status == .success && run.output.contains("shop is running: version 2"), "\(run.diagnostics)")
    }

    @Test(arguments: [("running", UInt32(1), "rolled back to version 1"), ("paused", 2, "service logs shop")])
    func `A wait fails with the cause when the update has`(state: String, target: UInt32, words: String) async {
        let run = await apply(endingAs: Self.service(state, target: target, failure: "it exits"))
        #expect(run.status == .failure && run.diagnostics.contains("it exits") && run.diagnostics.contains(words))
    }

    @Test func `A wait for a stack ends with its failed step, although a service has not had its turn`() async {
        var stack = Self.service("updating", target: 2)
        stack.isStack = true
        var applied = WireServiceApplyReply.with { $0.service = stack }
        applied.version = 2
        applied.parts = [applied]
        applied.parts[0].service = Self.service("running", target: 1)
        stack.state = "paused"
        stack.message = "Step 'migrate' has failed."
        let agent = ScriptedAgent().answer(applied).answer(WireServiceReply.with { $0.service = stack })
        let file = "stack: shop\nservices: [{service: web, image: 'docker://shop:1'}]\n"
        let run = await execute("service", "apply", "-", "--stack", "blue", "--wait", agent: agent, input: file)
        #expect(run.status == .failure)
        #expect(run.diagnostics.contains("version 2 of stack shop is paused (Step 'migrate' has failed)"))
        #expect(!run.diagnostics.contains("roll"), "it has no version to roll back to")
        #expect(agent.requests(WireServiceApplyRequest.self).map(\.stack) == ["blue"])
    }

    @Test func `A protected route is marked, and a wait fails while an ingress node has not confirmed it`() async {
        var service = Self.service("running", target: 2)
        service.routes = ["https://a.test/", "tcp:7"]
        service.protections = ["https://a.test/": "login"]
        service.protectionWarning = "the ingress node b has not confirmed it"
        service.isSettled = false
        let run = await apply(endingAs: service)
        #expect(run.status == .failure && run.diagnostics.contains("is running, but the ingress node b"))
        let agent = ScriptedAgent().answer(WireServiceReply.with { $0.service = service })
        let shown = await execute("service", "show", "shop", agent: agent)
        #expect(shown.output.contains("https://a.test/ (login), tcp:7"))
    }

    @Test func `A removal is over when the service is gone`() async {
        let agent = ScriptedAgent().answer(WireServiceReply.with { $0.service = Self.service("removing", target: 2) })
            .fail(nil, nil, CommandFailure(.notFound, "there is no service"))
        let run = await execute("service", "remove", "shop", "--wait", agent: agent)
        #expect(run.status == .success && run.output == "service shop is removed\n")
    }

    @Test func `The history of a service says nothing of deadlines or CPU time`() async {
        let history = WireJobExplainReply.with {
            ($0.job.name, $0.job.kind, $0.job.state, $0.job.counts) = ("shop", "service", "running", .init())
        }
        let shown = WireServiceReply.with { $0.service = Self.service("running", target: 2) }
        let text = await execute("service", "explain", "shop", agent: ScriptedAgent().answer(shown).answer(history))
            .output
        #expect(text.contains("Service shop") && text.contains("shop is running: version 2"))
        #expect(!text.contains("deadline") && !text.contains("CPU"))
    }

    @Test func `Scale takes a number, a range or everyNode`() async {
        let agent = ScriptedAgent()
        for text in ["3", "0-6", "everyNode"] { _ = await execute("service", "scale", "shop", text, agent: agent) }
        let sent = agent.requests(WireServiceChangeRequest.self).map(\.scale)
        #expect(sent.map(\.minimum) == [3, 0, 0] && sent.map(\.maximum) == [3, 6, 0] && sent.last?.everyNode == true)
        for text in ["6-2", "1-2-3", "2-", "many", ""] {
            #expect(await execute("service", "scale", "shop", text).status == .usage, "\(text)")
        }
    }
}
