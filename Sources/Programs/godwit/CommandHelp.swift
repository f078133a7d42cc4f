import ArgumentParser

/// What help says about one command, apart from its options.
///
/// In a command's discussion, an indented line is an example. A sentence that begins with `JSON:` or `JSON,` names the
/// messages that the command prints; only the manual page has it.
struct CommandHelp {
    /// The words that follow `godwit`.
    let words: [String]
    let configuration: CommandConfiguration

    static var root: CommandHelp { CommandHelp(words: [], configuration: Godwit.configuration) }

    /// The subcommands that help lists.
    var subcommands: [CommandHelp] {
        configuration.subcommands.map { $0.configuration }.filter(\.shouldDisplay).map {
            CommandHelp(words: words + [$0.commandName ?? ""], configuration: $0)
        }
    }

    /// The command that `path` names below this one, such as `job list`.
    func descendant(_ path: String) -> CommandHelp? {
        var found: CommandHelp? = self
        for word in path.split(separator: " ").map(String.init) {
            found = found?.subcommands.first { $0.words.last == word }
        }
        return found
    }

    /// The command's examples, each indented; for a group, those of all its commands.
    var examples: [String] {
        guard configuration.subcommands.isEmpty else { return subcommands.flatMap(\.examples) }
        let prefix = "godwit \(words.joined(separator: " ")) "
        let listed = HelpExamples.lines.filter { "\($0) ".hasPrefix(prefix) }.map { "  \($0)" }
        let own = configuration.discussion.split(separator: "\n").map(String.init).filter { $0.hasPrefix(" ") }
        return listed + own.filter { !listed.contains($0) }
    }

    /// The paragraphs of the discussion as unwrapped lines, without the examples and the note on JSON.
    var paragraphs: [[String]] {
        let lines = configuration.discussion.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        let paragraphs: [[String]] = lines.split(separator: "").map { paragraph in
            paragraph.filter { !$0.hasPrefix(" ") }.map { Self.withoutJSONNote($0) }.filter { !$0.isEmpty }
        }
        return paragraphs.filter { !$0.isEmpty }
    }

    private static func withoutJSONNote(_ line: String) -> String {
        var kept: [Substring] = []
        var isInNote = false
        var beginsSentence = true
        for word in line.split(separator: " ") {
            if beginsSentence { isInNote = word == "JSON:" || word == "JSON," }
            if !isInNote { kept.append(word) }
            beginsSentence = word.hasSuffix(".")
        }
        return kept.joined(separator: " ")
    }
}
