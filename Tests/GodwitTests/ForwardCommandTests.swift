import ControlMessages
import Testing

@testable import godwit

/// `godwit forward`, up to where it listens; the scenario `Forwarding` has the rest.
struct ForwardCommandTests {
    @Test(arguments: [
        ("80", "web"), ("80", "web:0"), ("70000", "web:80"), (":80", "web:80"), ("80", ":80"), ("80", ""),
    ])
    func whatIsNoPortIsNotSent(local: String, target: String) async {
        #expect(await execute("forward", local, target, agent: ScriptedAgent()).status == .usage)
    }

    @Test func aRefusalEndsItBeforeItListens() async {
        let agent = ScriptedAgent().fail(CommandFailure(.forbidden, "no"))
        #expect(await execute("forward", "0", "web:80", "--node", "n2", agent: agent).status == .usage)
        #expect(await execute("forward", "[::1]:0", "192.0.2.1:80", "--node", "n2", agent: agent).status == .forbidden)
        #expect(
            agent.requests(WirePortOpenRequest.self).map { [$0.job, $0.address, $0.node] } == [["", "192.0.2.1", "n2"]]
        )
    }
}
