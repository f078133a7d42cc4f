import ControlMessages
import JobModel
import SwiftProtobuf
import Testing

@testable import godwit

/// What `service apply` does with a stack while some agents are of release 0.5.0.
struct StackFallbackTests {
    private static let compose = """
        name: shop
        services:
          web: {image: web, container_name: front, depends_on: [db]}
          db: {image: db, restart: always}

        """

    /// The answer of a leader of 0.5.0, or that of a newer leader of such nodes.
    private static func refusal(of keys: String..., byOldLeader isOld: Bool) -> CommandFailure {
        var failure = CommandFailure(.failure, "the file is refused")
        if isOld {
            failure.problems = keys.map { key in .with { $0.path = key } }
        } else {
            failure.reason = Reason(.upgradeNeeded)
        }
        return failure
    }

    private func documents(sentTo agent: ScriptedAgent) -> [String] {
        agent.requests(WireServiceApplyRequest.self).map { String(decoding: $0.document.content, as: UTF8.self) }
    }

    @Test(arguments: [true, false])
    func `A converted file is applied one by one, without the newer keys`(isOld: Bool) async throws {
        let newerKeys = Self.refusal(of: "aliases", "restart", byOldLeader: isOld)
        // The calls are the stack, the plan of `web`, `db`, and `web` twice.
        let agent = ScriptedAgent()
            .fail(Self.refusal(of: "stack", "services", byOldLeader: isOld), newerKeys, nil, newerKeys)
        let run = await execute("service", "apply", "-", agent: agent, input: Self.compose)
        #expect(run.status == .success, "\(run.diagnostics)")
        #expect(run.diagnostics.contains("form no stack"))
        #expect(run.diagnostics.contains("also after exit code 0"))
        let sent = documents(sentTo: agent)
        try #require(sent.count == 5)
        #expect(sent[2].contains("\nservice: db\n"))
        #expect(sent[3].contains("\nrestart: onFailure\n"))
        #expect(sent[4].contains("\nservice: web\n"))
        #expect(!sent[4].contains("\nrestart:"))
        #expect(!sent[4].contains("\naliases:"))
    }

    private static let needingStacks: [(text: String, options: [String])] = [
        ("stack: shop\nservices: [{service: web, image: 'docker://web'}]\n", []), (compose, ["--stack", "blue"]),
        (
            compose.replacing("[db]", with: "{db: {condition: service_completed_successfully}}"),
            ["--accept", "service"]
        ),
    ]

    @Test(arguments: needingStacks.indices, [true, false])
    func `A file that needs a stack changes nothing`(index: Int, isOld: Bool) async {
        let (text, options) = Self.needingStacks[index]
        let agent = ScriptedAgent().fail(Self.refusal(of: "stack", "services", byOldLeader: isOld))
        let run = await execute(["service", "apply", "-"] + options, agent: agent, input: text)
        #expect(run.diagnostics.contains("a stack needs godwitd"), "\(run.diagnostics)")
        #expect(documents(sentTo: agent).count == 1)
    }

    @Test func `Another mistake in the stack causes no fallback`() async {
        let agent = ScriptedAgent().fail(Self.refusal(of: "services", byOldLeader: true))
        #expect(await execute("service", "apply", "-", agent: agent, input: Self.compose).status != .success)
        #expect(documents(sentTo: agent).count == 1)
    }
}
