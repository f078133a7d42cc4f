import ArgumentParser
import Reports

/// Lays out ArgumentParser's help: commands by task, own options before the global ones, and examples last.
enum HelpText {
    private static let globalHeading = "GLOBAL OPTIONS:\n"
    private static let ownHeading = "OPTIONS:\n"
    private static let usagePrefix = "USAGE: godwit"
    /// The column in which ArgumentParser begins its descriptions.
    private static let labelWidth = 26

    /// The end of `godwit --help`.
    private static let reference = """
        MORE HELP:
          godwit help examples    examples of every command
          godwit help job-file    every key of a job file
          man godwit              every command, with the JSON that it prints
          /usr/share/doc/godwit   the manual; start with getting-started/first-job.md

        ENVIRONMENT:
          GODWIT_AGENT     agents to connect to, HOST:PORT, separated by commas; --agent overrides it
          GODWIT_IDENTITY  file with certificate, key and CA; --identity overrides it
          GODWIT_CONTEXT   context to use instead of the current one; the two above override it
          NO_COLOR         no colours unless --color always

        EXIT STATUS:
          0    success
          1    the request was refused, or the job did not complete, also if its image
               could not be pulled from a registry
          2    usage error
          3    no such job, node or other object
          4    not admitted: the deadline cannot be met, an image file or path is missing,
               or another system's file has a difference that --accept does not name
          5    no agent could be reached, or none could serve the request now
          6    the certificate is not accepted, or lacks the required role
          7    timed out
          130  interrupted
        """

    /// Lays out a command's help; other texts of the parser, such as the version, only get a final newline.
    static func arranged(_ text: String, columns: Int) -> String {
        var sections = sections(of: text.hasSuffix("\n") ? String(text.dropLast()) : text)
        if let globalIndex = sections.firstIndex(where: { $0.hasPrefix(globalHeading) }),
            let ownIndex = sections.firstIndex(where: { $0.hasPrefix(ownHeading) }), globalIndex < ownIndex
        {
            let globalSection = sections.remove(at: globalIndex)
            sections.insert(globalSection, at: ownIndex)
        }
        guard let usage = sections.firstIndex(where: { $0.hasPrefix(usagePrefix) }),
            let command = describedCommand(inUsage: sections[usage])
        else { return sections.joined(separator: "\n\n") + "\n" }

        var result = overview(of: command, columns: columns)
        result.append(collapsingGlobalOptions(sections[usage]))
        let tasks = taskSections(of: command, columns: columns)
        result += tasks
        for section in sections[(usage + 1)...] where tasks.isEmpty || !section.hasPrefix("SUBCOMMANDS:") {
            result.append(section)
        }
        if command.words.isEmpty { result.append(reference) }
        if command.configuration.subcommands.isEmpty {
            result.append("EXAMPLES:\n" + command.examples.joined(separator: "\n"))
        }
        return result.joined(separator: "\n\n") + "\n"
    }

    /// What `godwit help examples` prints, from which the manual page also takes its examples.
    static func allExamples() -> String {
        var sections: [String] = []
        for section in HelpTasks.sections[[]] ?? [] {
            let commands: [CommandHelp] = section.commands.compactMap { CommandHelp.root.descendant($0) }
            let blocks: [String] = commands.map { $0.examples.joined(separator: "\n") }
            sections.append("\(section.heading):\n" + blocks.joined(separator: "\n\n"))
        }
        return sections.joined(separator: "\n\n") + "\n"
    }

    /// The command that a usage line describes, because the parser's error does not reveal it.
    private static func describedCommand(inUsage usage: String) -> CommandHelp? {
        let name = usage.dropFirst(usagePrefix.count).split(separator: " ").prefix { $0.first?.isLetter == true }
        return CommandHelp.root.descendant(name.joined(separator: " "))
    }

    private static func overview(of command: CommandHelp, columns: Int) -> [String] {
        let paragraphs: [[String]] = [["OVERVIEW: \(command.configuration.abstract)"]] + command.paragraphs
        return paragraphs.map { lines in lines.flatMap { wrapped($0, to: columns) }.joined(separator: "\n") }
    }

    private static func collapsingGlobalOptions(_ usage: String) -> String {
        for firstGlobalOption in [" [--agent <host:port> ...]", " [--output <format>]"] {
            let parts = split(usage, at: firstGlobalOption)
            if parts.count == 2 { return parts[0] + " [<global options>]" }
        }
        return usage
    }

    /// A group's commands by task; empty if the group has only one list.
    private static func taskSections(of group: CommandHelp, columns: Int) -> [String] {
        var tasks = HelpTasks.sections[group.words] ?? []
        if group.words.isEmpty { tasks.insert(HelpTasks.everyday, at: 0) }
        return tasks.map { task -> String in
            var lines = ["\(task.heading):"]
            for name in task.commands {
                guard let abstract = group.descendant(name)?.configuration.abstract else { continue }
                var label = "  \(name)"
                for line in wrapped(abstract, to: max(columns - labelWidth, 20)) {
                    lines.append(label + String(repeating: " ", count: max(labelWidth - label.count, 1)) + line)
                    label = ""
                }
            }
            return lines.joined(separator: "\n")
        }
    }

    /// The parts between empty lines.
    private static func sections(of text: String) -> [String] {
        var sections: [String] = []
        var lines: [Substring] = []
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            if line.isEmpty, !lines.isEmpty {
                sections.append(lines.joined(separator: "\n"))
                lines = []
            } else {
                lines.append(line)
            }
        }
        return sections + [lines.joined(separator: "\n")]
    }

    private static func split(_ text: String, at separator: String) -> [String] {
        var start = text.startIndex
        while start < text.endIndex {
            if text[start...].hasPrefix(separator) {
                return [String(text[..<start]), String(text[start...].dropFirst(separator.count))]
            }
            start = text.index(after: start)
        }
        return [text]
    }
}
