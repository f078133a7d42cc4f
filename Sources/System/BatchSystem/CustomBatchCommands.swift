import ClusterModel

/// A batch system driven by user-supplied programs, with Slurm's command as the default for each.
package struct CustomBatchCommands: BatchCommands {
    /// The exit status that says "refused, nothing was done": EX_UNAVAILABLE of sysexits(3).
    private static let refusalStatus: Int32 = 69
    /// The exit status that says "nothing was done, try again": EX_TEMPFAIL.
    private static let retryStatus: Int32 = 75

    private let programs: (submit: String?, query: String?, cancel: String?)
    private let slurm = SlurmCommands()

    package init(submit: String?, query: String?, cancel: String?) { programs = (submit, query, cancel) }

    package func submit(_ request: BatchRequest) async throws(BatchError) -> String {
        guard let program = programs.submit else { return try await slurm.submit(request) }
        let variables = [
            "BATCH_TOKEN=\(request.token)", "BATCH_OUTPUT=\(request.output ?? "")",
            "BATCH_OPTIONS=\(request.options.joined(separator: "\n"))",
        ]
        let answer = try await BatchProgram.run(
            program,
            [request.script] + request.arguments,
            variables: request.environment + variables,
            folder: request.folder,
            kind: Self.kind
        )
        guard let id = answer.split(whereSeparator: \.isNewline).last, BatchProgram.isID(id) else {
            throw BatchError(.uncertain, "\(program) printed no job ID: \(BatchProgram.oneLine(answer))")
        }
        return String(id)
    }

    package func query() async throws(BatchError) -> [BatchJob] {
        guard let program = programs.query else { return try await slurm.query() }
        return try Self.jobs(in: await BatchProgram.run(program) { _, _ in .unavailable }, from: program)
    }

    package func cancel(_ id: String) async throws(BatchError) {
        guard let program = programs.cancel else { return try await slurm.cancel(id) }
        _ = try await BatchProgram.run(program, [id], kind: Self.kind)
    }

    private static func kind(_ status: Int32, _: String) -> BatchError.Kind {
        status == refusalStatus ? .refused : status == retryStatus ? .unavailable : .uncertain
    }

    /// Reads lines `ID|TOKEN|STATE|EXIT|START|END|CPUS|REASON`, of which the last five fields are optional.
    ///
    /// A malformed line fails the whole query, because a job that was skipped would be taken as gone.
    package static func jobs(in output: String, from program: String) throws(BatchError) -> [BatchJob] {
        try output.split(whereSeparator: \.isNewline).map { line throws(BatchError) in
            let fields =
                line.split(separator: "|", maxSplits: 7, omittingEmptySubsequences: false)
                + [Substring](repeating: "", count: 7)
            guard BatchProgram.isID(fields[0]), !fields[1].isEmpty,
                let state = BatchJob.State(rawValue: String(fields[2]))
            else {
                let states = BatchJob.State.allCases.map(\.rawValue).joined(separator: ", ")
                throw BatchError(
                    .unavailable,
                    "\(program) printed '\(BatchProgram.oneLine(line.prefix(100)))'; print ID|TOKEN|STATE, where the "
                        + "state is one of \(states)"
                )
            }
            var job = BatchJob(id: String(fields[0]), token: String(fields[1]), state: state)
            job.exitCode = Int(fields[3])
            job.cpus = Int(fields[6]) ?? 0
            job.reason = BatchProgram.oneLine(fields[7])
            job.start = BatchProgram.time(fields[4])
            job.end = BatchProgram.time(fields[5])
            return job
        }
    }
}
