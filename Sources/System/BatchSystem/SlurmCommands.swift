import ClusterModel

/// Runs Slurm's `sbatch`, `squeue` and `scancel` from `PATH`, storing each job's token in its Slurm comment.
package struct SlurmCommands: BatchCommands {
    private static let commentPrefix = "godwit:"
    /// The `squeue` columns, with the comment last because comments of the user's other jobs may contain `|`.
    private static let columns = [
        "ArrayJobID", "State", "exit_code", "StartTime", "EndTime", "PreemptTime", "NumCPUs", "RestartCnt", "Reason",
        "Comment",
    ]

    package init() {}

    package func submit(_ request: BatchRequest) async throws(BatchError) -> String {
        var words = request.options + ["--parsable", "--comment=\(Self.commentPrefix)\(request.token)"]
        words.append("--chdir=\(request.folder)")
        if let output = request.output {
            words += ["--output", "--error"].map { "\($0)=\(output.replacing("%", with: "%%"))" }
        }
        let stdout = try await BatchProgram.run(
            "sbatch",
            words + [request.script] + request.arguments,
            variables: request.environment,
            folder: request.folder
        ) { Self.kind(ofFailure: $1) }
        // A site's wrapper may print a banner first, and a federation appends `;CLUSTER`.
        let ids = stdout.split(whereSeparator: \.isNewline).compactMap { UInt32($0.prefix { $0 != ";" }) }
        guard let id = ids.last else {
            throw BatchError(.uncertain, "sbatch printed no job ID: \(BatchProgram.oneLine(stdout))")
        }
        return String(id)
    }

    package func query() async throws(BatchError) -> [BatchJob] {
        let format = Self.columns.map { "\($0):|" }.joined(separator: ",")
        let words = ["--me", "--all", "--noheader", "--states=all", "--Format=\(format)"]
        return Self.jobs(
            in: try await BatchProgram.run("squeue", words, variables: ["SLURM_TIME_FORMAT=%s"]) { _, _ in .unavailable
            }
        )
    }

    package func cancel(_ id: String) async throws(BatchError) {
        do {
            _ = try await BatchProgram.run("scancel", [id]) { _, _ in .uncertain }
        } catch {
            let hasEnded = ["Invalid job id", "already completing or completed"].contains {
                error.description.contains($0)
            }
            guard hasEnded else { throw error }
        }
    }

    /// Classifies a failed submission by its error text.
    ///
    /// The exit status does not help, because `sbatch` exits with 1 whether or not a job may have been created.
    package static func kind(ofFailure words: String) -> BatchError.Kind {
        if words.contains("connect failure") || words.contains("temporarily unable") { return .unavailable }
        let connectionErrors = [
            "timed out", "Unable to contact", "Zero Bytes", "Unexpected message", "Communication", "Connection reset",
            "Broken pipe", "receive failure", "Transport endpoint",
        ]
        return connectionErrors.contains { words.contains($0) } ? .uncertain : .refused
    }

    /// Reads the output of ``query()``, and skips the user's other jobs.
    package static func jobs(in output: String) -> [BatchJob] {
        output.split(whereSeparator: \.isNewline).compactMap { line in
            let fields = line.split(separator: "|", omittingEmptySubsequences: false)
            guard fields.count >= columns.count, UInt32(fields[0]) != nil,
                let comment = fields[(columns.count - 1)...].last(where: { $0.hasPrefix(commentPrefix) })
            else { return nil }
            let token = String(comment.dropFirst(commentPrefix.count))
            var job = BatchJob(id: String(fields[0]), token: token, state: state(fields[1]))
            if job.state.isFinal, let status = waitStatus(fields[2]) {
                if status & 0x7F == 0 { job.exitCode = status >> 8 & 0xFF } else { job.signal = status & 0x7F }
            }
            job.start = BatchProgram.time(fields[3])
            job.end = BatchProgram.time(fields[4])
            job.preemptedAt = BatchProgram.time(fields[5])
            job.cpus = Int(fields[6]) ?? 0
            job.restartCount = Int(fields[7]) ?? 0
            job.reason = fields[8] == "None" ? "" : BatchProgram.oneLine(fields[8])
            return job
        }
    }

    /// Reads the column `exit_code`, which is a wait(2) status in Slurm 22.05, and `CODE:SIGNAL` in 24.11.
    private static func waitStatus(_ text: Substring) -> Int? {
        let parts = text.split(separator: ":").compactMap { UInt8($0) }
        return parts.count == 2 ? Int(parts[0]) << 8 | Int(parts[1]) : Int(text)
    }

    private static func state(_ word: Substring) -> BatchJob.State {
        switch word {
        case "RUNNING", "SUSPENDED", "STOPPED", "SIGNALING", "RESIZING": .running
        case "COMPLETING", "STAGE_OUT": .ending
        case "COMPLETED": .completed
        case "FAILED", "BOOT_FAIL", "DEADLINE": .failed
        case "CANCELLED": .cancelled
        case "TIMEOUT": .timeout
        case "PREEMPTED": .preempted
        case "OUT_OF_MEMORY": .outOfMemory
        case "NODE_FAIL": .nodeFailure
        // An unknown state from a newer Slurm release must not count as finished.
        default: .pending
        }
    }
}
