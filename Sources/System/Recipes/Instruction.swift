import FoundationEssentials

/// One instruction of a Dockerfile, with its continuation lines joined.
struct Instruction {
    private static let countLimit = 1000

    var line: Int
    /// In upper case.
    var keyword: String
    var flags: [String] = []
    var rest: String
    /// The lines of its here-documents, with their end markers.
    var hereDocuments: String?

    var text: String { ([keyword] + flags + [rest]).joined(separator: " ") + (hereDocuments.map { "\n" + $0 } ?? "") }

    /// The arguments, if they are written as a JSON list.
    var list: [String]? { rest.hasPrefix("[") ? try? JSONDecoder().decode([String].self, from: Data(rest.utf8)) : nil }

    init(_ text: String, line: Int) {
        self.line = line
        var rest = text.drop(while: \.isWhitespace)
        func nextWord() -> String {
            let word = rest.prefix { !$0.isWhitespace }
            rest = rest[word.endIndex...].drop(while: \.isWhitespace)
            return String(word)
        }
        keyword = nextWord().uppercased()
        while rest.hasPrefix("--") { flags.append(nextWord()) }
        self.rest = rest.trimmed
    }

    /// The end markers of the here-documents that it begins outside quotes.
    private var markers: [String] {
        guard ["RUN", "COPY", "ADD"].contains(keyword), rest.contains("<<"), !rest.hasPrefix("[") else { return [] }
        let pattern = /(?:^|\s)\d?<<-?["']?([A-Za-z_][\w.-]*)["']?|"[^"]*"|'[^']*'/
        return rest.matches(of: pattern).compactMap { $0.1.map(String.init) }
    }

    /// Splits a file into instructions, and returns them with its `escape` directive.
    static func all(in source: String, named name: String) throws -> ([Instruction], directive: String) {
        var lines = Array(source.lines.enumerated())[...]
        let header = lines.prefix { $0.element.hasPrefix("#") && $0.element.contains("=") }
        let usesBacktick = header.contains { $0.element.lowercased().filter { !$0.isWhitespace } == "#escape=`" }
        var instructions: [Instruction] = []
        var pending: (text: String, line: Int)?
        while let (index, line) = lines.popFirst() {
            let content = line.trimmed
            if content.isEmpty || content.hasPrefix("#") { continue }
            var current = pending.take() ?? ("", index + 1)
            if content.last == (usesBacktick ? "`" : "\\") {
                current.text += line.prefix(while: \.isWhitespace) + content.dropLast()
                pending = current
                continue
            }
            var instruction = Instruction(current.text + line, line: current.line)
            var body: [Substring] = []
            for marker in instruction.markers {
                guard let end = lines.firstIndex(where: { $0.element.trimmed == marker }) else {
                    throw RecipeError("a here-document has no end; add a line \(marker)", in: name, line: current.line)
                }
                body += lines[...end].map(\.element)
                lines = lines[(end + 1)...]
            }
            if !body.isEmpty { instruction.hereDocuments = body.joined(separator: "\n") }
            instructions.append(instruction)
            guard instructions.count <= countLimit else {
                throw RecipeError("it has more than \(countLimit) instructions; join some", in: name)
            }
        }
        if let pending { instructions.append(Instruction(pending.text, line: pending.line)) }
        return (instructions, usesBacktick ? "# escape=`\n" : "")
    }
}
