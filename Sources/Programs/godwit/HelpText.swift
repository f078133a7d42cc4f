/// Reorders ArgumentParser's help so that a command's own options come before the global ones.
enum HelpText {
    private static let globalHeading = "GLOBAL OPTIONS:\n"
    private static let ownHeading = "OPTIONS:\n"

    /// Returns the help with its sections reordered and the global options collapsed in the usage line.
    static func reordered(_ text: String) -> String {
        guard text.hasSuffix("\n") else { return reordered(text + "\n") }
        var sections = sections(of: String(text.dropLast()))
        if let globalIndex = sections.firstIndex(where: { $0.hasPrefix(globalHeading) }),
            let ownIndex = sections.firstIndex(where: { $0.hasPrefix(ownHeading) }), globalIndex < ownIndex
        {
            let globalSection = sections.remove(at: globalIndex)
            sections.insert(globalSection, at: ownIndex)
        }
        guard let usage = sections.firstIndex(where: { $0.hasPrefix("USAGE: ") }) else {
            return sections.joined(separator: "\n\n") + "\n"
        }
        for firstGlobalOption in [" [--agent <host:port> ...]", " [--output <format>]"] {
            let parts = split(sections[usage], at: firstGlobalOption)
            guard parts.count == 2 else { continue }
            sections[usage] = parts[0] + " [<global options>]"
            break
        }
        return sections.joined(separator: "\n\n") + "\n"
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
