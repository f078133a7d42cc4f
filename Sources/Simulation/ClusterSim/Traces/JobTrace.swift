import JobModel

/// A recorded workload, from a table of jobs or blocks, from `sacct`, or in the Standard Workload Format.
///
/// A block is a group of jobs that are submitted together once all earlier jobs have ended.
package struct JobTrace: Sendable {
    /// One job of the trace, with times in seconds.
    package struct Job: Sendable, Equatable {
        /// Unique in its trace.
        package var name: String
        /// The submission time from the start of the trace; nil for a job in a block.
        package var submitted: Double?
        /// For the first job of a block, the delay after all earlier jobs have ended.
        package var blockDelay: Double?
        /// The machine class that the job needs, or `any`.
        package var nodeClass = "any"
        /// The requested vCPUs, or nil for a whole node.
        package var cpus: Double?
        /// The number of nodes across which the job's vCPUs, memory and GPUs are divided.
        package var nodes = 1
        /// MiB of memory; 0 when the trace does not say.
        package var megabytes = 0.0
        /// The number of whole GPUs.
        package var gpus = 0
        /// The MiB of memory requested on a shared GPU instead of whole GPUs; 0 if the job shares no GPU.
        package var gpuMegabytes = 0.0
        /// How long it runs with all of its vCPUs.
        package var runSeconds: Double
        /// The declared run time, if the trace has one.
        package var declaredSeconds: Double?
        /// The deadline, relative to submission.
        package var deadline: Double?
        /// The fair-share account.
        package var account = ""
        /// Whether the job's arrival was known in advance, as for a scheduled run.
        package var isScheduled = false

        package init(name: String, submitted: Double? = nil, cpus: Double? = nil, runSeconds: Double) {
            self.name = name
            self.submitted = submitted
            self.cpus = cpus
            self.runSeconds = runSeconds
        }
    }

    /// The maximum number of jobs in a trace.
    package static let jobLimit = 5_000_000

    /// The jobs, in submission order.
    package var jobs: [Job]
    /// The extra seconds that the first job on each node needs.
    package var setupSeconds = 0.0
    /// Whether the trace is from another batch system, whose jobs may span nodes and whose partitions need not match
    /// classes.
    package var isFromBatchSystem = false
    /// Notes on omitted or changed input.
    package var notes: [String] = []

    package init(jobs: [Job]) { self.jobs = jobs }

    /// Parses a trace and detects its format.
    ///
    /// `seed` determines the random run times of jobs in blocks.
    package init(text: String, seed: UInt64) throws(TableProblem) {
        jobs = []
        if let table = TextTable(text, isHeader: { $0.contains("submit_s") }) {
            try readJobs(table)
        } else if let table = TextTable(text, isHeader: { $0.contains("block") && $0.contains("jobs") }) {
            try readBlocks(table, seed: seed)
        } else if let table = TextTable(text, isHeader: Self.isAccounting) {
            try readAccounting(table)
        } else if Self.isStandardWorkload(text) {
            try readStandardWorkload(text)
        } else {
            throw TableProblem(
                "no line names the columns of a trace, such as job,submit_s,cpus,run_s. "
                    + "`godwit-sim help replay trace` lists the formats; call sacct with --parsable2."
            )
        }
        guard !jobs.isEmpty else { throw TableProblem("there is no job that has run; add one below the header.") }
        normalize()
    }

    mutating func add(_ job: Job, at place: @autoclosure () -> String) throws(TableProblem) {
        guard jobs.count < Self.jobLimit else {
            throw TableProblem("\(place()): a trace has \(Self.jobLimit) jobs at most; split it.")
        }
        jobs.append(job)
    }

    /// Sorts the jobs, shifts their times to start near zero, and makes their names unique.
    mutating func normalize() {
        if zip(jobs, jobs.dropFirst()).contains(where: { $0.submitted ?? 0 > $1.submitted ?? 0 }) {
            jobs.sort { $0.submitted ?? 0 < $1.submitted ?? 0 }
        }
        let origin = jobs[0].submitted.flatMap { $0 > 86400 ? $0 : nil } ?? 0
        var names = Set<String>(minimumCapacity: jobs.count)
        for index in jobs.indices {
            jobs[index].submitted? -= origin
            while !names.insert(jobs[index].name).inserted { jobs[index].name += "#\(index + 1)" }
        }
    }

    // MARK: Tables

    private mutating func readJobs(_ table: TextTable) throws(TableProblem) {
        let length = table.columns.contains("run_s_at_full_cpus") ? "run_s_at_full_cpus" : "run_s"
        guard table.columns.contains(length) else { throw TableProblem("the column run_s is missing; add it.") }
        noteUnknownColumns(
            table,
            except: "job submit_s class nodes cpus memory_mb gpus gpu_share_mb limit_s deadline_s account scheduled "
                + length
        )
        try table.forEachRow { row throws(TableProblem) in
            let moment = row["submit_s"].flatMap { ParsedDateTime(text: $0) }.map {
                ($0.timestamp ?? $0.localTime).seconds
            }
            guard !["total", "sum"].contains(row["job"]?.lowercased()) else {
                throw row.problem("job", "this looks like a row of sums; remove it, or rename the job")
            }
            let submitted = moment == nil ? try row.seconds("submit_s", maximum: 1e10) : moment
            guard let submitted else { throw row.missing("submit_s") }
            guard let seconds = try row.seconds(length) else { throw row.missing(length) }
            var job = Job(name: row["job"] ?? "job-\(jobs.count + 1)", submitted: submitted, runSeconds: seconds)
            job.nodes = max(1, try row.count("nodes", limit: 1_000_000) ?? 1)
            job.cpus = try row.number("cpus", in: 0.001...1e6) ?? Double(job.nodes)
            job.megabytes = try row.number("memory_mb", in: 0...1e9) ?? 0
            job.gpus = try row.count("gpus", limit: 1024) ?? 0
            job.gpuMegabytes = try row.number("gpu_share_mb", in: 0...1e9) ?? 0
            guard job.gpuMegabytes == 0 || job.gpus <= 1 && job.nodes == 1 else {
                throw row.problem("gpu_share_mb", "a share is part of one GPU on one node; leave it empty")
            }
            job.declaredSeconds = try row.seconds("limit_s")
            job.deadline = try row.seconds("deadline_s")
            job.nodeClass = row["class"] ?? "any"
            job.account = row["account"] ?? ""
            switch row["scheduled"]?.lowercased() {
            case "yes", "true", "1": job.isScheduled = true
            case "no", "false", "0", nil: break
            case let other?: throw row.problem("scheduled", "it is '\(other)'; write yes or no")
            }
            try add(job, at: row.location)
        }
    }

    private mutating func readBlocks(_ table: TextTable, seed: UInt64) throws(TableProblem) {
        noteUnknownColumns(
            table,
            except: "block jobs delay_after_block_s run_s_min run_s_max first_job_on_a_node_extra_s"
        )
        var random = SeededGenerator(seed: seed)
        var pause = 0.0
        try table.forEachRow { row throws(TableProblem) in
            guard let count = try row.count("jobs", limit: Self.jobLimit) else { throw row.missing("jobs") }
            guard let minimum = try row.seconds("run_s_min") else { throw row.missing("run_s_min") }
            guard let maximum = try row.seconds("run_s_max", minimum: minimum) else { throw row.missing("run_s_max") }
            setupSeconds = max(setupSeconds, try row.seconds("first_job_on_a_node_extra_s") ?? 0)
            for index in 0..<count {
                let length = minimum + (maximum - minimum) * Double(random.next() % 1001) / 1000
                var job = Job(name: "block\(row["block"] ?? "")-\(index + 1)", runSeconds: length)
                job.declaredSeconds = maximum
                if index == 0 {
                    job.blockDelay = pause
                    pause = 0
                }
                try add(job, at: row.location)
            }
            pause += try row.seconds("delay_after_block_s") ?? 0
        }
    }

    /// Adds a note about unknown columns, which may be typos.
    private mutating func noteUnknownColumns(_ table: TextTable, except known: String) {
        let others = table.columns.filter { !$0.isEmpty && !known.split(separator: " ").contains($0[...]) }
        if !others.isEmpty { notes.append("These columns are not read: \(others.joined(separator: ", ")).") }
    }
}

extension JobTrace.Job {
    var gpuShare: ByteCount? { gpuMegabytes > 0 ? .mebibytes(Int64(gpuMegabytes.rounded(.up))) : nil }
}
