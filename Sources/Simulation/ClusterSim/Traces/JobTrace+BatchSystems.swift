import JobModel

// Imports the logs of other batch systems. Run times are limited to 3.2e8 s, about ten years.
extension JobTrace {
    // MARK: Slurm

    static func isAccounting(_ columns: [String]) -> Bool { columns.contains("jobid") || columns.contains("jobidraw") }

    /// Reads what `sacct --parsable2` prints; steps, and jobs that have not run, are left out.
    mutating func readAccounting(_ table: TextTable) throws(TableProblem) {
        for names in [["submit"], ["elapsed", "elapsedraw"], ["alloccpus", "ncpus", "reqcpus"]]
        where !names.contains(where: table.columns.contains) {
            throw TableProblem(
                "the column \(names[0]) is missing; call sacct with "
                    + "--parsable2 --format JobID,Submit,Elapsed,AllocCPUS,NNodes,ReqMem,Timelimit,Partition,Account."
            )
        }
        var neverRanCount = 0
        try table.forEachRow { row throws(TableProblem) in
            guard let name = row["jobid", "jobidraw"] else { throw row.missing("jobid") }
            if name.contains(".") { return }
            let length = try row.number("elapsed", "elapsedraw", in: 0...3.2e8, unit: Self.slurmSeconds) ?? 0
            let cpus = try row.number("alloccpus", "ncpus", "reqcpus", in: 0...1e7) ?? 0
            guard length > 0, cpus > 0 else { return neverRanCount += 1 }
            guard let moment = row["submit"].flatMap({ ParsedDateTime(text: $0)?.localTime.seconds ?? Double($0) }),
                (0...1e10).contains(moment)
            else { throw row.problem("submit", "write it like 2027-01-31T12:00:00; unset SLURM_TIME_FORMAT for sacct") }
            var job = Job(name: name, submitted: moment, cpus: cpus, runSeconds: length)
            // UNLIMITED and Partition_Limit give no duration.
            if row["timelimit"]?.first?.isNumber == true {
                job.declaredSeconds = try row.number("timelimit", in: 0...3.2e8, unit: Self.slurmSeconds)
            }
            let nodes = try row.number("nnodes", in: 0...1e7) ?? 1
            job.nodes = max(1, Int(nodes))
            job.megabytes =
                try row.number("reqmem", in: 0...1e12) { try Self.slurmMebibytes($0, cpus: cpus, nodes: nodes) } ?? 0
            job.nodeClass = row["partition"] ?? "any"
            job.account = row["account", "user"] ?? ""
            try add(job, at: row.location)
        }
        finishBatchSystem(leftOut: neverRanCount)
    }

    /// sacct(1): `[DD-[HH:]]MM:SS`.
    private static func slurmSeconds(_ text: String) throws -> Double {
        try Duration(text: text.count { $0 == ":" } == 1 && !text.contains("-") ? "0:" + text : text).inSeconds
    }

    /// Parses Slurm's ReqMem.
    ///
    /// `4G` is for the whole job. Before Slurm 21.08, `4Gc` was per CPU and `4Gn` per node.
    private static func slurmMebibytes(_ text: String, cpus: Double, nodes: Double) throws -> Double {
        var rest = text[...]
        let multiplier = rest.last == "c" ? cpus : rest.last == "n" ? nodes : 1
        if let last = rest.last, "cn?".contains(last) { rest.removeLast() }
        guard let bytes = binaryBytes(String(rest), unit: 0x1p20) else {
            throw QuantityTextError("'\(text)' is not a valid amount of memory; write it like 4G or 500Mc")
        }
        return bytes / 0x1p20 * multiplier
    }

    // MARK: The Parallel Workloads Archive

    /// Whether the first non-comment line consists of space-separated numbers.
    static func isStandardWorkload(_ text: String) -> Bool {
        var line = WorkloadLine(text)
        return line.advance() && line.fieldCount >= 12 && (1...5).allSatisfy { line.value($0) != nil }
    }

    /// Reads the Standard Workload Format: 18 numbers for each job, -1 for what is not known.
    ///
    /// The fields used are 1 job ID, 2 submit time, 4 run time, 5 allocated CPUs, 7 used memory, 8 requested CPUs,
    /// 9 time limit, 10 requested memory, 11 status and 12 user.
    mutating func readStandardWorkload(_ text: String) throws(TableProblem) {
        var line = WorkloadLine(text)
        var neverRanCount = 0
        func number(_ field: Int, limit: Double) throws(TableProblem) -> Double? {
            guard line.fieldCount >= 12, let value = line.value(field), value <= limit else {
                throw TableProblem(
                    "line \(line.number), field \(field): write 18 numbers between spaces, this one up to "
                        + "\(limit.documentText)."
                )
            }
            return value > 0 ? value : nil
        }
        // A line of 18 numbers has at least 36 bytes, and unused reserved memory costs nothing.
        jobs.reserveCapacity(min(Self.jobLimit, text.utf8.count / 36))
        while line.advance() {
            // Skip status 2 to 4, which marks a partial execution of a job that also has a summary line.
            if let state = try number(11, limit: 1e9), (2...4).contains(state) { continue }
            let allocatedCPUs = try number(5, limit: 1e7)
            let requestedCPUs = try number(8, limit: 1e7)
            guard let length = try number(4, limit: 3.2e8), let cpus = allocatedCPUs ?? requestedCPUs else {
                neverRanCount += 1
                continue
            }
            var job = Job(name: line.text(1), cpus: cpus, runSeconds: length)
            job.submitted = try number(2, limit: 1e10) ?? 0
            job.declaredSeconds = try number(9, limit: 1e10)
            // The memory fields are in KiB per processor.
            let requestedMemory = try number(10, limit: 1e12)
            let usedMemory = try number(7, limit: 1e12)
            job.megabytes = (requestedMemory ?? usedMemory ?? 0) * cpus / 1024
            job.account = line.text(12)
            try add(job, at: "line \(line.number)")
        }
        finishBatchSystem(leftOut: neverRanCount)
    }

    private mutating func finishBatchSystem(leftOut count: Int) {
        isFromBatchSystem = true
        if count > 0 { notes.append("Jobs that never ran are left out: \(count).") }
    }
}
