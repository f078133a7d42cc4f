import ArgumentParser
import Testing

@testable import godwit

/// What the program says about itself: help, completions, manual.
struct HelpTests {
    /// A command with the words that lead to it.
    struct Entry: Sendable, CustomTestStringConvertible {
        var words: [String]
        var command: any ParsableCommand.Type
        var testDescription: String { words.joined(separator: " ") }
    }

    static let entries = entries(of: Godwit.self, words: ["godwit"])

    private static func entries(of command: any ParsableCommand.Type, words: [String]) -> [Entry] {
        [Entry(words: words, command: command)]
            + command.configuration.subcommands.flatMap {
                entries(of: $0, words: words + [$0.configuration.commandName ?? "?"])
            }
    }

    @Test(arguments: entries) func helpIsAsRecorded(entry: Entry) async throws {
        let run = await execute(Array(entry.words.dropFirst()) + ["--help"])
        #expect(run.status == .success && run.diagnostics.isEmpty)
        try expectGolden(run.output, "help-\(entry.words.joined(separator: "-")).txt")
    }

    @Test func everyCommandIsListedUnderItsName() {
        for (word, command) in Godwit.commands { #expect(command.configuration.commandName == word) }
    }

    @Test func everyCommandSaysWhatItDoes() {
        for entry in Self.entries {
            let abstract = entry.command.configuration.abstract
            #expect(abstract.hasSuffix(".") && abstract.first?.isUppercase == true, "\(entry.testDescription)")
        }
    }

    @Test func groupsExplainThemselves() async {
        for group in [[], ["job"], ["checkpoint"], ["node"], ["cluster"], ["cluster", "keyring"], ["ca"]] {
            let run = await execute(group)
            #expect(run.status == .success && run.output.contains("SUBCOMMANDS:"))
        }
        #expect(await execute("--version").output == "\(Godwit.version)\n")
    }

    @Test(arguments: ["bash", "zsh", "fish"]) func completionsAskForTheNamesOfJobs(shell: String) async {
        #expect(await execute("completions", shell).output.contains("godwit completions jobs"))
    }

    @Test func theManualPageHasEveryExitStatus() throws {
        let manual = try String(decoding: File.read("\(repository)/agents/man/godwit.1.in"), as: UTF8.self)
        for status in [0, 1, 2, 3, 4, 5, 6, 7, 130] { #expect(manual.contains("\n.It \(status)\n")) }
    }
}
