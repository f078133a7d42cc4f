import ArgumentParser
import Synchronization
import Testing

@testable import godwit

/// Every global option reaches every command, wherever it stands among the command's words.
struct GlobalOptionsTests {
    private static let options = [
        "--agent", "b:1", "--identity=bob.pem", "--timeout", "77s", "-o", "json", "--output", "json", "--color",
        "always",
        "--raw",
    ]

    static let commands = HelpTests.entries.filter { $0.command.configuration.subcommands.isEmpty }

    /// Right behind its words every command reads them; further behind they may be another program's.
    @Test(arguments: commands) func optionsMayStandAnywhere(entry: HelpTests.Entry) {
        let (words, rest) = (Array(entry.words.dropFirst()), ["a", "ls", "-o", "--", "b"])
        let expected = words + Self.options + rest
        for place in words.indices {
            var line = words + rest
            line.insert(contentsOf: Self.options, at: place)
            #expect(Program.hoistingGlobalOptions(line) == expected)
        }
    }

    @Test func execConnectsAsItIsTold() async {
        let agent = ScriptedAgent()
        _ = await execute("--identity", "bob.pem", "job", "--agent", "b:1", "exec", "a", "echo", agent: agent)
        let request = agent.state.withLock { $0.connections.first }
        #expect(request?.identity == "bob.pem" && request?.agents == ["b:1"])
    }
}
