import DatasetFiles

/// pip's requirement files joined into one, with their paths relative to the build context.
struct Requirements {
    private static let fileLimit = 256
    private static let lineLimit = 5000
    /// Packages that `pip freeze` lists on one system, and that cannot be installed on Linux.
    private static let foreignPackages = [
        "pywin32", "pypiwin32", "pywinpty", "windows-curses", "wincertstore", "winrt-", "pyobjc", "tensorflow-intel",
        "tensorflow-macos", "tensorflow-metal",
    ]
    /// The files of a local package that decide its dependencies.
    private static let packagingFiles = ["pyproject.toml", "setup.py", "setup.cfg"]

    private let context: BuildContext
    private var visited: Set<String> = []
    private var lineCount = 0
    private(set) var lines: [String] = []
    private(set) var constraints: [String] = []
    /// The paths whose content decides what is installed.
    private(set) var paths: Set<String> = []
    /// The folders that are installed with `-e`, and the arguments that do so.
    private(set) var editables: [(folder: String, argument: String)] = []
    /// Whether pip builds a local package, for which it writes into the package's folder.
    private(set) var buildsInPlace = false
    private(set) var warnings: [String] = []

    init(in context: BuildContext) { self.context = context }

    var needsGit: Bool { lines.contains { $0.contains("git+") } }

    mutating func add(file: String, isConstraints: Bool = false, _ read: (String) async throws -> [UInt8]) async throws
    {
        // A file that is included twice, or includes itself, adds nothing new.
        guard visited.insert("\(isConstraints) \(context.resolve(file)?.path ?? file)").inserted else { return }
        guard visited.count <= Self.fileLimit else {
            throw RecipeError("more than \(Self.fileLimit) files are included; merge some", in: file)
        }
        let text = try await context.text(of: file, read)
        paths.formUnion(context.closure(of: file))
        var pending = ""
        for (index, line) in (text + "\n").lines.enumerated() {
            let isContinued = line.hasSuffix("\\") && !line.trimmed.hasPrefix("#")
            pending += isContinued ? line.dropLast() : line
            if isContinued { continue }
            try await add(line: pending, at: (file, index + 1), isConstraints: isConstraints, read)
            pending = ""
        }
    }

