package import SlurmCLI

/// A submission by Godwit's own `sbatch` or `srun`.
///
/// Unlike `godwit job submit`, these commands treat partitions, accounts and job numbers as references to this cluster,
/// and they refuse unsupported options.
package struct SbatchCall: Sendable {
    /// Where the script's standard streams go.
    package enum Streams: Sendable {
        case files
        /// The output goes to the job's log.
        case log
        /// All three streams are connected to an attached client.
        case attached
    }

    /// The Slurm commands for which `godwit slurm install` creates links to `godwit`.
    package static let commands = [
        "sbatch", "squeue", "sacct", "scancel", "sinfo", "srun", "scontrol", "sacctmgr", "seff", "salloc",
    ]

    /// The options that have an effect.
    package static var supportedOptions: [String] { (SlurmScript.supportedNames + SlurmScript.clusterOptions).sorted() }

    /// The words of the command line before the script.
    let options: [String]
    let clock: SlurmClock
    /// The name of a job that is submitted without `--job-name`.
    package var defaultName = "sbatch"
    /// The script's absolute path; empty when it has no file.
    package var path = ""
    /// A suffix that makes the job's Godwit name unique, since Slurm names may repeat.
    package var suffix = ""
    /// Where the standard streams go; `srun` does not use files.
    package var streams = Streams.files
    /// The user's live jobs of the same name, for `--dependency=singleton`.
    package var sameNameJobs: [String] = []
    /// Whether the job requests the implicit partition, which has no Godwit queue behind it.
    package var isImplicitPartition = false
    /// Whether the job is an allocation of `salloc`, which only waits for steps.
    package var isAllocation = false
    /// The node for each host name of the job from which this one is submitted.
    package var nodeAliases: [String: String] = [:]
    /// The PEM identity of the token with which commands inside the job authenticate.
    package var identity = ""
    /// The addresses of the agents that Slurm commands inside the job connect to.
    package var agents = ""
    /// The path of the `godwit` program, which implements the Slurm commands inside the job.
    package var program = ""

    package init(options: [String], clock: SlurmClock) {
        self.options = options
        self.clock = clock
    }

    /// The common prefix of the Godwit names of all jobs with this Slurm name.
    package static func namePrefix(of name: String) -> String { label(from: String(label(from: name).prefix(54))) }

    /// Splits a command line into its leading options, each with its words, and the remaining arguments.
    ///
    /// The name of an unknown option is nil. With `isStep` the options of `srun` are known too.
    package static func split(
        _ words: [String],
        isStep: Bool
    ) -> (options: [(name: String?, words: [String])], rest: [String]) {
        var options = [(name: String?, words: [String])]()
        var rest = words[...]
        while let word = rest.first, word.hasPrefix("-"), word != "-", word != "--" {
            if isStep, let (name, takesValue) = stepOption(word) {
                let count = takesValue && (word.hasPrefix("--") ? !word.contains("=") : word.count == 2) ? 2 : 1
                options.append((name, Array(rest.prefix(count))))
                rest = rest.dropFirst(count)
            } else if let option = SlurmScript.nextOption(in: &rest) {
                options.append((option.name, option.words))
            }
        }
        return (options, Array(rest.first == "--" ? rest.dropFirst() : rest))
    }

    /// The options that `srun` has and `sbatch` lacks; `=` marks those with a value.
    package static let stepOptions = """
        pty label unbuffered kill-on-bad-exit overlap exact mpi= cpu-bind= cpu_bind= wait= multi-prog jobid=
        """.fields

    /// The script that a job with this command and these arguments was converted from; nil for any other job.
    package static func script(command: [String], arguments: [String]) -> [UInt8]? {
        guard command.last == "godwit", let argument = arguments.first else { return nil }
        let text = argument.replacing(BatchScript.restorePathCommand, with: "", maxReplacements: 1)
        guard command.contains(where: { $0.contains("\nprintf %b ") }) else { return Array(text.utf8) }
        // Each backslash begins a byte in four octal digits.
        let parts = text.parts(between: "\\")
        return parts.dropFirst().reduce(into: Array(parts[0].utf8)) { bytes, part in
            bytes.append(UInt8(part.prefix(4), radix: 8) ?? 0)
            bytes += part.dropFirst(4).utf8
        }
    }

    private static func stepOption(_ word: String) -> (name: String, takesValue: Bool)? {
        if word.hasPrefix("-W") { return ("wait", true) }
        let long = ["-l": "--label", "-u": "--unbuffered", "-K": "--kill-on-bad-exit"][word] ?? word.cut(at: "=").head
        return stepOptions.map { $0.cut(at: "=") }.first { "--" + $0.head == long }.map { ($0.head, $0.tail != nil) }
    }

    /// The values of the options by their long names, from a script, the environment and the command line together.
    package func values(for script: [UInt8], environment: @escaping (String) -> String?) -> [String: String] {
        var submitter = Submitter()
        submitter.sbatch = self
        submitter.environment = environment
        let lines = (ForeignJob.text(ofScript: script, assumingScript: true) ?? "").parts(between: "\n")
        return SlurmScript(BatchScript(lines, draft: Draft(submitter))).options.mapValues(\.value)
    }
}
