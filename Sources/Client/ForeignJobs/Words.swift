import JobModel

/// Splits a line as a shell does, without expanding anything; nil when a quote is not closed.
///
/// In a directive, as sbatch reads it, `#` begins a comment even inside a word, and a backslash protects any character
/// but a space, also inside quotes.
func splitWords(_ line: String, isDirective: Bool) -> [String]? {
    var words: [String] = []
    var word: String?
    var quote: Character?
    var rest = line[...]
    while let character = rest.popFirst() {
        if character == "\\", isDirective {
            if quote != nil || rest.first?.isWhitespace == false {
                word = (word ?? "") + (rest.popFirst().map(String.init) ?? "")
            }
        } else if character == "\\", quote == nil || quote == "\"" && "\"\\".contains(rest.first ?? " ") {
            word = (word ?? "") + (rest.popFirst().map(String.init) ?? "")
        } else if character == quote {
            quote = nil
        } else if quote != nil {
            word?.append(character)
        } else if character == "\"" || character == "'" {
            quote = character
            word = word ?? ""
        } else if character == "#", isDirective {
            break
        } else if character.isWhitespace {
            if let word { words.append(word) }
            word = nil
        } else if word?.append(character) == nil {
            word = String(character)
        }
    }
    return quote == nil ? words + (word.map { [$0] } ?? []) : nil
}

func isVariableName(_ text: String) -> Bool {
    text.first?.isNumber == false && text.allSatisfy(\.isIdentifierCharacter)
}

/// The variable names that follow `$` or `${`.
func variableNames(in text: String) -> [String] {
    text.parts(between: "$").dropFirst().map { String($0.trimmingPrefix("{").prefix(while: \.isIdentifierCharacter)) }
        .filter(isVariableName)
}

/// Converts a text to the closest valid job name.
func label(from text: String) -> String {
    let words = text.lowercased().split { !$0.isIdentifierCharacter || $0 == "_" }
    let label = words.joined(separator: "-").prefix(63)
    return label.isEmpty ? "job" : isDNSLabel(text) ? text : String(label.hasSuffix("-") ? label.dropLast() : label)
}

/// Parses a non-negative 32-bit integer, so that the product of two results cannot overflow.
func nonNegativeInteger(_ text: String) -> Int? { Int32(text).flatMap { $0 < 0 ? nil : Int($0) } }

/// The words of a line of shell that could be paths.
func pathWords(in text: String) -> [String] {
    let words = text.filter { !"\"'".contains($0) }.split { $0.isWhitespace || "=<>();|&,`".contains($0) }
    // Split at `:` and strip a leading `-`, to find the default path in a word such as ${DATA:-/scratch}.
    return words.flatMap { $0.contains("://") ? [] : $0.split(separator: ":") }.map { String($0.trimmingPrefix("-")) }
}

/// Whether a file mode has an execute bit.
///
/// As in YAML, the mode is octal only if it has a leading zero.
func isExecutable(mode: String?) -> Bool { mode.map { bits(ofMode: $0) & 0o111 != 0 } ?? false }

/// Whether a file mode is world-readable; true for nil, because that is the default in Compose and Kubernetes.
func isReadableByAll(mode: String?) -> Bool { mode.map { bits(ofMode: $0) & 0o004 != 0 } ?? true }

private func bits(ofMode mode: String) -> Int {
    Int(mode.trimmingPrefix("0o"), radix: mode.hasPrefix("0") ? 8 : 10) ?? 0
}

extension Character {
    var isIdentifierCharacter: Bool { isASCII && (isLetter || isNumber || self == "_") }
}

extension String {
    /// The words between white space.
    var fields: [String] { split(whereSeparator: \.isWhitespace).map(String.init) }

    /// Whether this absolute path equals `folder` or is inside it.
    func isContained(in folder: String) -> Bool { self == folder || hasPrefix(folder == "/" ? folder : folder + "/") }

    /// Splits at a separator, keeping empty parts; the result is never empty.
    func parts(between separator: Unicode.Scalar) -> [String] {
        unicodeScalars.split(separator: separator, omittingEmptySubsequences: false).map { String($0) }
    }

    /// Splits at the first separator; `tail` is nil if there is none.
    func cut(at separator: Character) -> (head: String, tail: String?) {
        guard let position = firstIndex(of: separator) else { return (self, nil) }
        return (String(self[..<position]), String(self[index(after: position)...]))
    }
}
