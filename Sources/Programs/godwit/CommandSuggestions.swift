import Reports
import ArgumentParser
import JobModel

/// Suggests the right Godwit command when the user mistypes a command, or types a command from another system.
///
/// These are deliberately not aliases, which would have to be supported forever and would give a command two names.
enum CommandSuggestions {
    /// Commands of docker, kubectl, nomad, slurm and systemctl that have another name here.
    static let commands: [String: String] = [
        "ps": "job list", "jobs": "job list", "ls": "job list", "squeue": "job list", "get": "job list",
        "start": "job submit", "create": "job submit", "apply": "job submit",
        "sbatch": "job submit", "qsub": "job submit",
        "stop": "job cancel", "kill": "job cancel", "rm": "job cancel", "delete": "job cancel", "scancel": "job cancel",
        "qdel": "job cancel", "qstat": "job list", "sacct": "job list", "sinfo": "node list",
        "unpause": "job resume", "uncordon": "node undrain",
        "inspect": "job show", "describe": "job show", "log": "job logs", "attach": "job watch",
        "stats": "top", "info": "status", "nodes": "node list", "members": "cluster members",
        "checkpoints": "checkpoint list", "events": "cluster events", "srun": "job submit",
        "dispatch": "job submit", "suspend": "job checkpoint", "qhold": "job hold", "qrls": "job release",
        "evacuate": "node drain",
    ]

    /// Words for the same act, the standard one first; a group suggests the first of them that it has.
    static let synonyms: [[String]] = [
        ["list", "ls", "ps"], ["show", "status", "inspect", "describe", "get", "info"],
        ["remove", "revoke", "cancel", "rm", "delete", "discard"],
        ["apply", "create", "set", "add", "submit", "open", "invite", "new"], ["fetch", "download"],
        ["logs", "log", "tail"], ["plan", "validate"],
    ]

    /// The suggestions that hold for one group only, because a verb can mean different things for jobs and nodes.
    static let verbs: [String: [String: String]] = [
        "job": [
            "stop": "cancel", "kill": "cancel", "run": "submit", "start": "submit", "attach": "watch",
            "history": "explain", "move": "migrate", "scale": "resize", "unpause": "resume", "continue": "restore",
            "suspend": "checkpoint", "requeue": "restart", "dispatch": "submit",
        ],
        "service": ["stop": "scale", "pause": "scale", "suspend": "scale", "start": "scale", "resume": "scale"],
        "function": [
            "stop": "pause", "suspend": "pause", "start": "resume", "run": "call", "invoke": "call", "result": "fetch",
        ],
        "dataset": ["get": "fetch"],
        "workspace": ["pause": "stop", "suspend": "stop", "start": "open", "resume": "open"],
        "node": ["uncordon": "undrain", "evacuate": "drain"],
        "checkpoint": ["check": "verify"],
        "scale": ["ls": "status", "list": "status", "up": "start", "down": "stop"],
        "cluster": ["ls": "members", "nodes": "members", "log": "events"],
    ]

    /// Options that users try on a command, and the command that has them.
    private static let misplacedOptions: [String: (options: Set<String>, owner: String)] = [
        "job update": (["--memory", "--cpus", "--cpu-limit"], "job resize"),
        "job resize": (
            ["--priority", "--time-limit", "--deadline", "--cpu-time", "--queue", "--account"], "job update"
        ),
    ]

