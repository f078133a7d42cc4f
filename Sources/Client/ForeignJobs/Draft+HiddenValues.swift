import JobModel

/// A segment of a string after variable interpolation: either literal text or the value of a variable.
enum TextSegment {
    /// Literal text from the file, or a value that is public anyway.
    case text(String)
    /// The value of a variable, which other users must not see.
    case value(String, of: String)

    var content: String {
        switch self {
        case .text(let text), .value(let text, _): text
        }
    }

    /// The variable whose value must be hidden; nil for plain text and for an empty value.
    var variable: String? { if case .value(let value, let name) = self, !value.isEmpty { name } else { nil } }
}

extension [TextSegment] {
    var text: String { map(\.content).joined() }
}

// Keeps the values of environment variables out of a job's visible fields. Every user with the role `read` sees a job's
// command, image and paths, but not its environment values.
extension Draft {
    /// Joins segments into a command argument, and records the values that `hideValues` must replace with references.
    func word(of segments: [TextSegment]) -> String {
        let text = segments.text
        if segments.contains(where: { $0.variable != nil }) { interpolatedArguments[text] = segments }
        return text
    }

    /// Records that these segments end up in a field that other users can see.
    func recordExposure(_ segments: some Sequence<TextSegment>, in field: Field) {
        exposedValues += segments.filter { $0.variable != nil }.map { ($0, field.line, field.path) }
    }

    /// Stores a text in a new environment variable, and returns the variable's name.
    func makeVariable(holding text: String) -> String {
        repeat { helperVariableCount += 1 } while variable("GODWIT_TEXT_\(helperVariableCount)") != nil
        setVariable("GODWIT_TEXT_\(helperVariableCount)", text)
        return "GODWIT_TEXT_\(helperVariableCount)"
    }

    /// Replaces values in the command and arguments with references, and warns of values exposed in other fields.
    func hideValues() {
        let values = Set(variables.map(\.value))
        var reportedExposures: Set<[String]> = []
        for (segment, line, path) in exposedValues where values.contains(segment.content) {
            guard let name = segment.variable, reportedExposures.insert([name, path]).inserted else { continue }
            let reason =
                "other users would see the value of \(name.prefix(60)) in it; write the literal value if it is not secret"
            // Nomad's `meta` holds names and versions rather than secrets.
            remark(line, path, name.hasPrefix("NOMAD_META_") ? nil : .secrets, reason)
        }
        guard (command + arguments).contains(where: { interpolatedArguments[$0] != nil }) else { return }
        command = command.map(template)
        arguments = arguments.map(template)
        set("expandCommand", .unquoted("true"), because: "other users do not see the values of env")
    }

    /// Rewrites an argument with the `${NAME}` references that `expandCommand` expands.
    private func template(_ word: String) -> String {
        var result = ""
        var literal = ""
        func refer(to name: String) {
            // A literal `$` directly before `${NAME}` would form the escape `$${`, so move it into a variable.
            let dollars = literal.reversed().prefix { $0 == "$" }
            result += literal.dropLast(dollars.count).replacing("${", with: "$${")
            if !dollars.isEmpty { result += "${\(makeVariable(holding: String(dollars)))}" }
            result += "${\(name)}"
            literal = ""
        }
        for segment in interpolatedArguments[word] ?? [.text(word)] {
            for (position, part) in segment.content.parts(between: "\0").enumerated() {
                if position > 0 { refer(to: "GODWIT_TASK_INDEX") }
                guard let name = segment.variable, !part.isEmpty else {
                    literal += part
                    continue
                }
                refer(to: isVariableName(name) && variable(name) == part ? name : makeVariable(holding: part))
            }
        }
        return result + literal.replacing("${", with: "$${")
    }
}
