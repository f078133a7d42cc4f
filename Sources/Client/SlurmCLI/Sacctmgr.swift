/// The part of `sacctmgr` that lists a user's accounts, which Snakemake uses to check an account.
package struct Sacctmgr {
    private static let optionTable = "associations|s noheader|n parsable|p parsable2|P"

    /// The help text for the only supported command and its options.
    package static var help: [String] {
        ["  list user|associations [NAME] [format=user,account,cluster]", ""] + SlurmArguments.help(optionTable)
    }

    /// The user whose accounts are listed.
    package private(set) var user: String
    private let caller: SlurmCaller
    private var format = "User%10,Account"
    private let outputFlags: [String]

    /// Reads the command line.
    package init(_ words: [String], caller: SlurmCaller) throws(SlurmError) {
        let arguments = try SlurmArguments(words, table: Self.optionTable)
        let operands = arguments.operands
        let unsupported = SlurmError("only 'list user NAME format=account' is supported; use 'godwit account'")
        guard operands.count >= 2, ["list", "show"].contains(operands[0]),
            ["user", "assoc"].contains(where: operands[1].hasPrefix)
        else { throw unsupported }
        user = caller.user
        self.caller = caller
        outputFlags = ["noheader", "parsable", "parsable2"].filter(arguments.has).map { "--" + $0 }
        for (key, value) in operands.dropFirst(2).map({ $0.splitOnce(at: "=") }) {
            switch (key.lowercased(), value) {
            case ("where", nil), ("withassoc", nil): break
            case (_, nil), ("user", _), ("name", _): user = caller.user(named: value ?? key)
            case ("format", let fields?): format = fields
            default: throw unsupported
            }
        }
        let names = format.lowercased().commaSeparated.map { $0.splitOnce(at: "%").head }
        guard names.allSatisfy(["user", "account", "cluster"].contains) else { throw unsupported }
    }

    /// The output, which is laid out as that of `sacct`.
    package func lines(accounts: [String]) throws(SlurmError) -> [String] {
        let rows = accounts.map { account in
            var row = SlurmJob()
            row.user = user
            row.account = account
            return row
        }
        return try Sacct(outputFlags + ["--allusers", "--format", format], caller: caller).lines(rows)
    }
}
