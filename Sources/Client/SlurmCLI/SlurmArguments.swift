/// An error of a Slurm command, printed after `COMMAND: error: ` unless `omitsPrefix` is set.
package struct SlurmError: Error, Equatable {
    /// The message, which keeps Slurm's wording where other programs match on it.
    package let text: String
    /// Whether it is printed without the command's name.
    package let omitsPrefix: Bool

    package init(_ text: String, omitsPrefix: Bool = false) {
        self.text = text
        self.omitsPrefix = omitsPrefix
    }

    /// The error that `squeue` and `scontrol` print for an unknown job.
    package static let unknownJob = SlurmError("slurm_load_jobs error: Invalid job id specified", omitsPrefix: true)
}

/// A command line as getopt_long(3) reads it.
struct SlurmArguments {
    private struct Option {
        /// The option's spellings.
        ///
        /// The first is its lookup key, and single letters are short options.
        let names: [String]
        let takesValue: Bool
    }

    private var values: [String: [String]] = [:]
    private(set) var operands: [String] = []

    /// Parses `words`; `table` lists the options in the form `user|users|u=`, where `=` means that a value follows.
    init(_ words: [String], table: String) throws(SlurmError) {
        let options = Self.options(in: table)
        var rest = words[...]
        while let word = rest.popFirst() {
            if word == "--" { break }
            guard word.hasPrefix("-"), word.count > 1 else {
                operands.append(word)
                continue
            }
            let isLong = word.hasPrefix("--")
            let (name, attached) =
                isLong
                ? String(word.dropFirst(2)).splitOnce(at: "=")
                : (String(word.dropFirst().prefix(1)), word.count > 2 ? String(word.dropFirst(2)) : nil)
            var matches = options.filter { $0.names.contains(name) }
            if matches.isEmpty, isLong { matches = options.filter { $0.names.contains { $0.hasPrefix(name) } } }
            guard matches.count == 1, let option = matches.first else {
                let fault = matches.isEmpty ? "not supported" : "ambiguous"
                throw SlurmError("the option '\(word)' is \(fault); --help lists the options")
            }
            if !option.takesValue, !isLong, let attached { rest = ["-" + attached] + rest }
            let optionalValue = isLong ? attached ?? "" : ""
            guard let value = option.takesValue ? attached ?? rest.popFirst() : optionalValue else {
                throw SlurmError("the option '\(word)' requires an argument")
            }
            values[option.names[0], default: []].append(value)
        }
        operands += rest
    }

    private static func options(in table: String) -> [Option] {
        table.split(separator: " ").map {
            Option(names: $0.split(whereSeparator: "|=".contains).map(String.init), takesValue: $0.last == "=")
        }
    }

    /// One line for each option of a table.
    static func help(_ table: String) -> [String] {
        options(in: table).map { option in
            let letter = option.names.first { $0.count == 1 }.map { "-\($0), " } ?? "    "
            return "  \(letter)--\(option.names[0])\(option.takesValue ? "=VALUE" : "")"
        }
    }

    func has(_ name: String) -> Bool { values[name] != nil }

    /// The last value.
    subscript(name: String) -> String? { values[name]?.last }

    /// All values, split at commas.
    func list(_ name: String) -> [String] { (values[name] ?? []).flatMap(\.commaSeparated) }
}

extension String {
    var commaSeparated: [String] { split(separator: ",").map(String.init) }

    /// Splits at the first separator.
    ///
    /// `tail` is nil if there is none.
    func splitOnce(at separator: Character) -> (head: String, tail: String?) {
        guard let position = firstIndex(of: separator) else { return (self, nil) }
        return (String(self[..<position]), String(self[position...].dropFirst()))
    }

    /// The string, or `placeholder` if it is empty.
    func or(_ placeholder: String) -> String { isEmpty ? placeholder : self }
}
