/// Names that commands and flags had in earlier releases.
///
/// They are replaced before parsing, so they keep working and appear in no help or completion.
enum FormerSpellings {
    /// The current name of a subcommand, by its group and its former name.
    private static let commands = [
        ["access", "close"]: "enforce", ["access", "open"]: "relax", ["access", "accounts"]: "unix-users",
        ["ca", "delegate"]: "intermediate", ["site", "rule"]: "firewall", ["site", "guest"]: "vpn",
    ]

    /// The former and the current name of a flag, by the first two words of its command.
    private static let flags = [
        ["job", "update"]: ("--longest-run", "--time-limit"), ["account", "set"]: ("--longest-run", "--time-limit"),
        ["queue", "set"]: ("--longest-run", "--time-limit"), ["ca", "issue"]: ("--right", "--role"),
        ["ca", "revocations"]: ("--disbelieve", "--distrust"), ["site", "vpn"]: ("--names", "--dns"),
    ]

    /// Replaces former names with current ones.
    ///
    /// `arguments` must begin with the command's name.
    static func replaced(in arguments: [String]) -> [String] {
        if arguments.first == "help" { return ["help"] + replaced(in: Array(arguments.dropFirst())) }
        var result = arguments
        if let name = commands[Array(result.prefix(2))] { result[1] = name }
        guard let (former, current) = flags[Array(result.prefix(2))] else { return result }
        for index in result.prefix(while: { $0 != "--" }).indices
        where result[index].prefix(while: { $0 != "=" }) == former {
            result[index] = current + result[index].dropFirst(former.count)
        }
        return result
    }
}
