/// Rewrites `{a,b}`, and `**` within a name, as plain shell patterns.
///
/// Both have the meaning that Java's globs, and therefore Nextflow, give them.
package enum ExtendedGlob {
    /// The maximum number of plain patterns for one pattern.
    package static let limit = 64

    /// The plain patterns that together select the same files; nil if there are more than ``limit``.
    package static func expand(_ pattern: String) -> [String]? {
        var pending = [Array(pattern.unicodeScalars)]
        var plain: [String] = []
        while let text = pending.popLast() {
            guard let (range, choices) = braces(in: text) ?? embeddedStars(in: text) else {
                plain.append(String(String.UnicodeScalarView(text)))
                continue
            }
            guard plain.count + pending.count + choices.count <= limit else { return nil }
            for choice in choices.reversed() {
                var alternative = text
                alternative.replaceSubrange(range, with: choice)
                pending.append(alternative)
            }
        }
        return plain
    }

    private typealias Group = (range: Range<Int>, choices: [[Unicode.Scalar]])

    /// The first innermost pair of braces that contains a comma.
    private static func braces(in text: [Unicode.Scalar]) -> Group? {
        var opening: Int?
        for index in text.indices where index == 0 || text[index - 1] != "\\" {
            if text[index] == "{" { opening = index }
            guard text[index] == "}", let start = opening.take() else { continue }
            let choices = text[start + 1..<index].split(separator: ",", omittingEmptySubsequences: false)
            if choices.count > 1 { return (start..<index + 1, choices.map { Array($0) }) }
        }
        return nil
    }

    /// The first `**` that is not a whole name, which matches within one name or across folders.
    private static func embeddedStars(in text: [Unicode.Scalar]) -> Group? {
        for name in text.split(separator: "/") where name.count > 2 {
            guard let start = name.indices.dropLast().first(where: { name[$0] == "*" && name[$0 + 1] == "*" }) else {
                continue
            }
            let stars = name[start...].prefix { $0 == "*" }
            return (stars.indices, [["*"], Array("*/**/*".unicodeScalars)])
        }
        return nil
    }
}
