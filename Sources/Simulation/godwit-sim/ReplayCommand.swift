import ArgumentParser
import JobModel
import ClusterSim
import FoundationEssentials

/// Replays job traces under autoscaling.
struct ReplayCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replay",
        abstract: "Replay jobs with autoscaling, and report waits, deadlines, node hours and cost.",
        subcommands: [ReplayTrace.self, ReplayPublished.self],
        defaultSubcommand: ReplayTrace.self
    )
}

extension ScalingPolicy: ExpressibleByArgument {}

private struct ReplayTrace: ParsableCommand {
    private static let columns = ClassTable.columns.map { name, meaning in
        "  \(name)\(String(repeating: " ", count: 16 - name.count))\(meaning)"
    }.joined(separator: "\n")

    static let configuration = CommandConfiguration(
        commandName: "trace",
        abstract: "Replay a trace of your own, and compare classes or policies.",
        discussion: """
              godwit-sim replay jobs.csv --classes classes.csv \\
                  --compare large.maximum=+2 --compare fixed
              godwit-sim replay --from-cluster --compare large.maximum=+2

            The trace is one of these; times are seconds, or have units:
              jobs    a table with submit_s and run_s, and any of job, class, cpus,
                      memory_mb, gpus, nodes (that share these three),
                      gpu_share_mb, account, limit_s (its time limit),
                      deadline_s (after its submission), scheduled (yes: known before)
              blocks  a table with block, jobs, run_s_min, run_s_max,
                      delay_after_block_s, first_job_on_a_node_extra_s; each block comes
                      when the one before is done, and each job takes a whole machine
              Slurm   what sacct -aXP prints with the --format
                      JobID,Submit,Elapsed,AllocCPUS,NNodes,ReqMem,Timelimit,Account
                      and Partition, if classes have the names of partitions
              SWF     the Standard Workload Format of the Parallel Workloads Archive

            The classes are a table with the first four of these columns at least:
            \(columns)

            Policies:
              godwit    starts a machine only if a job then starts earlier
              reactive  starts machines for the jobs that have waited 5 s; stops none
                        within 5 min of that, nor before it has been idle for its
                        class's time or 20 min; knows no spare machines and no budgets
              serial    the same, one machine at a time
              fixed     all machines are always on

            With godwit and fixed, jobs with deadlines are admitted, placed, resized and migrated as in a cluster. \
            With the other two they hold their vCPUs like any job.

            Exit status: 0; 1 when a file is wrong, the cluster cannot be asked or jobs never end; 64 for a usage \
            error.
            """
    )

    @Argument(help: "The trace, unless it is --from-cluster.", completion: .file())
    var file: String?
    @Option(help: ArgumentHelp("The table of classes.", valueName: "file"), completion: .file())
    var classes: String?
    @Option(
        help: ArgumentHelp(
            "Override a cell of that table, such as large.maximum=4 or '*.idle=5m'.",
            valueName: "change"
        )
    )
    var set: [String] = []
    @Option(help: "The autoscaling policy.")
    var policy = ScalingPolicy.godwit
    @Option(
        help: ArgumentHelp(
            "An additional run to compare: a policy, a table of classes or overrides, separated by commas.",
            valueName: "what"
        )
    )
    var compare: [String] = []
    @Flag(help: "Hide run times from the policy; otherwise it knows each job's limit, or else its true run time.")
    var unknownLengths = false
    @Flag(help: "Print every decision with its reason.")
    var explain = false
    @Option(help: ArgumentHelp("Draw jobs and machines over time into this file.", valueName: "file.svg"))
    var figure: String?
    @Option(help: "The seed for provider behaviour and the run times of blocks.")
    var seed: UInt64 = 1
    @Option(name: .shortAndLong, help: "table or json.")
    var output = OutputFormat.table
    @OptionGroup(title: "A real cluster")
    var cluster: LiveCluster

    func validate() throws {
        guard cluster.fromCluster == (file == nil) else {
            throw ValidationError("Give either a trace or --from-cluster.")
        }
        guard cluster.fromCluster || classes != nil else { throw ValidationError("A trace needs --classes; add it.") }
        guard !explain || output == .table else { throw ValidationError("--explain prints text; leave out -o json.") }
    }