    mutating func add(
        line: String,
        at place: (file: String, line: Int),
        isConstraints: Bool = false,
        _ read: (String) async throws -> [UInt8]
    ) async throws {
        let line = line[..<(line.firstRange(of: /(^|\s)#/)?.lowerBound ?? line.endIndex)].trimmed
        guard !line.isEmpty else { return }
        lineCount += 1
        guard lineCount <= Self.lineLimit else {
            throw RecipeError("more than \(Self.lineLimit) requirements are listed; list fewer", in: place.file)
        }
        var result = line
        if line.hasPrefix("-") {
            var rest = Self.options(in: line)[...]
            var kept: [String] = []
            while let word = rest.popFirst() {
                guard let option = Self.pathOptions[word], let value = rest.popFirst() else {
                    // pip takes a word for an option only if it begins with a hyphen, not with a quote.
                    kept.append(word.wholeMatch(of: /-[a-z-]+/) == nil ? word.quotedForShell : word)
                    continue
                }
                if Self.isRemote(value) {
                    kept += [option, value.quotedForShell]
                } else if option == "-e" {
                    kept += [option, try addPackage(value, isEditable: true, at: place).quotedForShell]
                } else if option == "-f" {
                    let path = try find(value, at: place, prefersFolderOfFile: true)
                    // Only archives and index pages matter, so `-f .` does not make the code part of the key.
                    let endings = [".whl", ".gz", ".zip", ".tgz", ".bz2", ".xz", ".tar", ".html"]
                    let archives = context.closure(of: path).filter { endings.contains(where: $0.hasSuffix) }
                    paths.formUnion(archives + (path.isEmpty ? [] : [path]))
                    kept += [option, "./\(path)".quotedForShell]
                } else {
                    let path = try find(value, at: place, prefersFolderOfFile: true)
                    try await add(file: path, isConstraints: option == "-c", read)
                }
            }
            result = kept.joined(separator: " ")
        } else {
            result = try requirement(line, at: place)
        }
        if result.isEmpty { return }
        if isConstraints { constraints.append(result) } else { lines.append(result) }
    }

    private mutating func requirement(_ line: String, at place: (file: String, line: Int)) throws -> String {
        let end = line.firstRange(of: /;|\s--/)?.lowerBound ?? line.endIndex
        let subject = line[..<end].trimmed
        let location = subject.firstMatch(of: /^[\w.\[\], -]+@\s*(file:.*|\..*)$/).map { String($0.1) } ?? subject
        let isPath =
            location.hasPrefix(".") || location.contains(where: "/\\".contains)
            || [".whl", ".tar.gz", ".zip"].contains(where: location.hasSuffix)
        if isPath, !Self.isRemote(location) {
            return try addPackage(location, isEditable: false, at: place) + " " + line[end...].trimmed
        }
        let name = subject.prefix { !"=<>!~[ @".contains($0) }.lowercased().replacing("_", with: "-")
        guard !line.contains(";"), Self.foreignPackages.contains(where: name.hasPrefix), name != "pywin32-ctypes" else {
            return line
        }
        warnings.append("\(place.file), line \(place.line): \(name) does not exist for Linux, and is left out.")
        return ""
    }

    /// Adds a local archive or folder, and returns the requirement for it.
    private mutating func addPackage(
        _ text: String,
        isEditable: Bool,
        at place: (file: String, line: Int)
    ) throws -> String {
        let plain = text.prefix { $0 != "#" }
        let extras = plain.hasSuffix("]") ? plain[(plain.lastIndex(of: "[") ?? plain.endIndex)...] : ""
        let path = try find(String(plain.dropLast(extras.count)), at: place, prefersFolderOfFile: false)
        let argument = (path.isEmpty ? "." : "./\(path)") + extras
        guard context.isFolder(path) else {
            paths.formUnion(context.closure(of: path))
            return argument
        }
        let start = path.isEmpty ? "" : path + "/"
        guard ["pyproject.toml", "setup.py"].contains(where: { context.isFile(start + $0) }) else {
            let message = "'\(argument)' has neither pyproject.toml nor setup.py; add one, or remove this line"
            throw RecipeError(message, in: place.file, line: place.line)
        }
        buildsInPlace = true
        guard isEditable else {
            paths.formUnion(context.closure(of: path))
            if path.isEmpty { warnings.append(Self.wholeProjectWarning(place)) }
            return argument
        }
        editables.append((path, argument))
        // setup.py and dynamic metadata commonly read their dependencies from such lists.
        let lists = context.paths.filter {
            $0.hasPrefix(start) && $0.dropFirst(start.count).contains("requirements") && $0.contains(/\.(txt|in)$/)
        }
        for file in Self.packagingFiles.map({ start + $0 }) + lists { paths.formUnion(context.closure(of: file)) }
        return argument
    }

    private static func wholeProjectWarning(_ place: (file: String, line: Int)) -> String {
        "\(place.file), line \(place.line): `.` installs a copy of the code, so each change builds the image again. "
            + "Write `-e .` instead."
    }

    /// The path in the context that a requirement file means.
    private func find(_ text: String, at place: (file: String, line: Int), prefersFolderOfFile: Bool) throws -> String {
        try context.requireTime()
        let path = String(text.replacing("\\", with: "/").trimmingPrefix("file:"))
        let beside = (Manifest.split(place.file).folder ?? ".") + "/" + path
        let candidates = prefersFolderOfFile ? [beside, path] : [path, beside]
        let isAbsolute = path.hasPrefix("/") || path.contains(/^[A-Za-z]:/)
        if !isAbsolute, let found = candidates.lazy.compactMap(context.resolve).first { return found.path }
        let remedy =
            isAbsolute
            ? "write a path relative to the project, or make the list with `pip list --format=freeze`"
            : "put it into the project, and check that no ignore rule leaves it out"
        let message = "'\(text.prefix(200))' is not among the build's files; \(remedy)"
        throw RecipeError(message, in: place.file, line: place.line)
    }

    private static func isRemote(_ text: String) -> Bool { text.contains("://") && !text.contains("file:") }

    private static let pathOptions = [
        "-r": "-r", "--requirement": "-r", "-c": "-c", "--constraint": "-c", "-e": "-e", "--editable": "-e",
        "-f": "-f", "--find-links": "-f",
    ]

    /// Splits a line of options into words; unlike pip, it keeps backslashes, which separate folders on Windows.
    private static func options(in line: String) -> [String] {
        line.matches(of: /(?:"[^"]*"|'[^']*'|\S)+/).flatMap { match -> [String] in
            let word = match.0.filter { $0 != "\"" && $0 != "'" }
            if let parts = word.wholeMatch(of: /(--[a-z-]+)=(.*)/) { return [String(parts.1), String(parts.2)] }
            if let parts = word.wholeMatch(of: /(-[rcef])(.+)/) { return [String(parts.1), String(parts.2)] }
            return [String(word)]
        }
    }
}
