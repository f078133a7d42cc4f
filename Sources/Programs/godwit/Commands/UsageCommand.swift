import ArgumentParser
import ControlMessages
import JobClient
import JobModel
import Methods
import Reports

/// `godwit usage`.
struct UsageCommand: GodwitCommand {
    enum Format: String, OutputChoice { case table, csv, json }

    static let configuration = CommandConfiguration.ofCommand(
        commandName: "usage",
        abstract: "Report CPU, memory and GPU hours, cost, and deadlines met.",
        discussion: """
            Running jobs and services count up to now. Days, weeks, months and dates without a time are those of UTC. \
            With privacy on, a user with the submit role sees their own usage. See operating/usage.md in the manual. \
            JSON: UsageReply.

              godwit usage --by account,month --since 2026-01-01 --until 2027-01-01 -o csv
            """
    )

    @Option(help: ArgumentHelp("Group by user, account, site, and day, week or month.", valueName: "names"))
    var by = "user"

    @Option(
        help: ArgumentHelp("The start: 7d (ago), 2026-11-01, or 2026-11-01T09:00. Default: 30d.", valueName: "time"),
        transform: Self.parseTime
    )
    var since: TimeArgument?

    @Option(
        help: ArgumentHelp("The end, which is not included. Default: now.", valueName: "time"),
        transform: Self.parseTime
    )
    var until: TimeArgument?

    @Option(help: ArgumentHelp("Only this user's jobs.", valueName: "name"))
    var user: String?

    @Option(help: ArgumentHelp("Only this account's jobs.", valueName: "name"))
    var account: String?

    @Option(help: ArgumentHelp("Only what ran at this site.", valueName: "name"))
    var site: String?

    @OptionGroup(title: "Global options") var options: GlobalOptions<Format>

    /// Parses a time argument, reading a date without a time as midnight UTC because the report uses UTC days.
    private static func parseTime(_ text: String) throws -> TimeArgument {
        try ParsedDateTime(text: text + "T00:00Z").map(TimeArgument.written) ?? TimeArgument(text)
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireUsageRequest()
        request.by = by.split(separator: ",").map { trimmed(String($0)) }
        request.user = user ?? ""
        request.account = account ?? ""
        request.site = site ?? ""
        request.sinceUnixSeconds = since.map { max(1, $0.seconds(in: context)) } ?? 0
        request.untilUnixSeconds = until.map { max(1, $0.seconds(in: context)) } ?? 0
        let reply = try await options.withConnection(in: context) { [request] in try await $0.call(.usage, request) }
        if !reply.warning.isEmpty { context.diagnostics.write("godwit: \(oneLine(reply.warning))\n") }
        switch options.outputOptions.output {
        case .csv: try context.output.send(reply.csv)
        case .json: try options.printing(.json).print(reply, in: context) { _ in [] }
        case .table: try options.printing(.table).print(reply, in: context) { $0.usageTable(reply) }
        }
        return .success
    }
}

extension Presentation {
    fileprivate func usageTable(_ reply: WireUsageReply) -> [String] {
        let period = "from \(absoluteTime(reply.sinceUnixSeconds)) to \(absoluteTime(reply.untilUnixSeconds))"
        guard !reply.rows.isEmpty else { return ["no usage \(period)"] }
        let groups = reply.groupColumns
        var table = Table(columns: groups.map { .init(title: $0.title.uppercased()) })
        table.columns += ["CPU HOURS", "CPU USED", "GIB HOURS", "GPU HOURS", "COST", "JOBS", "FAILED", "DEADLINES MET"]
            .map { .init(title: $0, isRightAligned: true, isOptional: true) }
        func figures(_ row: WireUsageRow) -> [String] {
            let deadlines = UInt64(row.deadlinesMet) + UInt64(row.deadlinesMissed)
            let costs = row.cost.sorted { $0.key < $1.key }.map { trimmed("\($0.value.text(decimals: 2)) \($0.key)") }
            return [row.cpuHours, row.cpuUsedHours, row.memoryGibHours].map { $0.text(decimals: 2) } + [
                reply.total.gpuHours > 0 ? row.gpuHours.text(decimals: 2) : "", costs.joined(separator: " + "),
                "\(row.jobs)", "\(row.failedJobs)", deadlines > 0 ? "\(row.deadlinesMet) of \(deadlines)" : "",
            ]
        }
        table.rows = reply.rows.map { row in (groups.map { $0.value(row) } + figures(row)).map { .init($0) } }
        if reply.rows.count > 1 {
            let names = groups.indices.map { $0 == 0 ? "total" : "" }
            table.rows.append((names + figures(reply.total)).map { .init($0, .strong) })
        }
        return table.lines(self) + [paint(period, .faint)]
    }
}
