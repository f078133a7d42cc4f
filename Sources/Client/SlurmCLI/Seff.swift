import JobModel

/// Parses the command line of `seff`, and reports how much of its CPUs and memory a job has used.
package struct Seff {
    /// The jobs to fetch from the cluster.
    package private(set) var selection: SlurmSelection
    private let cluster: String

    /// Parses the command line.
    package init(_ words: [String], caller: SlurmCaller) throws(SlurmError) {
        cluster = caller.cluster
        selection = try SlurmSelection(jobs: SlurmArguments(words, table: "").operands.joined(separator: ","))
        selection.endedSince = 0
        if selection.specifiers.isEmpty { throw SlurmError("name a job, as in: seff 123") }
    }

    /// One report for each job or task that the cluster returned.
    package func lines(_ found: [SlurmJob]) throws(SlurmError) -> [String] {
        let jobs = selection.select(found)
        if jobs.isEmpty { throw SlurmError("Job not found.", omitsPrefix: true) }
        return jobs.map { header(of: $0) + efficiency(of: $0) }.joined(separator: [""]).map { cell($0) }
    }

    private func header(of job: SlurmJob) -> [String] {
        var lines = ["Job ID: \(job.rawID)"]
        if job.array != nil { lines.append("Array Job ID: \(job.displayID)") }
        lines.append("Cluster: \(cluster)")
        lines.append("User/Group: \(job.user)/\(job.account.or(job.user))")
        lines.append("State: \(job.state.rawValue)" + (job.state.isFinal ? " (exit code \(job.exitCode))" : ""))
        return lines + (job.totalCPUs == 1 ? ["Cores: 1"] : ["Nodes: \(job.nodeCount)", "Cores per node: \(job.cpus)"])
    }

    private func efficiency(of job: SlurmJob) -> [String] {
        if job.state == .pending { return ["Efficiency not available for jobs in the PENDING state."] }
        let coreSeconds = job.elapsed * job.totalCPUs
        let cpuSeconds = job.cpuMilliseconds / 1000
        var lines = [
            "CPU Utilized: \(longDuration(cpuSeconds))",
            "CPU Efficiency: \(percent(Double(cpuSeconds), of: Double(coreSeconds))) of \(longDuration(coreSeconds)) core-walltime",
            "Job Wall-clock time: \(longDuration(job.elapsed))",
        ]
        if let peak = job.peakKibibytes {
            let used = Double(peak) / 1024 * Double(job.nodeCount)
            let limit = Double(job.mebibytes) * Double(job.nodeCount)
            lines.append("Memory Utilized: \(size(used))" + (job.nodeCount > 1 ? " (estimated maximum)" : ""))
            if limit > 0 { lines.append("Memory Efficiency: \(percent(used, of: limit)) of \(size(limit))") }
        }
        if let mebibytes = job.suggestedMebibytes { lines.append("Suggested memory: --mem=\(memoryText(mebibytes))") }
        if let cpus = job.suggestedCPUs { lines.append("Suggested cores per node: \(cpus)") }
        if !job.state.isFinal { lines.append("WARNING: Efficiency statistics may be misleading for RUNNING jobs.") }
        return lines
    }

    private func percent(_ part: Double, of whole: Double) -> String {
        (whole > 0 ? 100 * part / whole : 0).text(decimals: 2) + "%"
    }

    private func size(_ mebibytes: Double) -> String {
        mebibytes < 1024 ? "\(mebibytes.text(decimals: 2)) MB" : "\((mebibytes / 1024).text(decimals: 2)) GB"
    }
}
