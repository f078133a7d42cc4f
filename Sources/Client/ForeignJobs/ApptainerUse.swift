import JobModel

/// Recognizes the commands of a batch script that start a container with Apptainer or Singularity.
enum ApptainerUse {
    static let programs = ["apptainer", "singularity"]
    private static let key = "nestedContainers"
    private static let subcommands = "exec run shell test build".fields
    private static let snakemakeFlags = ["--use-apptainer", "--use-singularity"]
    private static let snakemakeOptions = ["--sdm", "--deployment-method", "--software-deployment-method"]

    /// Whether the job runs as its owner's Unix user, which nested containers require.
    static func isPossible(in draft: Draft) -> Bool { draft.runsOnNodeFiles || draft.submitter.sbatch != nil }

    /// Asks for nested containers if the command needs them, unless a `#GODWIT` line decides that.
    static func requestNestingIfNeeded(_ command: [String], line: Int, in draft: Draft) {
        guard isPossible(in: draft), !draft.has(key), startsContainer(command), draft.scriptKeys?.sets(key) != true
        else { return }
        let place = SourcePosition(line: line, column: 1)
        draft.set(key, .unquoted("true", at: place), because: "the script runs Apptainer")
    }

    /// The program may be anywhere in the command, because Nextflow starts it through `env`.
    private static func startsContainer(_ command: [String]) -> Bool {
        guard let first = command.first, !["echo", "printf"].contains(first) else { return false }
        let words: [String] = command.map { word in word.filter { !"'\"".contains($0) } }
        if words.contains(where: snakemakeFlags.contains) { return true }
        if words.contains(where: snakemakeOptions.contains), words.contains(where: programs.contains) { return true }
        let operands = words.filter { !$0.hasPrefix("-") }
        return zip(operands, operands.dropFirst()).contains { program, next in
            subcommands.contains(next) && programs.contains { program == $0 || program.hasSuffix("/" + $0) }
        }
    }
}
