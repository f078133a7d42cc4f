internal import AccessRules
internal import JobModel

/// The absolute paths that appear in a job's text, which decide what an automounter mounts for the job.
struct MentionedPaths {
    private static let separators = Set(" \t\r\n\"'`=:;,()<>|&*?[]\\".utf8)
    /// Variables that `sbatch` exports from a login shell, and whose paths a job does not need.
    private static let ignoredVariables: Set = ["OLDPWD", "MANPATH", "INFOPATH"]

    /// The working directory and the home.
    let folders: [NodePath]
    /// The folders, and then the paths in the command, its standard streams and the environment.
    let all: [NodePath]

    init(directory: String?, words: [String], environment: [JobSpecification.EnvironmentVariable]) {
        let values = Dictionary(environment.map { ($0.name, $0.value) }) { $1 }
        folders = [directory, values["HOME"]].compactMap { $0.map { NodePath($0) } }
        let texts = words + environment.filter { !Self.ignoredVariables.contains($0.name) }.map(\.value)
        all = folders + texts.flatMap { Self.paths(in: $0, values) }
    }

    /// Finds the paths in a text; a component such as `$USER` or `${USER}` is replaced by that variable.
    private static func paths(in text: String, _ values: [String: String]) -> [NodePath] {
        Array(text.utf8).split(whereSeparator: separators.contains).compactMap { bytes -> NodePath? in
            guard bytes.contains(UInt8(ascii: "/")) else { return nil }
            let names = String(decoding: bytes, as: UTF8.self).split(separator: "/", omittingEmptySubsequences: false)
            let expanded = names.prefix { $0 != ".." && $0 != "." }.map { name -> String in
                guard name.hasPrefix("$") else { return String(name) }
                return values[String(name).filter { !"${}".contains($0) }] ?? String(name)
            }
            let path = expanded.joined(separator: "/")
            return path.hasPrefix("/") ? NodePath(path) : nil
        }
    }
}