    /// A message that names the first unknown command and suggests the right one; nil if there is nothing to suggest.
    static func correction(_ arguments: [String]) -> String? {
        var group: any ParsableCommand.Type = Godwit.self
        var path: [String] = []
        var rest = arguments[...]
        while let word = rest.first, let next = subcommand(word, of: group) {
            group = next
            path.append(word)
            rest = rest.dropFirst()
        }
        if path == ["job", "migrate"], rest.count == 2, !rest.contains(where: { $0.hasPrefix("-") }) {
            let operands = suggestedArguments(of: "job migrate", rest, "").dropFirst()
            return "the node follows --to: use 'godwit job migrate \(operands)'"
        }
        if let misplaced = misplacedOptions[path.joined(separator: " ")] {
            let names: [String] = rest.map { word in String(word.prefix { $0 != "=" }) }
            if let option = names.first(where: { misplaced.options.contains($0) }) {
                return "\(option) is an option of 'godwit \(misplaced.owner)'"
            }
        }
        guard !group.configuration.subcommands.isEmpty, let word = rest.first, !word.hasPrefix("-"), word != "help",
            let suggestion = command(for: word, in: group, path)
        else { return nil }
        let typed = (["godwit"] + path + [oneLine(word)]).joined(separator: " ")
        var next = rest.dropFirst()
        var command = suggestion
        // In kubectl, the resource type follows the verb, as in `get pods`.
        if path.isEmpty, let kind = next.first, let groupName = resourceTypes[kind] {
            next = next.dropFirst()
            let found = subcommand(groupName, of: Godwit.self).flatMap { verb(for: word, in: $0) }
            command = "\(groupName) \(found ?? "list")"
            if command == "\(groupName) show", next.first?.hasPrefix("-") ?? true { command = "\(groupName) list" }
        }
        return "there is no command '\(typed)'; use 'godwit \(command)\(suggestedArguments(of: command, next, word))'"
    }

    private static let resourceTypes = [
        "node": "node", "nodes": "node", "no": "node", "job": "job", "jobs": "job", "pod": "job", "pods": "job",
    ]

    /// The arguments for the suggested command, such as a job name or a file, taken from what the user typed.
    private static func suggestedArguments(of command: String, _ words: ArraySlice<String>, _ verb: String) -> String {
        let word = words.first
        if command == "job submit" || command == "job plan" {
            let isDocument =
                word.map { $0.hasSuffix(".yaml") || $0.hasSuffix(".yml") || $0.hasSuffix(".json") } ?? false
            return isDocument ? " \(oneLine(word ?? ""))" : " FILE"
        }
        if command == "service scale", verbs["service"]?[verb] != nil {
            let name: String = word.flatMap { $0.hasPrefix("-") || $0.count > 64 ? nil : $0 } ?? "NAME"
            let count = verb == "start" || verb == "resume" ? 1 : 0
            return " \(oneLine(name)) \(count)"
        }
        // Suspending stops the container, and keeps the job and its progress.
        let option = verb == "suspend" && command == "job checkpoint" ? " --stop" : ""
        guard let word, !word.hasPrefix("-"), word.count <= 64, !command.hasSuffix(" list"),
            ["job ", "node ", "function pause", "function resume", "workspace stop"].contains(where: {
                command.hasPrefix($0)
            }) || command.hasSuffix(" remove")
        else { return option }
        let second = words.dropFirst().first.flatMap { $0.hasPrefix("-") || $0.count > 64 ? nil : $0 }
        let destination = command == "job migrate" ? second.map { " --to \(oneLine($0))" } : nil
        return " \(oneLine(word))\(destination ?? option)"
    }

    private static func subcommand(
        _ word: String,
        of group: any ParsableCommand.Type
    ) -> (any ParsableCommand.Type)? {
        group.configuration.subcommands.first {
            $0.configuration.commandName == word || $0.configuration.aliases.contains(word)
        }
    }

    /// The group's own verb for the act that the word names.
    private static func verb(for word: String, in group: any ParsableCommand.Type) -> String? {
        if let special = verbs[group.configuration.commandName ?? ""]?[word] { return special }
        let candidates: [String] = [word] + (synonyms.first { $0.contains(word) } ?? [])
        return candidates.first { subcommand($0, of: group) != nil }
    }

    private static func command(
        for word: String,
        in group: any ParsableCommand.Type,
        _ path: [String]
    ) -> String? {
        let word = word.lowercased()
        if let known = path.isEmpty ? commands[word] : verb(for: word, in: group) {
            return (path + [known]).joined(separator: " ")
        }
        let names = group.configuration.subcommands.compactMap { $0.configuration.commandName }
        if let closest = closestText(to: word, among: names) { return (path + [closest]).joined(separator: " ") }
        guard path.isEmpty else { return nil }
        // The user may have left out the group. Take the first group that has this verb, which favours `job`.
        for group in group.configuration.subcommands where subcommand(word, of: group) != nil {
            return "\(group.configuration.commandName ?? "") \(word)"
        }
        return nil
    }
}