    func run() throws {
        // Validate all input before the first run begins.
        let liveClasses = classes == nil ? try ClassTable.of(cluster) : nil
        let variants = try ([nil] + compare).map { try variant($0, of: liveClasses?.table) }
        var trace = try file.map { try readFile($0) { try JobTrace(text: $0, seed: seed) } } ?? cluster.trace()
        trace.notes += liveClasses?.notes ?? []
        let runs = try variants.map { name, classes, policy in
            let replay = try trace.replay(
                on: classes,
                policy: policy,
                knowsRunTimes: !unknownLengths,
                seed: seed
            )
            guard explain else { return NamedReport(name: name, report: try replay(nil)) }
            print("\(name):")
            defer { print() }
            return NamedReport(
                name: name,
                report: try replay { print("  \(formatClockTime($0))  \(escapingControls($1))") }
            )
        }
        if output == .json { try printJSON(runs) } else { printReports(runs) }
        if let figure { try writeFigure(of: runs, title: file ?? "The cluster's jobs", to: figure) }
        guard let stuck = runs.first(where: { $0.report.stuck > 0 }) else { return }
        throw InputError(
            description:
                "In '\(stuck.name)', \(stuck.report.stuck) jobs never end: no machine starts or stays up for them. "
                + "Raise quota, budget, boot_limit or lifetime; --explain tells which."
        )
    }

    /// The settings of one `--compare` run, or of the baseline if `text` is nil.
    private func variant(
        _ text: String?,
        of liveClasses: ClassTable?
    ) throws -> (name: String, classes: [SimulatedClass], policy: ScalingPolicy) {
        let parts = text?.split(separator: ",").map(String.init) ?? []
        let path = parts.last { !$0.contains("=") && ScalingPolicy(rawValue: $0) == nil }
        if let path, !FileManager.default.fileExists(atPath: path) {
            let policies = ScalingPolicy.allCases.map(\.rawValue).joined(separator: ", ")
            throw ValidationError(
                "--compare: '\(escapingControls(path))' is not a file, a policy (\(policies)) or an override like large.maximum=4."
            )
        }
        func changed(_ table: ClassTable) throws -> [SimulatedClass] {
            var table = table
            for change in (path == nil ? set : []) + parts.filter({ $0.contains("=") }) { try table.set(change) }
            return try table.classes()
        }
        let read = try (path ?? classes).map { try readFile($0) { try changed(ClassTable(text: $0)) } }
        let classes = try read ?? liveClasses.map(changed) ?? []
        let name = escapingControls(text ?? policy.rawValue)
        return (name, classes, parts.compactMap(ScalingPolicy.init(rawValue:)).last ?? policy)
    }

    private func formatClockTime(_ seconds: Double) -> String {
        let whole = Int(seconds)
        return "\(whole / 3600):"
            + [whole / 60 % 60, whole % 60].map { $0 < 10 ? "0\($0)" : "\($0)" }.joined(separator: ":")
    }
}

private struct ReplayPublished: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "published",
        abstract: "Replay four published runs, by their policy and by Godwit's.",
        discussion: """
            Each has a trace NAME.csv and a table NAME.classes.csv, whose comments say what was published and what is assumed. \
            Godwit chooses its idle times itself.
            """
    )

    @Option(help: "Where the traces and their classes are.", completion: .directory)
    var folder = "integration/fixtures/traces"
    @Option(help: ArgumentHelp("Draw each run into NAME.svg there.", valueName: "folder"), completion: .directory)
    var figures: String?

    func validate() throws {
        guard FileManager.default.fileExists(atPath: folder) else {
            throw ValidationError(
                "There is no \(escapingControls(folder)); run this in the project's folder, or give --folder."
            )
        }
    }

    func run() throws {
        for published in PublishedRun.all {
            let path = "\(folder)/\(published.name)"
            let trace = try readFile(path + ".csv") { try JobTrace(text: $0, seed: 1) }
            let table = try readFile(path + ".classes.csv") { try ClassTable(text: $0) }
            let runs = try published.replay(trace, table).map(NamedReport.init)
            print("\(published.name); published: \(published.result)\n")
            printReports(runs)
            if let bound = PublishedRun.earliestEnd(of: trace, on: try table.classes()) {
                print("No policy that starts with these machines is done before \(formatSeconds(bound)).")
            }
            print()
            if let figures { try writeFigure(of: runs, title: published.name, to: "\(figures)/\(published.name).svg") }
        }
    }
}
