import ArgumentParser
import ControlMessages
import FunctionMessages
import LinuxSystem
import SwiftProtobuf
import Testing

@testable import godwit

/// The same act has the same verb and flags on every resource.
struct VerbTests {
    /// A listed command, as its help presents it.
    struct Command: Sendable {
        var path: String
        var abstract = ""
        /// One line for each option: its names, and then its description.
        var options: [String] = []
        var arguments: [String] = []

        var verb: String { path.split(separator: " ").last.map(String.init) ?? "" }
        var flags: Set<String> { Set(options.flatMap { Self.names(in: $0) }) }

        static func names(in option: String) -> [String] {
            option.split { $0 == " " || $0 == "," }.prefix { $0.hasPrefix("-") }.map(String.init)
        }
    }

    private static let commands: [Command] = HelpTests.entries.compactMap { (entry: HelpTests.Entry) -> Command? in
        guard entry.command.configuration.subcommands.isEmpty else { return nil }
        // Help puts the description of an option with a long name on the next line.
        var rows: [String] = []
        for line in lines(entry.command.helpMessage(includeHidden: false, columns: 2000)) {
            if line.hasPrefix("    "), let last = rows.popLast() { rows.append(last + line) } else { rows.append(line) }
        }
        return Command(
            path: entry.words.dropFirst().joined(separator: " "),
            abstract: entry.command.configuration.abstract,
            options: rows.filter { $0.hasPrefix("  -") },
            arguments: rows.filter { $0.hasPrefix("  <") }
        )
    }

    /// The verb of a command whose summary begins with one of these words.
    private static let verbs: [String: String] = ["Delete": "remove", "Remove": "remove", "Download": "fetch"]

    /// Words that are listed nowhere, because the act has a standard one.
    private static let avoided: Set<String> = [
        "rm", "delete", "discard", "get", "download", "result", "describe", "inspect", "log", "new",
        "--lifetime", "--ttl", "--last", "--calls", "--lines", "--overwrite", "--no-wait", "--longest-run",
    ]

    /// The flag of an option whose description has these words.
    private static let flags: [String: String] = [
        "of all users": "--all-users", "Do not ask for confirmation": "--yes", "validity period": "--for",
        "How long the token is valid": "--for", "Replace ": "--replace", "Keep printing": "--follow",
        "lines from the end": "--tail", "recent ": "--limit", "newest decisions": "--limit",
    ]

    private static let shortNames: [String: String] = [
        "--follow": "-f", "--tail": "-n", "--detach": "-d", "--yes": "-y", "--watch": "-w", "--timestamps": "-t",
    ]

    private static func problems(of command: Command) -> [String] {
        var found: [String] = avoided.intersection(command.flags.union([command.verb])).map { "it lists \($0)" }
        let firstWord = String(command.abstract.prefix { $0 != " " })
        // A cluster is destroyed with its machines, which is more than the removal of a record.
        if let verb = verbs[firstWord], verb != command.verb, command.path != "cluster destroy" {
            found.append("its verb is not \(verb)")
        }
        if command.verb == "set", command.arguments.first?.hasPrefix("  <file>") == true {
            found.append("a file is applied, not set")
        }
        for option in command.options {
            let names = Command.names(in: option)
            for (words, flag) in flags where option.contains(words) && !names.contains(flag) {
                found.append("\(names) is not \(flag)")
            }
            for (long, short) in shortNames where names.contains(long) && !names.contains(short) {
                found.append("\(long) lacks \(short)")
            }
        }
        let required: [String] = ["logs": ["--follow", "--tail"], "explain": ["--limit", "-n"]][command.verb] ?? []
        found += required.filter { !command.flags.contains($0) }.map { "it lacks \($0)" }
        if command.verb == "list", !command.options.contains(where: { $0.contains("--output") && $0.contains("name") })
        {
            found.append("it lacks -o name")
        }
        if command.flags.contains("--sbatch"), !command.path.hasPrefix("job ") { found.append("it takes no scripts") }
        return found
    }

