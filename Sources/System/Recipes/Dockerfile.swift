import ClusterModel
import JobFile
import JobModel

/// A Dockerfile, read far enough to know the images and files that it uses.
///
/// ``text`` is the file as buildah gets it: without the stages after the target, with the local names of its bases, and
/// with the BuildKit syntax replaced that Debian 12's buildah lacks.
struct Dockerfile {
    /// The start of the instruction that precedes each RUN which mounts files.
    static let mountMark = "ARG GODWIT_MOUNTED="
    private static let baseLimit = 64
    /// Beyond this many sources all files count as read, which bounds the time for matching them.
    private static let sourceLimit = 256

    private(set) var text = ""
    private(set) var bases: [Recipe.Base] = []
    /// The paths and patterns that it reads from the context; `.` stands for all files.
    private var sources: [String] = []
    private(set) var hasHealthCheck = false

    private let name: String
    private let context: BuildContext
    private let given: [String: String]
    private var globals = Self.platformArguments
    /// The variables of the current stage.
    private var variables: [String: String] = [:]
    private var stages: [String?] = []
    private var shells: [Int: [String]] = [:]

    init(_ source: String, named name: String, in context: BuildContext, options: BuildOptions) throws {
        self.name = name
        self.context = context
        given = Dictionary(options.arguments.map { ($0.name, $0.value) }) { $1 }
        let target = options.target?.lowercased()
        let (instructions, directive) = try Instruction.all(in: source, named: name)
        text = directive
        for var instruction in instructions {
            if instruction.keyword == "FROM", let target, stages.contains(target) { break }
            try context.requireTime()
            try read(&instruction)
            text += instruction.text + "\n"
        }
        guard !stages.isEmpty else {
            throw RecipeError("it has no FROM; begin it with a line such as FROM python:3.12-slim", in: name)
        }
        if let target, !stages.contains(target) {
            let known = stages.compactMap(\.self).prefix(20).joined(separator: ", ")
            let remedy = known.isEmpty ? "remove `target`" : "set `target` to one of \(known)"
            throw RecipeError("it has no stage '\(target)'; \(remedy)", in: name)
        }
    }

    /// The paths of the context that it reads.
    var paths: [String] { paths(of: sources) }

    private func paths(of sources: [String]) -> [String] {
        sources.count > Self.sourceLimit ? ["."] : sources.flatMap(context.matches)
    }

    private mutating func read(_ instruction: inout Instruction) throws {
        if stages.isEmpty, !["FROM", "ARG"].contains(instruction.keyword) {
            throw RecipeError("only ARG may precede the first FROM; move this line", in: name, line: instruction.line)
        }
        switch instruction.keyword {
        case "FROM": try beginStage(&instruction)
        case "ARG", "ENV": define(instruction)
        case "COPY", "ADD": try readCopy(&instruction)
        case "RUN": try readRun(&instruction)
        case "SHELL": shells[stages.count - 1] = instruction.list
        case "HEALTHCHECK": hasHealthCheck = instruction.rest.uppercased() != "NONE"
        case "ONBUILD": sources.append(".")
        default: break
        }
    }

    private mutating func beginStage(_ instruction: inout Instruction) throws {
        var words = instruction.rest.words
        guard words.count == 1 || words.count == 3 && words[1].uppercased() == "AS" else {
            throw RecipeError("write FROM IMAGE, or FROM IMAGE AS NAME", in: name, line: instruction.line)
        }
        variables = globals
        words[0] = try localName(of: words[0], line: instruction.line)
        shells[stages.count] = stages.firstIndex(of: words[0]).flatMap { shells[$0] }
        // Docker ignores the case of a stage's name, and buildah does not.
        if words.count == 3 { words[2] = words[2].lowercased() }
        stages.append(words.dropFirst(2).first)
        instruction.rest = words.joined(separator: " ")
    }

    private mutating func define(_ instruction: Instruction) {
        for word in instruction.rest.words where !context.isOverdue {
            let key = String(word.prefix { $0 != "=" })
            let value = word.contains("=") ? expanded(word.dropFirst(key.count + 1), isGlobal: stages.isEmpty) : nil
            if stages.isEmpty {
                globals[key] = given[key] ?? value ?? globals[key]
            } else {
                variables[key] = (instruction.keyword == "ARG" ? given[key] : nil) ?? value ?? variables[key]
            }
        }
    }

    private mutating func readCopy(_ instruction: inout Instruction) throws {
        // The flag only lets BuildKit reuse more of its cache.
        instruction.flags.removeAll { $0 == "--link" || $0.hasPrefix("--link=") }
        if let index = instruction.flags.firstIndex(where: { $0.hasPrefix("--from=") }) {
            let image = String(instruction.flags[index].dropFirst("--from=".count))
            instruction.flags[index] = "--from=" + (try localName(of: image, line: instruction.line))
            return
        }
        sources += (instruction.list ?? instruction.rest.words).dropLast().compactMap(Self.pattern)
    }

