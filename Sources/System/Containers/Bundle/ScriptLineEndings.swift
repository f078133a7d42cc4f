internal import JobModel
internal import LinuxSystem

/// Refuses a command whose script was saved on Windows, since neither the kernel nor a shell would name that cause.
struct ScriptLineEndings {
    private static let shells: Set = ["sh", "bash", "dash", "ash", "ksh", "zsh", "csh", "tcsh"]
    private static let headBytes = 64 << 10

    /// Nil to check only the supplied files.
    let files: ContainerFiles?
    /// The files that are added to the container later.
    let supplied: [ContainerFile]
    /// The container's working directory.
    let directory: String

    /// Checks the file `program`, and the script that the command gives to a shell.
    func check(_ command: [String], program: String?) throws(ContainerError) {
        if let program, Self.hasBrokenInterpreterLine(head(of: program)) {
            throw Self.error(program, "its first line names no interpreter")
        }
        guard let index = command.firstIndex(where: { Self.shells.contains(FileSystem.name(of: $0)) }) else { return }
        var rest = command[(index + 1)...]
        var letters = ""
        while let option = rest.first, option.hasPrefix("-") {
            rest = rest.dropFirst(option.hasSuffix("o") ? 2 : 1)
            if !option.hasPrefix("--") { letters += option }
        }
        guard let word = rest.first, !letters.contains("s") else { return }
        if letters.contains("c") {
            // Only the first command is sure to find the script as it is now.
            let words = word.prefix { !";&|\n".contains($0) }.split(separator: " ").prefix(16).map(String.init)
            return try check(words, program: words.first.flatMap { $0.contains("/") ? $0 : nil })
        }
        // After another program, such as an entry point, the name of a shell may be a mere argument.
        if index == 0 || word.hasSuffix(".sh"), Self.hasBrokenCommands(head(of: word)) {
            throw Self.error(word, "the shell would misread its commands")
        }
    }

    /// Perl allows a carriage return after an option.
    private static func hasBrokenInterpreterLine(_ head: [UInt8]) -> Bool {
        guard head.starts(with: "#!".utf8) else { return head.starts(with: "\u{FEFF}#!".utf8) }
        let line = String(decoding: head.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
        return line.utf8.last == UInt8(ascii: "\r") && !(line.contains("perl") && line.contains(" -"))
    }

    /// Whether all lines end as on Windows; single ones may be data, and in a comment they do no harm.
    private static func hasBrokenCommands(_ head: [UInt8]) -> Bool {
        let lines = head.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).dropLast()
        return lines.allSatisfy { $0.last == UInt8(ascii: "\r") } && lines.contains { !$0.contains(UInt8(ascii: "#")) }
    }

    /// The first bytes of a regular file of the container; none for anything else.
    private func head(of name: String) -> [UInt8] {
        let path = name.hasPrefix("/") ? name : "\(directory)/\(name)"
        let names = Self.names(of: path)
        var place = files?.hostPath(of: path)
        if let file = supplied.last(where: { names.starts(with: Self.names(of: $0.target)) }) {
            switch file.content {
            case .copy(let source), .shared(let source), .mounted(let source):
                let rest = names.dropFirst(Self.names(of: file.target).count).joined(separator: "/")
                place = ContainerFiles(root: source, mounts: [], user: .init(uid: 0, gid: 0)).hostPath(of: rest)
            case .bytes(let bytes, _): return Array(bytes.prefix(Self.headBytes))
            case .merged, .folder, .link: break
            }
        }
        guard let place, FileSystem.status(place, followingLinks: true)?.kind == .file else { return [] }
        return (try? FileSystem.readHead(place, count: Self.headBytes)) ?? []
    }

    private static func names(of path: String) -> [Substring] { path.split(separator: "/").filter { $0 != "." } }

    private static func error(_ script: String, _ consequence: String) -> ContainerError {
        let name = ("./" + FileSystem.name(of: script)).quotedForShell
        return ContainerError(
            .programInvalid,
            "\"\(script)\" has Windows line endings or a byte order mark, so \(consequence).",
            remedy: "Remove them in the folder of your file: `sed -i 's/\\r*$//; 1s/^\\xEF\\xBB\\xBF//' \(name)`."
        )
    }
}
