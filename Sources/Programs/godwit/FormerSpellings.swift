/// Names that commands and flags had in earlier releases.
///
/// They are replaced before parsing, so they keep working and appear in no help or completion.
enum FormerSpellings {
    /// The current name of a subcommand, by its group and its former name.
    static let commands: [String: String] = [
        "access close": "enforce", "access open": "relax", "access accounts": "unix-users",
        "ca delegate": "intermediate", "site rule": "firewall", "site guest": "vpn",
        "checkpoint rm": "remove", "output discard": "remove", "cluster unknown delete": "remove",
        "dataset get": "fetch", "volume get": "fetch", "function result": "fetch",
        "course set": "apply", "workspace template set": "apply",
    ]

    /// The current names of flags by their former names, for each command.
    static let flags: [String: [String: String]] = [
        "job update": ["--longest-run": "--time-limit"], "account set": ["--longest-run": "--time-limit"],
        "queue set": ["--longest-run": "--time-limit"],
        "ca issue": ["--right": "--role", "--lifetime": "--for"], "ca renew": ["--lifetime": "--for"],
        "ca intermediate": ["--lifetime": "--for"], "ca revocations": ["--disbelieve": "--distrust"],
        "site vpn": ["--names": "--dns"],
        "scale explain": ["--last": "--limit"], "function show": ["--calls": "--limit"],
        "function logs": ["--calls": "--limit"],
        "secret list": ["--all": "--all-users"], "token list": ["--all": "--all-users"],
        "volume list": ["--all": "--all-users"], "workspace list": ["--all": "--all-users"],
        "job fetch": ["--overwrite": "--replace"], "cluster backup": ["--force": "--replace"],
        "checkpoint export": ["--force": "--replace", "--file": "--out", "-f": "--out"],
        "function call": ["--no-wait": "--detach"], "job migrate": ["--no-wait": "--detach"],
        "cluster events": ["--watch": "--follow", "-w": "-f"],
    ]

    /// Replaces former names with current ones.
    ///
    /// `arguments` must begin with the command's name.
    static func replaced(in arguments: [String]) -> [String] {
        if arguments.first == "help" { return ["help"] + replaced(in: Array(arguments.dropFirst())) }
        var result = arguments
        var names: [String: String] = [:]
        for last in arguments.indices.prefix(3) {
            if let name = commands[result[...last].joined(separator: " ")] { result[last] = name }
            names = flags[result[...last].joined(separator: " ")] ?? names
        }
        for index in arguments.prefix(while: { $0 != "--" }).indices {
            let flag = String(result[index].prefix { $0 != "=" })
            if let name = names[flag] { result[index] = name + String(result[index].dropFirst(flag.count)) }
        }
        return result
    }
}
