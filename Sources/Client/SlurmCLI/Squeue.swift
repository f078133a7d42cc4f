/// Parses the command line of `squeue` and formats its output.
package struct Squeue {
    /// How long ended jobs are listed: Slurm's `MinJobAge`.
    static let minJobAgeSeconds = 300

    private static let optionTable = """
        account|A= all|a array|r clusters|M= format|o= Format|O= jobs|job|j= local long|l me name|n= nodelist|nodes|w= \
        noheader|h only-job-state partition|partitions|p= reservation|R= sort|S= start state|states|t= \
        steps|s user|users|u=
        """

    /// The help text that lists the options and format fields.
    package static var help: [String] {
        SlurmArguments.help(optionTable) + ColumnFormat.help(columns(SlurmClock(now: 0) { _ in 0 }, cluster: ""))
    }

    /// The jobs to fetch from the cluster.
    package private(set) var selection: SlurmSelection
    private let arguments: SlurmArguments
    private let caller: SlurmCaller
    private let columns: [Column<SlurmJob>]
    private let format: ColumnFormat<SlurmJob>

    /// Reads the command line.
    package init(_ words: [String], caller: SlurmCaller) throws(SlurmError) {
        let arguments = try SlurmArguments(words, table: Self.optionTable)
        let showsSteps = arguments.has("steps")
        if let word = arguments.operands.first, !showsSteps { throw SlurmError("Unrecognized option: \(word)") }
        self.arguments = arguments
        self.caller = caller
        columns = (showsSteps ? Self.stepColumns : []) + Self.columns(caller.clock, cluster: caller.cluster)
        var defaultFormat = caller.environment("SQUEUE_FORMAT") ?? "%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R"
        if arguments.has("long") { defaultFormat = "%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R" }
        if arguments.has("start") { defaultFormat = "%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R" }
        if showsSteps { defaultFormat = "%.15i %.8j %.9P %.8u %.9M %N" }
        format = try ColumnFormat(
            short: arguments["format"] ?? defaultFormat,
            long: arguments["Format"],
            among: columns
        )
        let jobs = arguments.list("jobs") + arguments.list("steps") + arguments.operands
        selection = try SlurmSelection(arguments, jobs: jobs, caller: caller)
        let defaultStates = SlurmJob.State.allCases.filter { arguments.has("start") ? $0 == .pending : !$0.isFinal }
        let states = selection.states ?? Set(defaultStates)
        selection.states = states
        if states.contains(where: \.isFinal) { selection.endedSince = caller.clock.callTime - Self.minJobAgeSeconds }
        if !selection.specifiers.isEmpty { selection.endedSince = 0 }
    }

    /// Formats the jobs that the cluster returned.
    package func lines(_ found: [SlurmJob]) throws(SlurmError) -> [String] {
        if found.isEmpty, selection.specifiers.count == 1, selection.users.isEmpty, selection.names.isEmpty {
            throw .unknownJob
        }
        var jobs = selection.select(found)
        if arguments.has("steps") { jobs = jobs.filter(hasSelectedStep) }
        if arguments.has("array") { jobs = jobs.flatMap(\.expanded) }
        let order = arguments["sort"] ?? caller.environment("SQUEUE_SORT") ?? (arguments.has("start") ? "S" : "P,t,-p")
        jobs = try ColumnFormat.sorted(jobs, by: order, among: columns)
        let hasHeader = !arguments.has("noheader")
        return (hasHeader && arguments.has("long") ? [caller.clock.heading] : [])
            + format.lines(jobs, hasHeader: hasHeader)
    }

    private func hasSelectedStep(_ job: SlurmJob) -> Bool {
        let steps = selection.specifiers(of: job).map { $0.step ?? "batch" }
        return job.state != .pending && !job.state.isFinal && (steps.isEmpty || steps.contains("batch"))
    }

    /// The columns that differ for the step `batch`, which is the only one that the cluster knows.
    private static var stepColumns: [Column<SlurmJob>] {
        [
            Column("i", "stepid", "STEPID") { $0.displayID + ".batch" },
            Column("j", "stepname", "NAME") { _ in "batch" },
            Column("A", "numtasks", "TASKS") { _ in "1" },
            Column("N", "nodes", "NODELIST") { $0.nodes.first ?? "" },
        ]
    }

    private static func columns(_ clock: SlurmClock, cluster: String) -> [Column<SlurmJob>] {
        typealias Field = Column<SlurmJob>
        return [
            Field("a", "account", "ACCOUNT") { $0.account.or("(null)") },
            Field("A", "jobid", "JOBID", \.rawID),
            Field("b", "tres-per-node", "TRES_PER_NODE") { $0.gpus > 0 ? "gres:gpu:\($0.gpus)" : "N/A" },
            Field("B", "batchhost", "EXEC_HOST") { $0.nodes.first ?? "n/a" },
            Field("c", "mincpus", "MIN_CPUS") { "\($0.cpus)" },
            Field("C", "numcpus", "CPUS") { "\($0.totalCPUs)" },
            Field("D", "numnodes", "NODES") { "\($0.nodeCount)" },
            Field("e", "endtime", "END_TIME") { clock.text($0.expectedEnd, or: $0.start == nil ? "N/A" : "NONE") },
            Field("E", "dependency", "DEPENDENCY") { $0.dependencies.joined(separator: ",").or("(null)") },
            Field("F", "arrayjobid", "ARRAY_JOB_ID") { "\($0.sortOrder.0)" },
            Field("i", "jobarrayid", "JOBID", \.displayID),
            Field("j", "name", "NAME", \.name),
            Field("k", "comment", "COMMENT") { $0.comment.or("(null)") },
            Field("K", "arraytaskid", "ARRAY_TASK_ID") { $0.array?.text ?? "N/A" },
            Field("l", "timelimit", "TIME_LIMIT") { $0.timeLimit.map(shortDuration) ?? "UNLIMITED" },
            Field("L", "timeleft", "TIME_LEFT") { job in
                job.timeLimit.map { shortDuration(max(0, $0 - job.elapsed)) } ?? "UNLIMITED"
            },
            Field("m", "minmemory", "MIN_MEMORY", \.memoryText),
            Field("M", "timeused", "TIME") { shortDuration($0.elapsed) },
            Field("N", "nodelist", "NODELIST", \.nodeList),
            Field("o", "command", "COMMAND") { $0.command.or("(null)") },
            Field("p", "priority", "PRIORITY") { "0." + String(10_000 + $0.displayPriority).dropFirst() },
            Field("P", "partition", "PARTITION", \.partition),
            Field("q", "qos", "QOS") { _ in "normal" },
            Field("Q", "prioritylong", "PRIORITY") { "\($0.displayPriority)" },
            Field("r", "reason", "REASON", \.reason),
            Field("R", "reasonlist", "NODELIST(REASON)") { job in
                job.state == .pending || job.state.isFailure ? "(\(job.reason))" : job.nodeList
            },
            Field("S", "starttime", "START_TIME") { clock.text($0.start, or: "N/A") },
            Field("t", "statecompact", "ST", \.state.code),
            Field("T", "state", "STATE", \.state.rawValue),
            Field("u", "username", "USER", \.user),
            Field("v", "reservation", "RESERVATION") { $0.reservation.or("(null)") },
            Field("V", "submittime", "SUBMIT_TIME") { clock.text($0.submitTime) },
            Field("W", "licenses", "LICENSES") { $0.licences.or("(null)") },
            Field("y", "nice", "NICE") { "\(-$0.priority)" },
            Field("Y", "schednodes", "SCHEDNODES") { _ in "(null)" },
            Field("Z", "workdir", "WORK_DIR", \.workingDirectory),
            Field(nil, "cluster", "CLUSTER") { _ in cluster },
            Field(nil, "deadline", "DEADLINE") { clock.text($0.deadline, or: "N/A") },
            Field(nil, "exit_code", "EXIT_CODE") { "\($0.exitCode << 8 | $0.signal)" },
            Field(nil, "stderr", "STDERR") { $0.path($0.error) },
            Field(nil, "stdout", "STDOUT") { $0.path($0.output) },
            Field(nil, "tres-alloc", "TRES_ALLOC") { $0.resources.joined(separator: ",") },
        ]
    }
}
