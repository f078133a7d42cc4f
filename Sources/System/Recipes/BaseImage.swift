/// Chooses the base image, which must be known before any tool can run.
enum BaseImage {
    /// The versions of Python 3 to choose among, the default first.
    private static let pythonMinors = [12, 13, 14, 11, 10, 9, 8, 7]
    /// The keys with which projects restrict their Python.
    private static let pythonKeys = ["requires-python", "python_requires", "python_version", "python"]
    /// The first releases of common packages that have wheels for Python 3.8, 3.9, 3.10, 3.11 and 3.12.
    private static let firstWheels: [String: String] = [
        "numpy": "1.17.3 1.19.3 1.21.2 1.23.2 1.26.0",
        "scipy": "1.3.2 1.5.4 1.7.2 1.9.2 1.11.2",
        "pandas": "0.25.2 1.1.3 1.3.3 1.5.0 2.1.1",
        "matplotlib": "3.1.2 3.3.3 3.5.0 3.6.0 3.7.3",
        "scikit-learn": "0.22 0.24.0 1.0.2 1.1.3 1.3.1",
        "torch": "1.4.0 1.7.1 1.11.0 1.13.0 2.2.0",
        "torchvision": "0.5.0 0.8.2 0.12.0 0.15.0 0.17.0",
        "tensorflow": "2.2.0 2.5.0 2.8.0 2.12.0 2.16.1",
    ]

    static func name(for file: DependencyFile?, in files: inout ContextReader) async throws -> String {
        func version(after key: String) -> String? {
            guard let file, file.manager.isLock, let line = file.text.lines.first(where: { $0.contains(key) }) else {
                return nil
            }
            return line.firstMatch(of: /"(\d{1,2}\.\d{1,2}\.\d{1,2})"/).map { String($0.1) }
        }
        switch file?.manager.tool.platform ?? .python {
        case .conda: return "condaforge/miniforge3:latest"
        // The lock file begins with the version of R.
        case .r: return "rocker/r-ver:" + (version(after: "\"Version\"") ?? "4")
        case .julia: return "julia:" + (version(after: "julia_version") ?? "1")
        case .python: return "python:\(try await pythonVersion(for: file, in: &files) ?? "3.\(pythonMinors[0])")-slim"
        }
    }

    /// The version in `.python-version`, which conda is told too; nil if there is no such file.
    static func pinnedPython(beside folder: String, in files: inout ContextReader) async throws -> String? {
        guard let path = [folder + ".python-version", ".python-version"].first(where: files.context.isFile),
            let (word, line) = try await files.text(of: path).listedWords.first
        else { return nil }
        guard let version = word.wholeMatch(of: /(?:c?python[-@]?)?(\d\.\d{1,3}(?:\.\d{1,3})?)/)?.1 else {
            let message = "'\(word.prefix(80))' is no version of Python; write one such as 3.12, or set `base`"
            throw RecipeError(message, in: path, line: line)
        }
        return String(version)
    }

    /// The version of Python that a project asks for; nil if it does not.
    private static func pythonVersion(for file: DependencyFile?, in files: inout ContextReader) async throws -> String?
    {
        let folder = file?.folder ?? ""
        if let version = try await pinnedPython(beside: folder, in: &files) { return version }
        var texts = file.map { $0.isScript || $0.path.hasSuffix("pylock.toml") ? [$0.text] : [] } ?? []
        let names = (file?.manager.tool.companions ?? []) + DefiningFiles.packagingNames
        for path in names.map({ folder + $0 }) where files.context.isFile(path) {
            texts.append(try await files.text(of: path))
        }
        let clauses = texts.lazy.compactMap(restriction).first
        if let exact = clauses?.firstMatch(of: /^["'](?:==)?\s*(3\.\d{1,3}\.\d{1,3})["']/) { return String(exact.1) }
        let allowed = pythonMinors.filter { minor in clauses.map { allows(minor, $0) } ?? true }
        // A lock file has wheels only for the versions of its time.
        let counts = file?.manager.isLock == true ? wheelCounts(in: file?.text ?? "") : [:]
        if counts.isEmpty, let newest = newestMinor(forPinsIn: file?.text ?? ""),
            let minor = allowed.first(where: { $0 <= newest })
        {
            return "3.\(minor)"
        }
        guard clauses != nil || !counts.isEmpty else { return nil }
        return allowed.max { counts[$0] ?? 0 < counts[$1] ?? 0 }.map { "3.\($0)" }
    }

    private static func restriction(in text: String) -> String? {
        for line in text.lines where line.utf8.count < 200 {
            let setting = line.drop { $0 == "#" && text.hasPrefix("# ///") || $0.isWhitespace }
            guard let equals = setting.firstIndex(of: "="), pythonKeys.contains(setting[..<equals].trimmed) else {
                continue
            }
            let value = setting[equals...].dropFirst().trimmed
            // A type checker has `python_version` too.
            if value.contains("3"), !setting.hasPrefix("python_version") || text.has("[requires]") { return value }
        }
        return nil
    }

    /// Reads the clauses of PEP 440, and Poetry's `^`, `~` and `||`.
    private static func allows(_ minor: Int, _ clauses: String) -> Bool {
        clauses.split(separator: "|").contains { alternative in
            // Bounded: the clauses are part of a line of under 200 bytes.
            alternative.matches(of: /([<>=!~^]*)\s*3\.(\d{1,3})(\.[\d*]+)?/).allSatisfy { match in
                let bound = Int(match.2) ?? 0
                return switch match.1 {
                case ">=", ">", "^": minor >= bound
                case "<": minor < bound || minor == bound && match.3 != nil && match.3 != ".0"
                case "<=": minor <= bound
                case "!=": minor != bound || match.3 != ".*"
                case "~=": match.3 == nil ? minor >= bound : minor == bound
                default: minor == bound
                }
            }
        }
    }

    /// The newest Python for which a list's old, pinned packages have wheels; nil if the default will do.
    private static func newestMinor(forPinsIn list: String) -> Int? {
        func numbers(_ version: some StringProtocol) -> [Int] {
            Array((version.split(separator: ".").map { Int($0) ?? 0 } + [0, 0]).prefix(3))
        }
        let pins = list.lines.filter { $0.utf8.count < 200 && $0.contains("==") }.compactMap {
            $0.prefixMatch(of: /[\s"']*([\w-]+)\s*==\s*(\d[\d.]*)/)
        }
        let minors: [Int] = pins.compactMap { pin in
            let releases = firstWheels[pin.1.lowercased().replacing("_", with: "-")]?.words ?? []
            return releases.firstIndex { numbers(pin.2).lexicographicallyPrecedes(numbers($0)) }.map { 7 + $0 }
        }
        return minors.min()
    }

    /// How many packages have a compiled wheel for Linux, by the minor version of Python.
    private static func wheelCounts(in lock: String) -> [Int: Int] {
        var packages: [Int: Set<Substring>] = [:]
        for name in lock.utf8.split(whereSeparator: { $0 == UInt8(ascii: "/") || $0 == UInt8(ascii: "\"") })
        where name.last == UInt8(ascii: "l") {
            let parts = name.split(separator: UInt8(ascii: "-")).map(Substring.init)
            guard parts.count >= 5, parts[parts.count - 1].hasPrefix("manylinux"),
                let minor = Int(parts[parts.count - 2].trimmingPrefix("cp3").prefix { $0 != "m" })
            else { continue }
            packages[minor, default: []].insert(parts[0])
        }
        return packages.mapValues(\.count)
    }
}
