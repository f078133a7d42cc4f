import JobModel

// Variables: their interpolation, `.env` and `env_file`.
extension ComposeService {
    /// Where a text comes from, for remarks.
    private struct Origin {
        let position: SourcePosition
        let line: Int
        let subject: String
        /// The variables that earlier lines of the same environment file have set.
        var earlier: [String: String] = [:]
    }

    private static let syntax = "$$, ${NAME} or ${NAME:-text}"
    private static let plainEndings = """
        NAME USER USERNAME DB DATABASE HOST HOSTNAME DOMAIN PORT DIR FOLDER LOCATION VERSION TAG IMAGE TZ UID GID
        """.fields

    /// The value of a variable in the submitter's environment, or else in the `.env` of the file at `position`.
    func variable(_ name: String, at position: SourcePosition = .wholeFile) -> String? {
        // Files use this variable to tell their copies apart, so it follows --stack.
        if name == "COMPOSE_PROJECT_NAME", let project = draft.project { return project.cut(at: "/").tail }
        return draft.submitter.environment(name) ?? draft.composeScope(at: position).variables[name]
    }

    /// Expands a field whose value other users will see, and records which variables it exposes.
    func text(_ field: Field) -> String? {
        let all = segments(field)
        // The path of a mount is no secret.
        if !field.path.contains(".volumes[") {
            draft.recordExposure((all ?? []).filter { !Self.isPlainSetting($0) }, in: field)
        }
        return all?.text
    }

    /// Whether a variable's name says that it holds an ordinary setting, such as `DB_NAME`.
    private static func isPlainSetting(_ segment: TextSegment) -> Bool {
        guard let words = segment.variable?.uppercased().parts(between: "_"), !segment.content.contains("@") else {
            return false
        }
        return plainEndings.contains(words[words.count - 1]) && !words.contains(where: ["SECRET", "TOKEN"].contains)
    }

    /// Interpolates variables into a field, following Compose's rules.
    func segments(_ field: Field) -> [TextSegment]? {
        guard var rest = field.text?[...] else { return nil }
        let origin = Origin(position: field.position, line: field.line, subject: field.path)
        return interpolate(&rest, origin, depth: 0, isUsed: true) ?? field.reportInvalid(Self.syntax)
    }

    /// Reads to the end of the text, or with a `depth` to the brace that closes a reference; nil if it is malformed.
    ///
    /// A default that is not used causes no remarks.
    private func interpolate(_ rest: inout Substring, _ origin: Origin, depth: Int, isUsed: Bool) -> [TextSegment]? {
        guard depth <= 8 else { return nil }
        var segments = [TextSegment]()
        var literal = ""
        var openBraces = 0
        while let character = rest.popFirst() {
            if character == "}", depth > 0, openBraces == 0 { return segments + [.text(literal)] }
            guard character == "$", let next = rest.first, next == "{" || next.isIdentifierCharacter && !next.isNumber
            else {
                if character == "$", rest.first == "$" { rest.removeFirst() }
                openBraces += character == "{" ? 1 : character == "}" ? -1 : 0
                literal.append(character)
                continue
            }
            guard let expansion = reference(&rest, origin, depth: depth, isUsed: isUsed) else { return nil }
            guard draft.countExpansion(expansion.text) else { return segments }
            segments += [.text(literal)] + expansion
            literal = ""
        }
        return depth == 0 ? segments + [.text(literal)] : nil
    }

    /// Reads what follows a `$`.
    private func reference(_ rest: inout Substring, _ origin: Origin, depth: Int, isUsed: Bool) -> [TextSegment]? {
        let hasBraces = rest.first == "{"
        if hasBraces { rest.removeFirst() }
        let name = String(rest.prefix(while: \.isIdentifierCharacter))
        rest = rest.dropFirst(name.count)
        guard !name.isEmpty else { return nil }
        var value = variable(name, at: origin.position) ?? origin.earlier[name]
        if !hasBraces || rest.first == "}" {
            if hasBraces { rest.removeFirst() }
            if value == nil, isUsed {
                draft.remark(origin.line, origin.subject, nil, "\(name.prefix(60)) is not set, and expands to nothing")
            }
            return [.value(value ?? "", of: name)]
        }
        if rest.first == ":" {
            rest.removeFirst()
            if value == "" { value = nil }
        }
        guard let sign = rest.popFirst(), "-?+".contains(sign) else { return nil }
        let usesOperand = sign == "+" ? value != nil : value == nil
        guard let operand = interpolate(&rest, origin, depth: depth + 1, isUsed: isUsed && usesOperand) else {
            return nil
        }
        if sign == "?", value == nil, isUsed {
            draft.refuse(origin.position, origin.subject, "\(name.prefix(60)) is not set; set it, or add it to .env")
        }
        return usesOperand ? operand : sign == "+" ? [] : [.value(value ?? "", of: name)]
    }