    @Test func everyCommandUsesTheStandardWords() {
        #expect(Self.commands.count > 200)
        #expect(Self.commands.first { $0.path == "job logs" }?.flags.contains("--since") == true)
        for command in Self.commands { #expect(Self.problems(of: command) == [], "\(command.path)") }
    }

    @Test(arguments: [
        Command(path: "thing rm"), Command(path: "thing purge", abstract: "Delete a thing."),
        Command(path: "thing set", arguments: ["  <file>  Its file."]),
        Command(path: "thing list"), Command(path: "thing show", options: ["  --all  Show those of all users."]),
        Command(path: "thing open", options: ["  --detach  Return at once."]),
        Command(path: "thing logs", options: ["  -f, --follow  Keep printing."]),
    ])
    func aDeviationIsFound(command: Command) {
        #expect(Self.problems(of: command).count == 1)
    }

    @Test(arguments: ["job", "service", "function", "workspace"])
    func everyKindOfWorkIsObservedAlike(group: String) throws {
        let logs: Set<String> = [
            "--since", "--follow", "--tail", "--stdout", "--stderr", "--timestamps", "--container",
        ]
        let expected: [String: Set<String>] = ["list": ["--watch"], "show": ["--watch"], "logs": logs]
        for (verb, flags) in expected {
            let command = try #require(Self.commands.first { $0.path == "\(group) \(verb)" })
            #expect(flags.subtracting(command.flags) == [], "\(command.path)")
        }
    }

    @Test(arguments: ["job", "service", "function", "cluster"]) func whatStartsFromAFileCanBePlanned(group: String) {
        #expect(Self.commands.contains { $0.path == "\(group) plan" })
    }

    @Test(arguments: [
        ("service rm shop", "service remove shop"), ("token remove", "token revoke"), ("secret create", "secret set"),
        ("function ls", "function list"), ("workspace template rm lab", "workspace template remove lab"),
    ])
    func anotherVerbGetsTheStandardOneInEveryGroup(typed: String, meant: String) async {
        let run = await execute(typed.split(separator: " ").map(String.init))
        #expect(run.diagnostics.hasSuffix("use 'godwit \(meant)'\n"))
    }

    @Test func theNewestCallsOfAFunctionArePrintedWithTheOptionsOfLogs() async {
        var function = WireFunctionReply()
        function.function.user = "ada"
        function.function.mayManage = true
        var list = WireFunctionCallListReply()
        for name in ["f[3]", "f[2]", "f[1]"] {
            var call = WireFunctionCall()
            call.name = name
            call.attempts = 1
            list.calls.append(call)
        }
        let agent = ScriptedAgent().answer(function).answer(list)
        let run = await execute("function", "logs", "f", "--limit", "2", "--tail", "5", agent: agent)
        let requests = agent.requests(WireJobLogsRequest.self)
        #expect(run.status == .success)
        #expect(requests.map(\.job.nameOrID) == ["f[2]", "f[3]"])
        #expect(requests.map(\.tailLines) == [5, 5])
    }

    @Test func theLastManualsVolumeGetStillFetches() async {
        let run = await execute("volume", "get", "notes", "a.txt", "-", agent: ScriptedAgent())
        #expect(run.status != .usage, "\(run.diagnostics)")
    }

    @Test func aWithdrawalNeedsAnAnswerOrYes() async {
        let agent = ScriptedAgent()
        #expect(await execute("dataset", "withdraw", "a@1", agent: agent, width: 80, input: "n").status == .failure)
        #expect(agent.requests(WireDatasetWithdrawRequest.self).isEmpty)
        _ = await execute("dataset", "withdraw", "a@1", "--yes", agent: agent, width: 80)
        #expect(await execute("dataset", "withdraw", "a@1", agent: agent).status == .usage)
        #expect(agent.requests(WireDatasetWithdrawRequest.self).count == 1)
    }

    @Test(arguments: [false, true])
    func aRemovalNeedsYesOnlyWithoutATrash(isUnavailable: Bool) async {
        let agent = ScriptedAgent().answer(WireTrashReply.with { $0.isUnavailable = isUnavailable })
        _ = await execute("dataset", "remove", "a", agent: agent)
        #expect(agent.requests(WireDatasetRemoveRequest.self).isEmpty == isUnavailable)
    }

    @Test func theTrashIsEmptiedOnlyAfterAnAnswerOrYes() async {
        let agent = ScriptedAgent().answer(WireTrashReply.with { $0.count = 1 })
        #expect(await execute("trash", "empty", agent: agent).status == .usage)
        #expect(await execute("trash", "empty", "", "--yes", agent: agent).status == .usage)
        #expect(agent.requests(WireTrashEmptyRequest.self).isEmpty)
    }

    @Test(arguments: ["godwitd/ca", "elsewhere"])
    func theAuthorityOfTheAgentIsFoundWithoutItsFolder(place: String) async throws {
        let home = try TemporaryFolder()
        defer { try? FileSystem.removeAll(home.path) }
        let authority = "\(home.path)/\(place)"
        _ = await execute("ca", "init", "--cluster", "found", "--folder", authority)
        if place == "elsewhere" {
            try FileSystem.createFolder("\(home.path)/godwit")
            _ = try home.write("godwit/ca-folder", authority + "\n")
        }
        let words = ["ca", "issue", "--user", "bo", "--for", "2d", "--out", "\(home.path)/bo.pem"]
        let run = await execute(words, variables: ["XDG_CONFIG_HOME": home.path])
        #expect(run.output.contains("found"), "\(run.diagnostics)")
    }
}
