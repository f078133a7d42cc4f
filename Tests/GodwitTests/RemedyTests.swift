import JobFile
import AgentConfiguration
import ArgumentParser
import ClusterFile
import JobModel
import Foundation
import Testing

@testable import godwit
@testable import godwitd

/// What messages tell people to do can be done: every command, flag and key that the sources name is tried.
struct RemedyTests {
    /// The code of every source file: without comments, with texts that go on in the next line in one, and `x` for what
    /// is filled in.
    private static let sources: [(file: String, text: String)] = {
        let folder = "\(repository)/Sources"
        let names = FileManager.default.enumerator(atPath: folder)?.compactMap { $0 as? String } ?? []
        return names.filter { $0.hasSuffix(".swift") && !$0.hasSuffix(".pb.swift") }.sorted().map { name in
            let text = (try? String(contentsOfFile: "\(folder)/\(name)", encoding: .utf8)) ?? ""
            let code = lines(text).filter { !$0.drop { $0 == " " }.hasPrefix("//") }.joined(separator: "\n")
            // Foundation's patterns are much faster than the language's over so much text.
            let joined = code.replacingOccurrences(of: #""\s*\n\s*\+ "|\\\n\s*"#, with: "", options: .regularExpression)
            return (name, withoutInterpolations(joined))
        }
    }()

    private static func withoutInterpolations(_ text: String) -> String {
        let (open, close, backslash) = (UInt8(ascii: "("), UInt8(ascii: ")"), UInt8(ascii: "\\"))
        var result: [UInt8] = []
        var depth = 0
        var before = open
        for byte in text.utf8 {
            if depth > 0 {
                depth += byte == open ? 1 : byte == close ? -1 : 0
            } else if before == backslash, byte == open {
                result[result.count - 1] = UInt8(ascii: "x")
                depth = 1
            } else {
                result.append(byte)
            }
            before = byte
        }
        return String(decoding: result, as: UTF8.self)
    }

    /// What stands between quotes in a line, each text in a line of its own.
    private static func quotedTexts(_ code: String) -> String {
        code.utf8.split(separator: UInt8(ascii: "\n")).flatMap { line in
            line.split(separator: UInt8(ascii: "\""), omittingEmptySubsequences: false).enumerated()
                .filter { !$0.offset.isMultiple(of: 2) }.map { String($0.element) ?? "" }
        }.joined(separator: "\n")
    }

    private static func mentions(
        _ pattern: String,
        in part: (String) -> String = { $0 }
    ) throws -> [String: String] {
        let pattern = try NSRegularExpression(pattern: pattern)
        var found: [String: String] = [:]
        for (file, whole) in sources {
            let text = part(whole)
            for match in pattern.matches(in: text, range: NSRange(text.startIndex..., in: text)) {
                if let range = Range(match.range(at: 1), in: text) { found[String(text[range])] = file }
            }
        }
        return found
    }

    // MARK: Commands

    @Test func `Every command that a message names exists, with its flags`() throws {
        let commands = try Self.mentions(#"[`'](godwitd? [^`'\n|]+)"#)
        #expect(commands.count > 35, "the sources are not read as they are written")
        for (command, file) in commands.sorted(by: { $0.key < $1.key }) {
            if let problem = Self.problem(with: command) { Issue.record("\(file): '\(command)': \(problem)") }
        }
    }

    /// Why a command line would be refused for what it says; that something is still to be filled in is no reason.
    private static func problem(with text: String) -> String? {
        var words = text.replacing("--role x", with: "--role read").split(separator: " ").map(String.init)
        let program = words.removeFirst()
        // "godwitd 1.0.0" is a program and its version; a command that is filled in whole is tried where its words
        // stand.
        if words.first?.first?.isNumber == true || words.first?.allSatisfy({ $0 == "x" }) == true { return nil }
        // Slurm's commands have a parser of their own.
        if program == "godwit", SlurmProgram(words) != nil { return nil }
        var command: any ParsableCommand.Type = program == "godwit" ? Godwit.self : Godwitd.self
        if program == "godwit" { words = Program.hoistingGlobalOptions(words) }
        while let word = words.first,
            let next = command.configuration.subcommands.first(where: { $0.configuration.commandName == word })
        {
            command = next
            words.removeFirst()
        }
        if !command.configuration.subcommands.isEmpty, let word = words.first, !word.hasPrefix("-") {
            return "there is no '\(word)'"
        }
        if words.isEmpty { return nil }
        let help = command.helpMessage(includeHidden: true, columns: 200)
        let known = Set(help.split { !($0.isLetter || $0.isNumber || $0 == "-") }.map(String.init))
        for word in words where word.hasPrefix("--") {
            let flag = String(word.prefix { $0 != "=" })
            if !known.contains(flag) { return "it has no \(flag)" }
        }
        do { _ = try command.parse(words) } catch {
            let message = command.message(for: error)
            // What is in capitals or filled in stands for a value.
            let isOpen =
                message.hasPrefix("Missing") || message.contains("'x'") || message.contains("x'")
                || words.contains { $0 == $0.uppercased() && $0.first?.isLetter == true && message.contains($0) }
            if !isOpen, command.exitCode(for: error) != .success { return message }
        }
        return nil
    }

    @Test func `A command that does not exist would be found`() {
        #expect(Self.problem(with: "godwit node evict x") == "there is no 'evict'")
        #expect(Self.problem(with: "godwit job list --everything") == "it has no --everything")
        #expect(Self.problem(with: "godwit job explain") == nil)
        #expect(Self.problem(with: "godwit job list --all") == nil)
        #expect(Self.problem(with: "godwitd config default --role worker") == nil)
        #expect(Self.problem(with: "godwitd config defaults") != nil)
    }

    // MARK: Keys

    @Test func `Every key that a message names exists`() throws {
        // Back-quoted: one that could be no other word; bare: one that stands in a section of the configuration.
        let quoted = try Self.mentions(#"`([a-z]+(?:[A-Z.][A-Za-z]*)+)(?:: [^`\n]*)?`"#)
        let sections = Set(ConfigurationSection.allCases.map(\.rawValue))
        let bare = try Self.mentions(#"[ (`']([a-z]+[A-Za-z]*\.[a-z][A-Za-z]+)(?=[ ,;:).`'=]|$)"#, in: Self.quotedTexts)
            .filter {
                sections.contains(String($0.key.prefix { $0 != "." }))
            }
        #expect(quoted.count >= 8 && bare.count >= 15, "the sources are not read as they are written")
        for (key, file) in quoted.merging(bare, uniquingKeysWith: { first, _ in first }).sorted(by: { $0.key < $1.key })
        where !Self.isKey(key) && !Self.lookLikeKeys.contains(key) {
            Issue.record("\(file): there is no key '\(key)'")
        }
    }

    @Test func `A key that does not exist would be found`() {
        for key in ["rootFolder", "image.rootFolder", "node.labels", "folders.images"] {
            #expect(!Self.isKey(key), "\(key)")
        }
        for key in ["image.rootfs", "onPartition", "checkpoint.recovery", "folders.state", "network"] {
            #expect(Self.isKey(key), "\(key)")
        }
    }

    /// Values and file names that have the form of a key.
    private static let lookLikeKeys = [
        "batch.kubernetes", "everyNode", "shop.example.org", "https.crt", "https.key", "byInput", "hostPath",
        "environment.yml", "pyproject.toml", "requirements.txt", "onFailure",
    ]

    /// Whether the agent's configuration, a cluster file or a job document has the key.
    private static func isKey(_ path: String) -> Bool {
        if ConfigurationField.all.contains(where: { $0.path == path }) { return true }
        if ClusterFile.keys.contains(where: { $0.hasSuffix(".\(path)") }) { return true }
        return jobKeys.contains { [$0, JobKey.compatibleName(of: $0)].contains(path) || $0.hasPrefix(path + ".") }
    }

    private static let jobKeys = JobKey.all.map { $0.path.replacing("[]", with: "") }

    // MARK: Words of other systems

    @Test(
        arguments: [
            (["ps"], "godwit ps", "job list"), (["start", "hello.yaml"], "godwit start", "job submit hello.yaml"),
            (["start", "debian:12"], "godwit start", "job submit FILE"),
            (["logs", "hello"], "godwit logs", "job logs hello"),
            (["submit"], "godwit submit", "job submit FILE"), (["jobs"], "godwit jobs", "job list"),
            (["job", "ls"], "godwit job ls", "job list"),
            (["job", "stop", "hello"], "godwit job stop", "job cancel hello"),
            (["job", "describe", "hello"], "godwit job describe", "job show hello"),
            (["job", "lsit"], "godwit job lsit", "job list"), (["drain", "n1"], "godwit drain", "node drain n1"),
            (["get", "nodes"], "godwit get", "node list"),
            (["describe", "node", "n1"], "godwit describe", "node show n1"),
            (["show", "node", "n1"], "godwit show", "node show n1"),
            (["get", "pods", "-o", "wide"], "godwit get", "job list"),
            (["job", "chekpoint", "hello"], "godwit job chekpoint", "job checkpoint hello"),
            (["job", "suspend", "hello"], "godwit job suspend", "job checkpoint hello --stop"),
            (["migrate", "hello", "n2"], "godwit migrate", "job migrate hello --to n2"),
            (["statsu"], "godwit statsu", "status"), (["-o", "json", "ps"], "godwit ps", "job list"),
        ]
    )
    func `Who uses another system's word is told ours`(arguments: [String], typed: String, meant: String) async {
        let run = await execute(arguments)
        #expect(run.status == .usage && run.output.isEmpty)
        #expect(run.diagnostics == "godwit: there is no command '\(typed)'; use 'godwit \(meant)'\n")
    }

    @Test func `Where a job moves to follows an option`() async {
        let run = await execute("job", "migrate", "hello", "n2")
        #expect(run.status == .usage)
        #expect(
            run.diagnostics == "godwit: the node follows --to: use 'godwit job migrate hello --to n2'\n"
        )
    }

    @Test func `Every word leads to a command that exists, and hides none`() {
        let names = Set(HelpTests.entries.map { $0.words.dropFirst().joined(separator: " ") })
        for (word, command) in CommandSuggestions.commands {
            #expect(names.contains(command) && !names.contains(word), "\(word): \(command)")
        }
        for (group, verbs) in CommandSuggestions.verbs {
            for (word, verb) in verbs {
                #expect(names.contains("\(group) \(verb)") && !names.contains("\(group) \(word)"), "\(group) \(word)")
            }
        }
    }
}
