import FunctionMessages
import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import SwiftProtobuf

/// `godwit job list`.
struct JobList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the jobs that have not ended.",
        discussion: """
            Jobs are streamed oldest first; --sort reads them all before printing. -o wide prints all columns. Of \
            services and functions the table has only the instances and calls; see 'godwit service list' and \
            'godwit function list'. -o name prints names for other commands: like 'job cancel --all', it leaves out \
            instances, and the calls, tasks and steps that would end with their parent. JSON: JobListReply, which \
            also has the services and functions themselves, with the kind service or function.

              godwit job list --user ada --label project=x
              godwit job list --since 2h --state failed -o name
              godwit job list --sort cpu-time --reverse -o wide
            """
    )

    /// The output format.
    enum Format: String, OutputChoice { case table, wide, name, json }

    /// The column to sort by.
    enum Order: String, ExpressibleByArgument, CaseIterable {
        case name, state, user, node, priority, submitted, ended, deadline
        case cpuTime = "cpu-time"

        /// The ascending sort key.
        ///
        /// Jobs that lack the end time or deadline being sorted by come last.
        func key(of job: WireJobSummary) -> (String, Double) {
            switch self {
            case .name: (job.name, 0)
            case .state: (job.state, 0)
            case .user: (job.user, 0)
            case .node: (job.node, 0)
            case .priority: ("", Double(job.priority))
            case .submitted: ("", job.submittedUnixSeconds)
            case .ended: ("", job.endedUnixSeconds > 0 ? job.endedUnixSeconds : .infinity)
            case .deadline: ("", job.hasDeadline ? job.deadlineUnixSeconds : .infinity)
            case .cpuTime: ("", job.consumedCpuSeconds)
            }
        }
    }

    @Flag(name: [.customShort("a"), .long], help: "Also list the jobs that have ended.")
    var all = false

    @Option(
        help: ArgumentHelp("Only jobs in this state; may be repeated.", valueName: "state"),
        completion: .list(JobState.allCases.map(\.rawValue))
    )
    var state: [String] = []

    @Option(
        help: ArgumentHelp("Only the tasks of this array that have started or are next.", valueName: "job"),
        completion: jobCompletion
    )
    var tasksOf: String?

    @OptionGroup var filter: JobFilter

    @Option(
        help: ArgumentHelp("Only jobs submitted since then, ended ones too: 2h, 2026-11-21.", valueName: "when"),
        transform: TimeArgument.init
    )
    var since: TimeArgument?

    @Option(help: ArgumentHelp("Sort by this column, ascending.", valueName: "key"))
    var sort: Order?

    @Flag(help: "Reverse the order.")
    var reverse = false

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var global: GlobalOptions<Format>

    private var format: Format { global.outputOptions.output }

    func validate() throws {
        for state in state where JobState(rawValue: state) == nil {
            let stateNames = JobState.allCases.map(\.rawValue).joined(separator: ", ")
            throw ValidationError("'\(state)' is not a job state; valid states are \(stateNames)")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let options = global.printing(format == .json ? .json : .table)
        var request = WireJobListRequest()
        // A filter for a final state implies `--all`.
        request.includeEnded = all || since != nil || state.contains { JobState(rawValue: $0)?.isFinal == true }
        // Programs may wait until no task is listed, so only a table adds the ended ones.
        if tasksOf != nil, format == .table || format == .wide { request.includeEnded = true }
        request.states = state
        // Programs read the other formats, and would assume that a missing job has ended.
        request.allowsPartial = format == .table || format == .wide
        request.tasksOf = tasksOf ?? ""
        let emptyMessage = [request.includeEnded ? "no jobs" : "no jobs; --all shows those that have ended"]
        let start = since?.seconds(in: context)
        let isSorted = sort != nil || reverse
        guard watching.watch || format == .json || isSorted else {
            var layout = Table.Layout()
            var hasJobs = false
            try await options.withConnection(in: context) { connection in
                var parents = await functionIDs(on: connection)
                try await request.forEachPage {
                    try await filter.page($0, since: start, on: connection)
                } _: { page in
                    if !page.nextPageToken.isEmpty { layout.isContinued = true }
                    let part = shown(page, parents: &parents)
                    guard !part.jobs.isEmpty || page.nextPageToken.isEmpty && !hasJobs else { return }
                    hasJobs = true
                    try options.print(part, in: context) {
                        lines(part.jobs, or: emptyMessage, $0, &layout)
                    }
                }
            }
            return .success
        }
        // A live view shows only the first page.
        let isLiveView = watching.watch && context.output.isTerminal && format != .json
        let needsAll = !isLiveView || isSorted || !filter.isEmpty || start != nil
        request.pageSize = 250
        try await options.printRepeatedly(every: watching.period, in: context) { connection in
            var parents = await functionIDs(on: connection)
            guard needsAll else {
                let page = try await connection.call(.jobList, request)
                return shown(page, parents: &parents)
            }
            var reply = try await request.allPages { try await filter.page($0, since: start, on: connection) }
            if let sort { reply.jobs.sort { sort.key(of: $0) < sort.key(of: $1) } }
            if reverse { reply.jobs.reverse() }
            return shown(reply, parents: &parents)
        } table: {
            var layout = Table.Layout()
            return lines($0.jobs, or: emptyMessage, $1, &layout)
        }
        return .success
    }

    /// The functions whose calls `-o name` leaves out, even if a filter hides the function itself.
    private func functionIDs(on connection: any AgentConnection) async -> Set<String> {
        // An agent that does not know the method has no functions.
        guard format == .name, let reply = try? await connection.call(.functionList) else { return [] }
        return Set(reply.functions.map(\.id))
    }

    /// The part of a reply that the format shows; `parents` collects the IDs of the live jobs of all pages.
    private func shown(_ reply: WireJobListReply, parents: inout Set<String>) -> WireJobListReply {
        // Programs written for 0.5.0 find services and functions in the JSON.
        guard format != .json else { return reply }
        // A list of names has no staleness note, since other commands would read it as more names.
        var part = format == .name ? WireJobListReply() : reply
        part.jobs = reply.jobs.filter { !($0.isServiceOrFunction && $0.hasCounts) }
        guard format == .name, tasksOf == nil else { return part }
        for job in reply.jobs where !job.hasEnded { parents.insert(job.id) }
        part.jobs.removeAll { $0.isServiceOrFunction || (!$0.hasEnded && parents.contains($0.parentID)) }
        return part
    }

    private func lines(
        _ jobs: [WireJobSummary],
        or emptyMessage: [String],
        _ style: Presentation,
        _ layout: inout Table.Layout
    ) -> [String] {
        if format == .name { return jobs.map { printable($0.name) } }
        if jobs.isEmpty { return emptyMessage }
        var (table, style) = (style.table(of: jobs), style)
        if format == .wide {
            style.width = nil
            // Insert the extra columns before the note column, whose width varies most.
            let insertionIndex = table.columns.count - 1
            let titles = ["USER", "ACCOUNT", "QUEUE", "PRIORITY"]
            table.columns.insert(contentsOf: titles.map { .init(title: $0, isOptional: true) }, at: insertionIndex)
            for (row, job) in jobs.enumerated() {
                let texts = [job.user, job.account, job.queue, String(job.priority)]
                table.rows[row].insert(contentsOf: texts.map { .init($0) }, at: insertionIndex)
            }
        }
        return table.lines(style, &layout)
    }
}
