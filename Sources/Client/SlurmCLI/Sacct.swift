/// Parses the command line of `sacct` and formats its output.
package struct Sacct {
    /// A job or its `batch` step.
    private typealias Row = (job: SlurmJob, isStep: Bool)

    private struct Field {
        let name: String
        /// The column width; a negative width aligns the field to the left.
        var width: Int
        let value: (Row) -> String

        init(_ name: String, _ width: Int, row value: @escaping (Row) -> String) {
            self.name = name
            self.width = width
            self.value = value
        }

        static func jobAndStepField(_ name: String, _ width: Int, _ value: @escaping (SlurmJob) -> String) -> Field {
            Field(name, width) { value($0.job) }
        }

        /// A field that is empty for a job step.
        static func jobOnlyField(_ name: String, _ width: Int, _ value: @escaping (SlurmJob) -> String) -> Field {
            Field(name, width) { $0.isStep ? "" : value($0.job) }
        }
    }

    private static let optionTable = """
        account|accounts|A= allclusters|L allocations|X allusers|a array brief|b clusters|cluster|M= delimiter= \
        duplicates|D endtime|E= format|fields|o= helpformat|e jobs|job|j= local name= noconvert nodelist|N= noheader|n \
        long|l parsable|p parsable2|P partition|r= starttime|S= state|s= units= user|uid|u=
        """
    /// The fields of `--long`.
    private static let longFormat = """
        JobID JobIDRaw JobName Partition MaxVMSize MaxVMSizeNode MaxVMSizeTask AveVMSize MaxRSS MaxRSSNode \
        MaxRSSTask AveRSS MaxPages MaxPagesNode MaxPagesTask AvePages MinCPU MinCPUNode MinCPUTask AveCPU NTasks \
        AllocCPUS Elapsed State ExitCode AveCPUFreq ReqCPUFreqMin ReqCPUFreqMax ReqCPUFreqGov ReqMem ConsumedEnergy \
        MaxDiskRead MaxDiskReadNode MaxDiskReadTask AveDiskRead MaxDiskWrite MaxDiskWriteNode MaxDiskWriteTask \
        AveDiskWrite ReqTRES AllocTRES TRESUsageInAve TRESUsageInMax TRESUsageInMaxNode TRESUsageInMaxTask \
        TRESUsageInMin TRESUsageInMinNode TRESUsageInMinTask TRESUsageInTot TRESUsageOutMax TRESUsageOutMaxNode \
        TRESUsageOutMaxTask TRESUsageOutAve TRESUsageOutTot
        """
    /// The fields that are always empty, as in a Slurm cluster that does not gather them, with their widths.
    private static let emptyFields = """
        AdminComment%15 AssocID%7 AveCPU%10 AveCPUFreq%10 AveDiskRead%14 AveDiskWrite%14 AvePages%10 AveRSS%10 \
        AveVMSize%10 BlockID%16 Constraints%19 ConsumedEnergy%14 ConsumedEnergyRaw%17 Container%19 DBIndex%-10 \
        DerivedExitCode%15 Flags%19 GID%6 Group%9 Layout%9 MaxDiskRead%12 MaxDiskReadNode%15 MaxDiskReadTask%15 \
        MaxDiskWrite%12 MaxDiskWriteNode%16 MaxDiskWriteTask%16 MaxPages%8 MaxPagesNode%12 MaxPagesTask%14 \
        MaxRSSNode%10 MaxRSSTask%10 MaxVMSize%10 MaxVMSizeNode%14 MaxVMSizeTask%14 McsLabel%12 MinCPU%10 \
        MinCPUNode%10 MinCPUTask%10 QOSRAW%6 ReqCPUFreq%10 ReqCPUFreqGov%13 ReqCPUFreqMax%13 ReqCPUFreqMin%13 \
        ReservationId%8 Reserved%10 ResvCPU%10 ResvCPURAW%10 SubmitLine%20 Suspended%10 SystemCPU%10 \
        TRESUsageInAve%14 TRESUsageInMax%14 TRESUsageInMaxNode%18 TRESUsageInMaxTask%18 TRESUsageInMin%14 \
        TRESUsageInMinNode%18 TRESUsageInMinTask%18 TRESUsageInTot%14 TRESUsageOutAve%15 TRESUsageOutMax%15 \
        TRESUsageOutMaxNode%19 TRESUsageOutMaxTask%19 TRESUsageOutMin%15 TRESUsageOutMinNode%19 \
        TRESUsageOutMinTask%19 TRESUsageOutTot%15 UID%6 UserCPU%10 WCKey%10 WCKeyID%10
        """

    /// The help text that lists the options.
    package static var help: [String] { SlurmArguments.help(optionTable) }

    /// The jobs to fetch from the cluster.
    package private(set) var selection: SlurmSelection
    private let arguments: SlurmArguments
    private let availableFields: [Field]
    private let endTime: Int?
    private var fields: [Field] = []

    /// Parses the command line.
    ///
    /// As in Slurm, positional arguments are ignored.
    package init(_ words: [String], caller: SlurmCaller) throws(SlurmError) {
        let arguments = try SlurmArguments(words, table: Self.optionTable)
        func moment(_ text: String) throws(SlurmError) -> Int {
            if let moment = caller.clock.parseTime(text, isPast: true) { return moment }
            throw SlurmError("Invalid time specification: \(text); write one such as 2027-01-31T09:00 or now-2days")
        }
        self.arguments = arguments
        endTime = try arguments["endtime"].map(moment)
        availableFields = Self.fields(caller, memory: try Self.memoryFormat(arguments))
        selection = try SlurmSelection(arguments, jobs: arguments.list("jobs"), caller: caller)
        let hasJobIDs = !selection.specifiers.isEmpty
        let start = arguments["starttime"] ?? (hasJobIDs ? nil : arguments.has("state") ? "now" : "today")
        selection.endedSince = try start.map(moment) ?? 0
        if selection.users.isEmpty, !hasJobIDs, !arguments.has("allusers") { selection.users = [caller.user] }
        var names = (arguments.has("brief") ? ["JobID", "State", "ExitCode"] : []) + arguments.list("format")
        if arguments.has("long") { names = Self.longFormat.split(separator: " ").map(String.init) + names }
        if names.isEmpty {
            names =
                (caller.environment("SACCT_FORMAT") ?? "JobID,JobName,Partition,Account,AllocCPUS,State,ExitCode")
                .commaSeparated
        }
        for word in names {
            let (name, width) = word.filter { $0 != " " }.lowercased().splitOnce(at: "%")
            let first = availableFields.filter { $0.name.lowercased().hasPrefix(name) }.prefix(1)
            let matches = name == "all" ? availableFields : Array(first)
            guard !matches.isEmpty else {
                throw SlurmError("Invalid field requested: \"\(word)\"; --helpformat lists the fields")
            }
            for var field in matches {
                if let width = width.flatMap({ Int($0) }), width != 0 {
                    field.width = max(-widthLimit, min(widthLimit, width))
                }
                fields.append(field)
            }
        }
    }

    /// The formats of requested memory, which takes MiB, and of measured memory, which takes KiB.
    private typealias MemoryFormat = (requested: (Int) -> String, measured: (Int) -> String)

    private static func memoryFormat(_ arguments: SlurmArguments) throws(SlurmError) -> MemoryFormat {
        guard let unit = arguments["units"]?.uppercased() else {
            if arguments.has("noconvert") { return ({ "\($0)M" }, { "\(UInt64($0) << 10)" }) }
            return ({ memoryText($0) }, { "\($0)K" })
        }
        guard let power = ["K", "M", "G", "T", "P"].firstIndex(of: unit) else {
            throw SlurmError("--units takes K, M, G, T or P")
        }
        func text(mebibytes: Double) -> String {
            // 102,400 converts MiB to hundredths of a KiB.
            let hundredths = Int((mebibytes * 102_400 / Double(1 << (10 * power))).rounded())
            let fraction = hundredths % 100 == 0 ? "" : "." + String(100 + hundredths % 100).dropFirst()
            return "\(hundredths / 100)\(fraction)\(unit)"
        }
        return ({ text(mebibytes: Double($0)) }, { text(mebibytes: Double($0) / 1024) })
    }

    /// Formats the jobs that the cluster returned.
    package func lines(_ found: [SlurmJob]) -> [String] {
        if arguments.has("helpformat") { return availableFields.map(\.name) }
        var jobs = found.filter { $0.submitTime <= endTime ?? .max }
        // Slurm's accounting database records a COMPLETING job as RUNNING.
        for index in jobs.indices where jobs[index].state == .completing { jobs[index].state = .running }
        jobs = selection.select(jobs)
        if arguments.has("array") { jobs = jobs.flatMap(\.expanded) }
        let cells = jobs.flatMap(rows).map { row in fields.map { $0.value(row) } }
        let header = arguments.has("noheader") ? [] : [fields.map(\.name)]
        if arguments.has("parsable") || arguments.has("parsable2") {
            let delimiter = arguments["delimiter"] ?? "|"
            let end = arguments.has("parsable2") ? "" : delimiter
            return (header + cells).map { line in line.map { cell($0) }.joined(separator: delimiter) + end }
        }
        let rule = header.map { _ in fields.map { String(repeating: "-", count: abs($0.width)) } }
        let truncatedCells = cells.map { line in
            zip(line, fields.map { abs($0.width) }).map { $0.count > $1 ? String($0.prefix($1 - 1)) + "+" : $0 }
        }
        return (header + rule + truncatedCells).map { line in
            zip(line, fields).map { cell($0, width: abs($1.width), isRightAligned: $1.width > 0) + " " }.joined()
        }
    }

    private func rows(of job: SlurmJob) -> [Row] {
        let steps = selection.specifiers(of: job).map(\.step)
        let includesAllocation = steps.isEmpty || steps.contains(nil)
        var allocation = job
        var step = job
        // The signal with which the scheduler ended a job shows only in the step.
        if [.cancelled, .timeout].contains(job.state) {
            allocation.exitCode = 0
            allocation.signal = 0
        }
        if job.state == .pending { allocation.start = nil }
        if job.state == .timeout || job.state == .failed && job.signal > 0 { step.state = .cancelled }
        step.name = "batch"
        step.nodeCount = 1
        step.nodes = Array(job.nodes.prefix(1))
        let hasStep =
            !job.nodes.isEmpty && !arguments.has("allocations") && (includesAllocation || steps.contains("batch"))
        return (includesAllocation ? [(allocation, false)] : []) + (hasStep ? [(step, true)] : [])
    }

    /// The fields in alphabetical order.
    ///
    /// The order matters, because an abbreviation selects the first match.
    private static func fields(_ caller: SlurmCaller, memory: MemoryFormat) -> [Field] {
        let clock = caller.clock
        let supportedFields: [Field] = [
            .jobAndStepField("Account", 10, \.account),
            .jobAndStepField("AllocCPUS", 10) { "\($0.totalCPUs)" },
            .jobAndStepField("AllocNodes", 10) { "\($0.nodes.isEmpty ? 0 : $0.nodeCount)" },
            .jobAndStepField("AllocTRES", 10) { $0.nodes.isEmpty ? "" : $0.resources.sorted().joined(separator: ",") },
            .jobAndStepField("Cluster", 10) { _ in caller.cluster },
            .jobOnlyField("Comment", 14, \.comment),
            .jobAndStepField("CPUTime", 10) { longDuration($0.elapsed * $0.totalCPUs) },
            .jobAndStepField("CPUTimeRAW", 10) { "\($0.elapsed * $0.totalCPUs)" },
            .jobAndStepField("Elapsed", 10) { longDuration($0.elapsed) },
            .jobAndStepField("ElapsedRaw", 10) { "\($0.elapsed)" },
            .jobAndStepField("Eligible", 19) { clock.text($0.notBefore ?? $0.submitTime) },
            .jobAndStepField("End", 19) { clock.text($0.end, or: "Unknown") },
            .jobAndStepField("ExitCode", 8, \.exitText),
            Field("JobID", -12) { $0.job.displayID + ($0.isStep ? ".batch" : "") },
            Field("JobIDRaw", -12) { $0.job.rawID + ($0.isStep ? ".batch" : "") },
            .jobAndStepField("JobName", 10, \.name),
            Field("MaxRSS", 10) { $0.isStep ? $0.job.peakKibibytes.map(memory.measured) ?? "" : "" },
            .jobAndStepField("NCPUS", 10) { "\($0.totalCPUs)" },
            .jobAndStepField("NNodes", 8) { "\($0.nodeCount)" },
            .jobAndStepField("NodeList", 15) { $0.nodeList.or("None assigned") },
            Field("NTasks", 8) { $0.isStep ? "1" : "" },
            .jobOnlyField("Partition", 10, \.partition),
            .jobOnlyField("Priority", 10) { "\($0.displayPriority)" },
            .jobOnlyField("QOS", 10) { _ in "normal" },
            .jobOnlyField("Reason", 22) { $0.state == .pending ? $0.reason : "None" },
            .jobAndStepField("ReqCPUS", 8) { "\($0.totalCPUs)" },
            .jobOnlyField("ReqMem", 10) { memory.requested($0.mebibytes * $0.nodeCount) },
            .jobAndStepField("ReqNodes", 8) { "\($0.nodeCount)" },
            .jobOnlyField("ReqTRES", 10) { $0.resources.sorted().joined(separator: ",") },
            .jobOnlyField("Reservation", 20, \.reservation),
            .jobAndStepField("Start", 19) { clock.text($0.start, or: $0.state.isFinal ? "None" : "Unknown") },
            .jobAndStepField("State", 10, \.state.rawValue),
            .jobAndStepField("Submit", 19) { clock.text($0.submitTime) },
            .jobOnlyField("SystemComment", 15, \.systemComment),
            .jobOnlyField("Timelimit", 10) { $0.timeLimit.map(longDuration) ?? "UNLIMITED" },
            .jobOnlyField("TimelimitRaw", 10) { job in job.timeLimit.map { "\(($0 + 59) / 60)" } ?? "UNLIMITED" },
            .jobAndStepField("TotalCPU", 10) { cpuTime($0.cpuMilliseconds) },
            .jobOnlyField("User", 9, \.user),
            .jobOnlyField("WorkDir", 20, \.workingDirectory),
        ]
        let empty = emptyFields.split(separator: " ").map { String($0).splitOnce(at: "%") }.map { name, width in
            Field(name, Int(width ?? "") ?? 0) { _ in "" }
        }
        return (supportedFields + empty).sorted {
            $0.name.lowercased() < $1.name.lowercased()
        }
    }

    private static func cpuTime(_ milliseconds: Int) -> String {
        let text = longDuration(milliseconds / 1000)
        guard (1..<3_600_000).contains(milliseconds) else { return text }
        return "\(text.suffix(5)).\(String(1000 + milliseconds % 1000).dropFirst())"
    }
}
