import Reports
import ControlMessages
import FoundationEssentials
import SwiftProtobuf
import Synchronization
import Testing

@testable import godwit

/// What others wrote cannot command a terminal, and reaches programs as it is.
struct TerminalTests {
    private static let text = "a\u{1B}]0;title\u{7}\u{1B}[31m\rb\u{7F}\u{9B}\u{202E}\tü\r"

    private func logs(_ options: String..., width: Int?) async -> Run {
        let agent = ScriptedAgent()
        let lines = [false, true].map { isError in
            WireLogLine.with { ($0.text, $0.isStderr) = (Data(Self.text.utf8), isError) }
        }
        agent.state.withLock { $0.logs = [.with { $0.lines = lines }] }
        return await execute(options + ["job", "logs", "j"], agent: agent, width: width)
    }

    private func written(isTerminal: Bool = true, _ body: (OutputChannel) throws -> Void) rethrows -> [UInt8] {
        let written = Mutex<[UInt8]>([])
        let channel = OutputChannel(isTerminal: isTerminal, width: nil, height: nil) { bytes in
            written.withLock { $0 += bytes }
            return true
        }
        try body(channel)
        channel.finish()
        return written.withLock { $0 }
    }

    @Test func `Logs are escaped for a terminal, and neither for a pipe nor with --raw`() async {
        let shown = await logs(width: 80)
        #expect(shown.output == #"a\u001b]0;title\u0007\u001b[31m\u000db\u007f\u009b\u202e"# + "\tü\r\n")
        #expect(shown.diagnostics == shown.output)
        for run in [await logs(width: nil), await logs("--raw", width: 80)] {
            #expect(run.output == Self.text + "\n" && run.diagnostics == run.output)
        }
    }

    @Test func `Where bytes are cut into pieces makes no difference`() throws {
        let bytes = Array("ü\u{9B}🐦\u{2066}".utf8) + [0x9B, 0xFF, 0x41, 0xE2, 0x80]
        for cut in 0...bytes.count {
            func send(_ channel: OutputChannel) throws {
                for piece in [bytes[..<cut], bytes[cut...]] { try channel.send(Array(piece)) }
            }
            #expect(try written(send) == Array("ü\\u009b🐦\\u2066\u{FFFD}\u{FFFD}A\u{FFFD}".utf8))
            #expect(try written(isTerminal: false, send) == bytes)
        }
    }

    @Test func `A command that takes no care keeps its colours and moves no cursor`() {
        let painted = Presentation.reader(color: true).paint("\u{1B}[2J\u{1B}[8m", .bad)
        let shown = "\u{1B}[31m\\u001b[2J\\u001b[8m\u{1B}[0m"
        #expect(written { $0.write(painted) } == Array(shown.utf8))
        #expect(written { $0.write(.line(painted)) } == Array("\r\(shown)\u{1B}[K".utf8))
        var screen = LiveScreen(height: 10)
        #expect(screen.redraw([painted]).text.contains(shown))
    }

    @Test func `JSON means the same on a terminal`() async throws {
        let reply = WireJobListReply.with { $0.jobs = [.with { $0.name = Self.text }] }
        let agent = ScriptedAgent().answer(reply)
        let shown = await execute("job", "list", "-o", "json", agent: agent, width: 80).output
        #expect(try shown.contains(#"\u202e"#) && WireJobListReply(jsonString: shown) == reply)
        let piped = await execute("job", "list", "-o", "json", agent: agent).output
        #expect(try piped == jsonText(reply, isIndented: false))
    }

    @Test(arguments: [[], ["--raw"]])
    func `Errors pass control characters only with --raw`(options: [String]) async {
        let agent = ScriptedAgent().fail(CommandFailure(.failure, "no\u{1B}[2J"))
        let run = await execute(["job", "list"] + options, agent: agent, width: 80)
        #expect(run.status == .failure && run.diagnostics.contains("\u{1B}") == !options.isEmpty)
    }
}
