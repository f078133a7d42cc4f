import ArgumentParser
import Testing

@testable import godwit
@testable import godwitd

/// What the program says about itself: help, completions, manual.
struct HelpTests {
    /// A command with the words that lead to it.
    struct Entry: Sendable, CustomTestStringConvertible {
        var words: [String]
        var command: any ParsableCommand.Type
        var testDescription: String { words.joined(separator: " ") }
    }

    static let entries = entries(of: Godwit.self, words: ["godwit"])

    /// The listed commands that do something, including those of the agent.
    static let actions: [Entry] = (entries + entries(of: Godwitd.self, words: ["godwitd"])).filter {
        $0.command.configuration.subcommands.isEmpty && $0.command.configuration.shouldDisplay
    }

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
            #expect(run.status == .success && run.output.contains("<subcommand>' for detailed help"))
        }
        #expect(await execute("--version").output == "\(Godwit.version)\n")
    }

    @Test func helpBeginsWithTheTenEverydayCommands() async {
        let listed = lines(await execute("--help").output).drop { !$0.hasSuffix(":") }
        #expect(listed.first == "EVERYDAY COMMANDS:")
        let rows = listed.dropFirst().prefix { !$0.isEmpty }.filter { !$0.hasPrefix("   ") }
        #expect(rows.count == 10)
    }

    @Test func everyCommandOfALargeGroupBelongsToOneTask() throws {
        for (words, sections) in HelpTasks.sections {
            let group = try #require(CommandHelp.root.descendant(words.joined(separator: " ")))
            let names: [String] = group.subcommands.compactMap { $0.words.last }
            let listed: [String] = sections.flatMap { $0.commands }
            #expect(listed.sorted() == names.sorted())
        }
    }

    @Test(arguments: actions) func everyCommandHasExamplesThatParse(entry: Entry) async throws {
        let isAgent = entry.words.first == "godwitd"
        let root: any ParsableCommand.Type = isAgent ? Godwitd.self : Godwit.self
        var text = entry.command.configuration.discussion
        if !isAgent { text = await execute(Array(entry.words.dropFirst()) + ["--help"]).output }
        let shown: [String] = isAgent ? lines(text) : Array(lines(text).drop { $0 != "EXAMPLES:" })
        let examples: [[String]] = shown.filter { $0.hasPrefix("  ") }.map { Self.words(inExample: $0) }
            .filter { $0.first == entry.words.first }
        #expect(examples.contains { $0.starts(with: entry.words) }, "add an example to HelpExamples")
        // Former spellings are not replaced here, so an example cannot keep one.
        for example in examples {
            // `job cp` checks while parsing that its source exists.
            let arguments: [String] = example.dropFirst().map { $0 == "./inputs/." ? "." : $0 }
            do { _ = try root.parseAsRoot(arguments) } catch {
                Issue.record("\(example.joined(separator: " ")): \(root.message(for: error))")
            }
        }
        if !isAgent { #expect(!text.contains("JSON:") && !text.contains("Reply"), "help names a message type") }
    }

    /// The words that a shell passes to the program, which leaves out assignments and redirections.
    private static func words(inExample line: String) -> [String] {
        var words = [""]
        var isQuoted = false
        for character in line {
            if !isQuoted, "<>|".contains(character) { break }
            if character == "'" {
                isQuoted.toggle()
            } else if character == " ", !isQuoted {
                words.append("")
            } else {
                words[words.count - 1].append(character)
            }
        }
        return Array(words.filter { !$0.isEmpty }.drop { $0.contains("=") })
    }

    @Test func examplesAreReadAsAShellWould() {
        #expect(Self.words(inExample: "  A='b c' godwit x 'y z' k=v >file") == ["godwit", "x", "y z", "k=v"])
    }

    @Test func everyListedExampleIsShownOnce() async {
        let shown = lines(await execute("help", "examples").output)
        for example in HelpExamples.lines {
            let count = shown.filter { $0 == "  \(example)" }.count
            #expect(count == 1, "\(example)")
        }
    }

    @Test func onlyTheNoteOnJSONIsLeftOut() {
        let discussion =
            "Prints CSV or JSON. JSON: one Reply a line; see a.md first. More.\n\nJSON, with -d: Job.\n\n  x"
        let help = CommandHelp(words: ["x"], configuration: CommandConfiguration(discussion: discussion))
        #expect(help.paragraphs == [["Prints CSV or JSON. More."]])
        #expect(help.examples == ["  x"])
    }

    @Test(arguments: ["bash", "zsh", "fish"]) func completionsAskForTheNamesOfJobs(shell: String) async {
        #expect(await execute("completions", shell).output.contains("godwit completions jobs"))
    }

    @Test func theManualPageHasEveryExitStatus() throws {
        let manual = try String(decoding: File.read("\(repository)/agents/man/godwit.1.in"), as: UTF8.self)
        for status in [0, 1, 2, 3, 4, 5, 6, 7, 130] { #expect(manual.contains("\n.It \(status)\n")) }
    }
}