    // MARK: Files

    /// Makes the project's scope, with the files of `COMPOSE_ENV_FILES`, or else `.env` beside the Compose file.
    func readProjectVariables(in folder: String) {
        let environment = draft.submitter.environment
        var paths = (environment("COMPOSE_ENV_FILES") ?? "").split(separator: ",").map {
            absolute(String($0), from: folder)
        }
        if paths.isEmpty, !["1", "true"].contains(environment("COMPOSE_DISABLE_ENV_FILE")) {
            paths = defaultEnvironmentFiles(in: folder)
        }
        draft.composeScopes = [ComposeScope(folder: folder, projectFolder: folder)]
        let variables = variables(inFiles: paths, at: .wholeFile)
        draft.composeScopes[0].variables = variables
    }

    /// `.env`, if the folder has that file.
    func defaultEnvironmentFiles(in folder: String) -> [String] {
        let path = absolute(".env", from: folder)
        // A folder named .env is a virtual environment of Python.
        return draft.submitter.files.modificationStamp(path) == nil || draft.submitter.files.isFolder(path)
            ? [] : [path]
    }

    /// The variables of files whose own references are read in the scope of `position`; a later file wins.
    func variables(inFiles paths: [String], at position: SourcePosition) -> [String: String] {
        var all: [String: String] = [:]
        guard paths.count <= 16 else {
            draft.refuse(position, "env_file", "at most 16 files of variables are read; merge some")
            return all
        }
        for path in paths {
            let name = String(path.trimmingPrefix(draft.composeScope(at: .wholeFile).folder + "/"))
            guard let bytes = draft.submitter.readFile(path) else {
                draft.refuse(position, name, "the file cannot be read; check its permissions and its size")
                break
            }
            let origin = Origin(position: position, line: position.line, subject: name, earlier: all)
            all.merge(variables(in: bytes, isRaw: false, origin)) { $1 }
        }
        return all
    }

    func read(environmentFile field: Field) {
        let isShortSyntax = field.node.scalar != nil
        guard let path = (isShortSyntax ? field : field["path"]).flatMap(text) ?? field.reportInvalid("a path") else {
            return
        }
        let isRequired = isShortSyntax || field["required"]?.flag != false
        let isRaw = !isShortSyntax && field["format"]?.text == "raw"
        let file = absolute(path, from: draft.composeScope(at: field.position).folder)
        guard let bytes = draft.submitter.readFile(file) else {
            return field.remark(isRequired ? .files : nil, "\(file) cannot be read, so its variables are not set")
        }
        let origin = Origin(position: field.position, line: field.line, subject: field.path)
        for (name, value) in variables(in: bytes, isRaw: isRaw, origin) { draft.setVariable(name, value) }
    }

    private func variables(in bytes: [UInt8], isRaw: Bool, _ fileOrigin: Origin) -> [(String, String)] {
        var origin = fileOrigin
        let entries: [EnvironmentFile.Entry]
        do { entries = try EnvironmentFile.entries(bytes, isRaw: isRaw) } catch {
            draft.refuse(origin.position, origin.subject, "line \(error.position.line) of the file: \(error.message)")
            return []
        }
        var result: [(String, String)] = []
        for entry in entries {
            guard var value = entry.value ?? variable(entry.name, at: origin.position), draft.countExpansion(value)
            else { continue }
            if entry.isInterpolated {
                var rest = value[...]
                guard let expanded = interpolate(&rest, origin, depth: 0, isUsed: true) else {
                    // The message does not quote the value, which may be a password.
                    let remedy = "write \(Self.syntax), or put the value into single quotes"
                    draft.refuse(
                        origin.position,
                        origin.subject,
                        "\(entry.name.prefix(60)) has an invalid $; \(remedy)"
                    )
                    continue
                }
                value = expanded.text
            }
            origin.earlier[entry.name] = value
            result.append((entry.name, value))
        }
        return result
    }
}
