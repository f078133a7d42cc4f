import ControlMessages
import SwiftProtobuf
import Testing

@testable import godwit

/// `godwit node logs`.
struct NodeLogsTests {
    @Test func linesStayTextAndGapsAreTold() async {
        let replies: [WireNodeLogsReply] = [
            .with { $0.lines = ["one"] }, .with { ($0.lines, $0.missedLines) = (["\u{1B}[2Jtwo"], 3) },
        ]
        let agent = ScriptedAgent().stream(replies)
        let run = await execute("node", "logs", "n2", "-f", "-n", "5", agent: agent)
        #expect(run.status == .success && run.output.hasPrefix("one\n") && run.output.hasSuffix("two\n"))
        #expect(!run.output.contains("\u{1B}"))
        #expect(run.diagnostics == "godwit: 3 lines are missing here; see the journal on n2\n")
        let asked = WireNodeLogsRequest.with { ($0.node, $0.tailLines, $0.follow) = ("n2", 5, true) }
        #expect(agent.requests(WireNodeLogsRequest.self) == [asked])
        let json = lines(await execute("node", "logs", "n2", "-o", "json", agent: agent).output)
        #expect(json.count == 3 && json[0].contains(#""lines":["one"]"#))
    }

    @Test func sinceLeavesOutOlderLinesOfBothFormats() async {
        let old: [String] = ["2026-01-31T11:59:59.250Z info a: old", #"{"time":"2026-01-31T11:59:59.250Z"}"#]
        let new: [String] = ["2026-01-31T12:00:00.250Z info a: new", #"{"time":"2026-01-31T12:00:00.250Z"}"#]
        let replies: [WireNodeLogsReply] = [.with { $0.lines = old }, .with { $0.lines = new }]
        let agent = ScriptedAgent().stream(replies)
        let run = await execute("node", "logs", "n2", "--since", "2026-01-31T12:00Z", agent: agent)
        #expect(run.output == "\(new[0])\n\(new[1])\n")
    }
}
