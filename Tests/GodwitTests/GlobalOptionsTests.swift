import ArgumentParser
import Synchronization
import Testing

@testable import godwit

/// Every global option reaches every command, wherever it stands among the command's words.
struct GlobalOptionsTests {
    /// The first three are only for commands that connect.
    private static let options = [
        ["--agent", "b:1"], ["--identity=bob.pem"], ["--timeout", "77s"], ["-o", "json"], ["--output", "json"],
        ["--color", "always"], ["--raw"],
    ]

    /// What commands need that a few plain words do not give.
    private static let needs = ["job exec": "a ls -l", "run": "alpine ls -l"]

    static let commands = HelpTests.entries.filter {
        $0.command is any GodwitCommand.Type && $0.command.helpMessage().contains("--color")
    }

    private static func parsed(_ line: [String], as entry: HelpTests.Entry) -> String? {
        let hoisted = Program.hoistingGlobalOptions(line)
        guard hoisted.starts(with: entry.words.dropFirst()),
            let command = try? entry.command.parseAsRoot(Array(hoisted.dropFirst(entry.words.count - 1)))
        else { return nil }
        return values(in: command)
    }

    /// The parser's wrappers describe themselves without their values.
    private static func values(in value: Any) -> String {
        let children = Mirror(reflecting: value).children
        return children.isEmpty ? "\(value)" : children.map { values(in: $0.value) }.joined(separator: " ")
    }

    @Test(arguments: commands) func optionsMayStandAnywhere(entry: HelpTests.Entry) throws {
        let words = Array(entry.words.dropFirst())
        let tries = Self.needs[words.joined(separator: " ")].map { [$0] } ?? ["", "a", "a b", "a b c"]
        let lines: [[String]] = tries.map { $0.split(separator: " ").map(String.init) }
        let found = lines.first { Self.parsed(words + $0, as: entry) != nil }
        let rest = try #require(found)
        let plain = Self.parsed(words + rest, as: entry)
        let connects = entry.command.helpMessage().contains("--identity")
        for option in Self.options.dropFirst(connects ? 0 : 3) {
            // Nil where the command has no such format.
            let expected = Self.parsed(words + option + rest, as: entry)
            #expect(expected != plain, "\(option)")
            for place in words.indices {
                var line = words + rest
                line.insert(contentsOf: option, at: place)
                #expect(Self.parsed(line, as: entry) == expected, "\(line)")
            }
        }
    }

    @Test func execConnectsAsItIsTold() async {
        let agent = ScriptedAgent()
        _ = await execute("--identity", "bob.pem", "job", "--agent", "b:1", "exec", "a", "echo", agent: agent)
        let request = agent.state.withLock { $0.connections.first }
        #expect(request?.identity == "bob.pem" && request?.agents == ["b:1"])
    }
}
