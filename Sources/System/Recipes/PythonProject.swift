/// What a recipe needs to know of `pyproject.toml`; Python itself reads the rest in the build.
struct PythonProject {
    /// The versions that a recipe chooses among, the default first.
    static let minorVersions = [12, 13, 14, 11, 10, 9, 8]

    private let text: String
    private let tables: Set<String>

    init(_ text: String) {
        // With this, the patterns below also match the first line.
        self.text = "\n" + text
        let headers = text.lines.lazy.map { $0.filter { !$0.isWhitespace } }.filter { $0.hasPrefix("[") }
        tables = Set(headers.map { String($0.dropFirst().prefix { $0 != "]" }) })
    }

    /// Whether the project is a package to install, and not only a list of dependencies.
    var isPackage: Bool {
        guard tables.contains("project") else { return tables.contains("tool.poetry") }
        if tables.contains("build-system") { return true }
        let (start, entry) = (/\ndynamic[ \t]*=[ \t]*\[/, /["']dependencies/)
        return text.split(separator: "]").contains { list in
            list.firstRange(of: start).map { list[$0.upperBound...].contains(entry) } ?? false
        }
    }

    /// Whether it does more than configure tools.
    var describesProject: Bool { isPackage || tables.contains("project") }

    /// The first of ``minorVersions`` that `requires-python` allows.
    var pythonVersion: String? {
        guard let clauses = text.firstMatch(of: /\n[ \t]*requires-python[ \t]*=[ \t]*["']([^"'\n]*)/)?.1 else {
            return nil
        }
        let bounds = clauses.matches(of: /([<>=!~]=?)\s*3\.(\d{1,3})(\.[\d*]+)?/)
        let minor = Self.minorVersions.first { minor in
            bounds.allSatisfy { match in
                let bound = Int(match.2) ?? 0
                return switch match.1 {
                case ">=", ">": minor >= bound
                case "<": minor < bound || minor == bound && match.3 != nil && match.3 != ".0"
                case "<=": minor <= bound
                case "!=": minor != bound || match.3 != ".*"
                case "~=": match.3 == nil ? minor >= bound : minor == bound
                default: minor == bound
                }
            }
        }
        return minor.map { "3.\($0)" }
    }

    /// A Python program that prints the dependencies of the file that its argument names.
    static let dependencyPrinter = """
        import sys
        try:
            import tomllib
        except ImportError:
            from pip._vendor import tomli as tomllib
        with open(sys.argv[1], encoding="utf-8") as file:
            try:
                project = tomllib.loads(file.read())["project"]
            except KeyError:
                sys.exit("pyproject.toml has no [project] table; list the dependencies there, or in requirements.txt")
            except tomllib.TOMLDecodeError as error:
                sys.exit(f"pyproject.toml is not valid TOML: {error}")
        print("\\n".join(project.get("dependencies", [])))

        """
}
