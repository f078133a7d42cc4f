package import ClusterModel

// Reads the configuration from a file, the environment and flags, and generates the default configuration files.
extension AgentConfiguration {
    /// A value given outside the file, with where it came from: `GODWIT_LISTEN_PORT`, `--set listen.port`.
    package struct Override: Sendable, Equatable {
        /// The key, as `section.key`.
        package var path: String
        /// The value, in the syntax of the file.
        package var value: String
        /// The flag or environment variable that set the value, for error messages.
        package var origin: String

        package init(path: String, value: String, origin: String) {
            self.path = path
            self.value = value
            self.origin = origin
        }
    }

    /// Reads the file, then the environment, then flags; each overrides the one before.
    ///
    /// A nil document means the defaults of the role. Variables that do not begin with `GODWIT_` are left alone; flags
    /// are `section.key=value`, as given to `--set`. Throws all problems at once.
    package static func read(
        _ document: DocumentNode?,
        role: NodeRole,
        environment: [String: String] = [:],
        flags: [String] = []
    ) throws(DocumentProblems) -> AgentConfiguration {
        var configuration = AgentConfiguration(role: role)
        var reader = DocumentReader(keys: ConfigurationField.all.map(\.path))
        if let document, !document.isNull { configuration.read(document, reader: &reader) }
        var problems = reader.problems
        let (fromEnvironment, unknown) = overrides(environment: environment)
        let (fromFlags, malformed) = overrides(flags: flags)
        problems += unknown + malformed
        for override in fromEnvironment + fromFlags { problems += configuration.apply(override) }
        // Keys are checked against each other only if each is valid by itself.
        if problems.isEmpty { problems += configuration.network.problems + configuration.acme.problems }
        if problems.isEmpty { problems += configuration.aws.problems }
        guard problems.isEmpty else { throw DocumentProblems(problems) }
        return configuration
    }

    private mutating func read(_ document: DocumentNode, reader: inout DocumentReader) {
        let sections = ConfigurationSection.allCases
        guard let root = reader.mapping(document, path: "") else { return }
        for section in sections {
            guard let node = root[section.rawValue] else { continue }
            let fields = ConfigurationField.all.filter { $0.section == section }
            guard let mapping = reader.mapping(node, path: section.rawValue) else { continue }
            for field in fields {
                if let value = mapping[field.key] { field.set(value, in: &self, reader: &reader) }
            }
        }
    }

    /// The advice for an unknown key that resembles no known one.
    private static let unknownKeyHint = "`godwitd config default --role worker` lists every key"

    /// Applies one override, and returns its errors, each labelled with the override's origin.
    package mutating func apply(_ override: Override) -> [DocumentProblem] {
        let place = SourcePosition(line: 1, column: 1)
        guard let field = ConfigurationField.all.first(where: { $0.path == override.path }) else {
            let closest = closestText(to: override.path, among: ConfigurationField.all.map(\.path))
            let remedy = closest.map { "did you mean '\($0)'?" } ?? Self.unknownKeyHint
            return [
                DocumentProblem(
                    position: place,
                    path: override.origin,
                    message: "unknown key '\(override.path)'; \(remedy)"
                )
            ]
        }
        var reader = DocumentReader()
        let node = DocumentNode(content: .scalar(text: override.value, isQuoted: false), position: place)
        field.set(node, in: &self, reader: &reader)
        return reader.problems.map { DocumentProblem(position: place, path: override.origin, message: $0.message) }
    }

    /// The overrides in the environment, sorted by variable name, and an error for each variable that looks mistyped.
    package static func overrides(environment: [String: String]) -> ([Override], [DocumentProblem]) {
        let fields = ConfigurationField.all
        let prefix = "GODWIT_"
        var overrides: [Override] = []
        var problems: [DocumentProblem] = []
        for (name, value) in environment.sorted(by: { $0.key < $1.key }) where name.hasPrefix(prefix) {
            if let field = fields.first(where: { $0.environmentVariable == name }) {
                overrides.append(Override(path: field.path, value: value, origin: name))
                continue
            }
            // Godwit's other programs use the same prefix, so a variable is reported only if it names a section or
            // resembles a key.
            let namesSection = ConfigurationSection.allCases.contains { name.hasPrefix($0.variablePrefix) }
            let closestSuffix = closestText(
                to: String(name.dropFirst(prefix.count)),
                among: fields.map { String($0.environmentVariable.dropFirst(prefix.count)) },
                matchesPrefixes: false
            )
            let closest = closestSuffix.map { prefix + $0 }
            guard namesSection || closest != nil else { continue }
            let remedy = closest.map { "did you mean \($0)?" } ?? Self.unknownKeyHint
            problems.append(
                DocumentProblem(
                    position: SourcePosition(line: 1, column: 1),
                    path: name,
                    message: "unknown environment variable; \(remedy)"
                )
            )
        }
        return (overrides, problems)
    }

    /// The overrides of `--set section.key=value`, in order.
    package static func overrides(flags: [String]) -> ([Override], [DocumentProblem]) {
        var overrides: [Override] = []
        var problems: [DocumentProblem] = []
        for flag in flags {
            guard let equals = flag.firstIndex(of: "="), equals != flag.startIndex else {
                problems.append(
                    DocumentProblem(
                        position: SourcePosition(line: 1, column: 1),
                        path: "--set \(flag)",
                        message: "expected section.key=value, for example listen.port=7420"
                    )
                )
                continue
            }
            let path = String(flag[..<equals])
            overrides.append(
                Override(path: path, value: String(flag[flag.index(after: equals)...]), origin: "--set \(path)")
            )
        }
        return (overrides, problems)
    }

    /// The default configuration file for a node role, which documents every key and its default.
    package static func defaultDocument(role: NodeRole) -> String {
        AgentConfiguration(role: role).documentText(role: role)
    }

    /// This configuration as a commented file.
    package func documentText(role: NodeRole) -> String {
        let defaults = AgentConfiguration(role: role)
        var lines = wrapped(
            "Configuration of godwitd on a \(role.rawValue). Every key is shown with its default, which also "
                + "applies if the key is omitted. The environment overrides this file (GODWIT_LISTEN_PORT for "
                + "listen.port), and --set listen.port=7420 overrides both. `godwitd config check FILE` reports "
                + "errors in a file. Durations: 500ms, 90s, 1h30m. Bytes: 512MiB, 2GiB.",
            prefix: "# "
        )
        for section in ConfigurationSection.allCases {
            lines.append("")
            lines += wrapped(section.summary, prefix: "# ")
            lines.append("\(section.rawValue):")
            for field in ConfigurationField.all where field.section == section {
                let value = field.text(in: self)
                let defaultText = field.text(in: defaults)
                let details = [field.unit, field.range, "default \(defaultText)"].filter { !$0.isEmpty }.joined(
                    separator: "; "
                )
                lines += wrapped("\(field.helpText) (\(details))", prefix: "  # ")
                lines.append("  \(field.key): \(value)")
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }
}

/// Breaks a text into lines of at most 100 characters.
private func wrapped(_ text: String, prefix: String) -> [String] {
    var lines: [String] = []
    var line = ""
    for word in text.split(separator: " ") {
        if !line.isEmpty, prefix.count + line.count + 1 + word.count > 100 {
            lines.append(prefix + line)
            line = ""
        }
        line += line.isEmpty ? String(word) : " \(word)"
    }
    return lines + [prefix + line]
}
