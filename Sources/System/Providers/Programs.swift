internal import HTTPClient
internal import ClusterModel
internal import Glibc
internal import LinuxSystem

/// Checks and helpers for the programs that providers run on this machine.
enum Programs {
    /// The agent's environment, without its own settings and systemd's notification variables.
    static func environment(from inherited: [String]) -> [String] {
        let excludedPrefixes = ["GODWIT_", "MACHINE_", "NOTIFY_SOCKET=", "WATCHDOG_PID=", "WATCHDOG_USEC="]
        return inherited.filter { variable in !excludedPrefixes.contains(where: variable.hasPrefix) }
    }

    /// The last non-blank line of a program's output, sanitised for logs and terminals.
    static func lastLine(of output: [UInt8]) -> String {
        let line = output.split { $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r") }.last {
            $0.contains { $0 > UInt8(ascii: " ") }
        }
        return printable(String(decoding: line ?? [], as: UTF8.self))
    }

    /// The reason why a program is unsafe to run with the agent's privileges; nil if it is safe.
    static func securityProblem(ofProgram path: String) -> String? {
        guard FileSystem.isExecutable(path) else {
            return "\(path) is not a program; correct the path, or make the file executable"
        }
        return securityProblem(of: path)
    }

    /// Makes a provider's folder if it is missing; returns its path without links.
    static func makeFolder(_ path: String) throws(ProviderError) -> String {
        let resolvedPath: String
        do {
            try FileSystem.createFolder(path, mode: 0o700)
            resolvedPath = try PathDescriptor(path).realPath ?? path
        } catch {
            throw ProviderError(.refused, error.description)
        }
        if let problem = securityProblem(of: path) { throw ProviderError(.refused, problem) }
        return resolvedPath
    }

    /// Explains how a user other than root or the agent's user could tamper with a path; nil if none can.
    ///
    /// Every folder and link on the path is checked, since write access to a folder allows replacing its entries.
    private static func securityProblem(of path: String) -> String? {
        var rest = path.split(separator: "/")[...]
        var currentFolder = ""
        var linkCount = 0
        while let component = rest.popFirst() {
            let next = "\(currentFolder)/\(component)"
            guard let status = FileSystem.status(next), linkCount < 40 else { return "\(next) cannot be inspected" }
            guard Privileges.current.trusts(owner: status.user) else {
                return "\(next) belongs to user \(status.user), who could act as the agent; chown it to root"
            }
            if let target = FileSystem.linkTarget(next) {
                if target.hasPrefix("/") { currentFolder = "" }
                rest = (target.split(separator: "/") + rest)[...]
                linkCount += 1
                continue
            }
            // In a sticky folder such as /tmp, users cannot replace each other's entries.
            let isStickyAncestor = !rest.isEmpty && status.mode & 0o1000 != 0
            guard status.mode & 0o022 == 0 || isStickyAncestor else {
                return "others can write \(next), and so act as the agent; chmod go-w \(next)"
            }
            currentFolder = next
        }
        return nil
    }
}

extension MachineIdentity {
    /// Whether a text is a DNS label, and so cannot be mistaken for a command-line option or a path.
    static func isName(_ text: some StringProtocol) -> Bool {
        (1...63).contains(text.utf8.count) && text.first != "-"
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
    }

    /// Refuses a name that cannot be handed to a program or name a folder.
    func requireName() throws(ProviderError) {
        guard Self.isName(name) else {
            throw ProviderError(.refused, "'\(printable(name))' is not a valid machine name; use a DNS label")
        }
    }
}

extension DocumentReader {
    /// Reads an absolute path.
    ///
    /// Passing an `example` for the error message makes the key required.
    mutating func absolutePath(_ key: String, of settings: DocumentMapping, example: String? = nil) -> String? {
        guard let node = settings[key] else {
            if let example { report(settings.position, settings.path(key), "is missing; write \(key): \(example)") }
            return nil
        }
        guard let path = text(node, path: settings.path(key), expected: "an absolute path") else { return nil }
        guard path.hasPrefix("/"), !path.unicodeScalars.contains(where: \.isControl) else {
            let found = printable(path)
            report(node.position, settings.path(key), "expected an absolute path, found '\(found)'; begin it with /")
            return nil
        }
        return path
    }

    /// Reads the path of a program that the agent may run.
    mutating func program(_ key: String, of settings: DocumentMapping, example: String? = nil) -> String? {
        guard let path = absolutePath(key, of: settings, example: example), let node = settings[key] else { return nil }
        guard let problem = Programs.securityProblem(ofProgram: path) else { return path }
        report(node.position, settings.path(key), problem)
        return nil
    }

    /// Reads the `settings` list of `section.key=value` entries, and rejects the `reserved` keys that the provider
    /// sets.
    mutating func agentSettings(of settings: DocumentMapping, except reserved: Set<String>) -> [String] {
        let path = settings.path("settings")
        let nodes = settings["settings"].flatMap {
            list($0, path: path, expected: "a list of section.key=value")
        }
        return (nodes ?? []).enumerated().compactMap { index, node in
            let path = "\(path)[\(index)]"
            return value(node, path: path, expected: "section.key=value, such as log.level=debug") { word in
                word.contains("=") && word.prefix { $0 != "=" }.split(separator: ".").count == 2 ? word : nil
            }
            .flatMap { word in
                let key = String(word.prefix { $0 != "=" })
                guard reserved.contains(key) else { return word }
                report(node.position, path, "the provider sets \(key) for each machine; remove it")
                return nil
            }
        }
    }

    mutating func value<Value>(
        _ node: DocumentNode,
        path: String,
        expected: String,
        _ parse: (String) -> Value?
    ) -> Value? {
        guard let text = text(node, path: path, expected: expected) else { return nil }
        if let value = parse(text) { return value }
        report(node.position, path, "expected \(expected), found '\(text)'")
        return nil
    }
}