    /// Reads the mounts of a RUN, and puts a digest of their content before it, because buildah's cache ignores that.
    private mutating func readMounts(_ instruction: inout Instruction) throws {
        var mounted: [String] = []
        var mountsStage = false
        for (index, flag) in instruction.flags.enumerated() where flag.hasPrefix("--mount=") {
            var fields = flag.dropFirst("--mount=".count).split(separator: ",").map(String.init)
            if let from = fields.firstIndex(where: { $0.hasPrefix("from=") }) {
                let origin = try localName(of: String(fields[from].dropFirst(5)), line: instruction.line)
                mountsStage = mountsStage || stages.contains(origin) || Int(origin) != nil
                fields[from] = "from=" + origin
                instruction.flags[index] = "--mount=" + fields.joined(separator: ",")
            } else if !fields.contains(where: { $0.hasPrefix("type=") && $0 != "type=bind" }) {
                let source = fields.first { $0.hasPrefix("source=") || $0.hasPrefix("src=") }
                mounted.append(source.flatMap { Self.pattern(String($0.drop { $0 != "=" }.dropFirst())) } ?? ".")
            }
        }
        sources += mounted
        guard mountsStage || !mounted.isEmpty else { return }
        // An earlier stage may depend on everything up to here.
        let content = context.closure(of: mountsStage ? paths : paths(of: mounted))
        let settings = mountsStage ? [text] + given.map { "\($0)=\($1)" }.sorted() : []
        text += "\(Self.mountMark)\(try context.digest(of: content, with: settings).prefix(24))\n"
    }

    private mutating func readRun(_ instruction: inout Instruction) throws {
        try readMounts(&instruction)
        guard let body = instruction.hereDocuments.take() else { return }
        var script = instruction.rest + "\n" + body + "\n"
        if instruction.rest.hasPrefix("<<"), instruction.rest.words.count == 1 {
            // The document itself is the script. One that names its interpreter must be run as a file.
            script =
                body.hasPrefix("#!")
                ? "f=/dev/shm/script$$; cat >$f <<'\(body.lines.last?.trimmed ?? "")'\n\(body)\n"
                    + "\(body.lines[0].dropFirst(2)) $f"
                : body.lines.dropLast().joined(separator: "\n")
        }
        let shell = shells[stages.count - 1] ?? ["/bin/sh", "-c"]
        instruction.rest = "[" + (shell + [script]).map(jsonString).joined(separator: ", ") + "]"
    }

    /// What a source reads of the context; nil for a URL or a here-document.
    private static func pattern(_ source: String) -> String? {
        if source.contains("://") || source.hasPrefix("<<") { return nil }
        return source.contains(where: "$\"'\\".contains) ? "." : source
    }

    /// The name of an earlier stage, or that under which the builder has an image; the image is added to ``bases``.
    private mutating func localName(of word: String, line: Int) throws -> String {
        let image = expanded(word[...], isGlobal: false)
        if stages.contains(image.lowercased()) { return image.lowercased() }
        if image == "scratch" || Int(image) != nil { return image }
        guard let reference = JobSpecification.ImageSource.registryReference(image) else {
            let remedy = word.contains("$") ? "give its ARG a default, or set it in `args`" : "correct the name"
            let message = "'\(word.prefix(200))' is neither an earlier stage nor an image of a registry; \(remedy)"
            throw RecipeError(message, in: name, line: line)
        }
        let base = Recipe.Base(name: image, reference: reference)
        if !bases.contains(base) { bases.append(base) }
        guard bases.count <= Self.baseLimit else {
            throw RecipeError("a build uses at most \(Self.baseLimit) images; use fewer", in: name, line: line)
        }
        return base.localName
    }

    /// Removes quotes, and fills in `$NAME`, `${NAME}`, `${NAME:-DEFAULT}` and `${NAME:+OTHER}`.
    private func expanded(_ word: Substring, isGlobal: Bool) -> String {
        let values = isGlobal ? globals : variables
        var text = String(word.filter { $0 != "\"" && $0 != "'" }.prefix(4096))
        // Each round fills in the innermost variables.
        for _ in 0..<4 where text.contains("$") {
            text = text.replacing(/\$(?:(\w+)|\{(\w+)(?::?([-+])([^${}]*))?\})/) { match in
                let value = values[String(match.1 ?? match.2 ?? "")] ?? ""
                let other = String(match.4 ?? "")
                return match.3 == nil || value.isEmpty == (match.3 == "+") ? String(value.prefix(1024)) : other
            }
            text = String(text.prefix(4096))
        }
        return text
    }

    private static var platformArguments: [String: String] {
        #if arch(arm64)
        let architecture = "arm64"
        #else
        let architecture = "amd64"
        #endif
        let values = ["PLATFORM": "linux/\(architecture)", "OS": "linux", "ARCH": architecture]
        return Dictionary(values.flatMap { [("BUILD" + $0, $1), ("TARGET" + $0, $1)] }) { $1 }
    }
}
