import ClusterModel
import LinuxSystem

/// Runs a client program of a batch system.
enum BatchProgram {
    /// The timeout, which is longer than Slurm's own timeouts and retries so that users see Slurm's error.
    private static let timeout = Duration.seconds(110)
    private static let outputLimit = 16 << 20

    /// The prefixes of environment variables that are not passed on.
    ///
    /// These variables would change the behaviour or output of Slurm's commands, or would be inherited by batch jobs
    /// and reconfigure any Godwit agent in them.
    private static let excludedPrefixes = [
        "GODWIT_", "SQUEUE_", "SCANCEL_", "SBATCH_WAIT=", "SBATCH_ARRAY_INX=", "SLURM_TIME_FORMAT=",
    ]

    /// Runs a program and returns its standard output.
    ///
    /// `kind` classifies a failure by exit status and error text.
    static func run(
        _ program: String,
        _ arguments: [String] = [],
        variables: [String] = [],
        folder: String = "/",
        kind: (Int32, String) -> BatchError.Kind
    ) async throws(BatchError) -> String {
        let replaced = excludedPrefixes + variables.map { String($0.prefix { $0 != "=" }) + "=" }
        let environment = ProcessRunner.environment.filter { !replaced.contains(where: $0.hasPrefix) } + variables
        let command = ProgramCommand(program, arguments, environment: environment, workingDirectory: folder)
        let result: ProgramResult
        do {
            result = try await ProcessRunner.run(command.asInvokingUser, timeout: timeout, outputLimit: outputLimit)
        } catch let error as SystemError {
            // The program is known not to have run only if it could not be found or started.
            let hasNotRun = error.operation == "start" || error.operation == "find program"
            throw BatchError(hasNotRun ? .refused : .uncertain, error.description)
        } catch {
            throw BatchError(.uncertain, "\(program) was interrupted")
        }
        guard !result.hasTimedOut else { throw BatchError(.uncertain, "\(program) did not end within \(timeout.text)") }
        // Truncated output is an error, because jobs missing from a queue listing would be taken as gone.
        guard !result.isTruncated else { throw BatchError(.uncertain, "\(program) printed more than 16 MiB") }
        if result.isSuccess { return result.outputText }
        let errorLine = oneLine(result.errorMessage)
        guard case .exited(let code) = result.exit else {
            throw BatchError(.uncertain, "\(program) ended with \(result.exit)")
        }
        throw BatchError(
            kind(code, result.errorMessage),
            errorLine.isEmpty ? "\(program) ended with \(result.exit)" : errorLine
        )
    }

    /// Sanitises another program's output for logs, terminals and the replicated state.
    static func oneLine(_ text: some StringProtocol) -> String {
        escapingControls(String(String(text).split(whereSeparator: \.isNewline).joined(separator: "; ").prefix(300)))
    }

    /// Whether a text can be passed to a program as a job's ID.
    static func isID(_ text: some StringProtocol) -> Bool {
        (1...200).contains(text.utf8.count) && text.first != "-"
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-@[]".contains($0)) }
    }

    /// Reads seconds since 1970; nil for `N/A`, `Unknown` and the like.
    static func time(_ text: Substring) -> Timestamp? {
        Int(text).flatMap { (1..<9_000_000_000).contains($0) ? Timestamp(seconds: Double($0)) : nil }
    }
}
