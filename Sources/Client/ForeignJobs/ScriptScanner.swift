import JobModel

/// Scans a batch script for dependencies on its original cluster: folders, variables, modules and commands.
///
/// The scan is purely textual, so it misses the dependencies of programs that the script calls.
struct ScriptScanner {
    let script: BatchScript

    private static let schedulerCommands = """
        sbatch salloc scancel scontrol squeue sacct sstat sinfo sbcast seff qsub qstat qdel qalter pbsdsh pbsnodes \
        aprun ibrun
        """.fields
    private static let containerCommands = "singularity apptainer shifter enroot docker podman".fields
    /// Shell keywords and wrappers that are followed by a command.
    private static let commandPrefixes = "if then else elif do while until time exec eval nohup srun ! {".fields

    private static let needsBash =
        "this line needs bash, but sh is another shell in most images; write #!/bin/bash"

    private var draft: Draft { script.draft }

    /// The script's lines with comments removed.
    private var codeLines: [(line: Int, text: String)] {
        zip(1..., script.lines).filter { $1.fields.first?.hasPrefix("#") == false }
            .map { ($0, String($1.split(separator: " #", maxSplits: 1).first ?? "")) }
    }

    /// Every word of the script and its arguments, resolved to an absolute path in case it names a file.
    var namedPaths: [(line: Int, path: String)] {
        var seen: Set<String> = []
        return (codeLines + draft.submitter.arguments.map { (line: 0, text: $0) }).flatMap { line, text in
            pathWords(in: text).compactMap { expanded($0, assigned: []) }.filter { seen.insert($0).inserted }
                .map { (line, absolute($0, from: script.folder)) }
        }
    }

    func addRemarks() {
        let code = codeLines
        var reported: Set<String> = []
        func remarkOnce(_ line: Int, _ subject: String, _ difference: Difference?, _ reason: String) {
            if reported.insert(subject).inserted { draft.remark(line, subject, difference, reason) }
        }
        let assigned = Set(code.flatMap { assignedNames(in: $0.text) })
        let argumentLines = draft.submitter.arguments.map { (line: 0, text: $0) }
        // srun passes its command as arguments.
        ApptainerUse.requestNestingIfNeeded(draft.submitter.arguments, line: 0, in: draft)
        for (line, text) in code {
            for name in variableNames(in: text)
            where draft.variable(name) == nil && !script.launchVariables.contains(name) {
                let isSchedulerVariable = name.hasPrefix("SLURM") || name.hasPrefix("PBS_")
                if isSchedulerVariable, !assigned.contains(name),
                    !(SlurmScript.optionDependentVariables + JobSteps.variables).contains(name)
                {
                    remarkOnce(line, "$" + name, .variables, "this variable is not set here")
                } else if name.contains("SCRATCH") || ["WORK", "PROJECT"].contains(name), !assigned.contains(name) {
                    remarkOnce(line, "$" + name, .paths, "this folder of the other cluster is not set here")
                }
            }
            if script.shell == "sh", text.fields.contains(where: { $0.hasPrefix("((") || $0 == "&>" }) {
                remarkOnce(line, "#!/bin/sh", .shell, Self.needsBash)
            }
            for words in commands(in: text) {
                ApptainerUse.requestNestingIfNeeded(words, line: line, in: draft)
                if ApptainerUse.programs.contains(words[0]), ApptainerUse.isPossible(in: draft) { continue }
                if ["conda", "mamba", "source"].contains(words[0]), words.dropFirst().first == "activate" {
                    remarkOnce(
                        line,
                        words.joined(separator: " "),
                        nil,
                        "\(draft.softwareDescription) must have this environment"
                    )
                } else if ["source", "[[", "declare", "function"].contains(words[0]), script.shell == "sh" {
                    remarkOnce(line, "#!/bin/sh", .shell, Self.needsBash)
                } else if draft.submitter.sbatch != nil, SbatchCall.commands.contains(words[0]), words[0] != "salloc" {
                    continue
                } else if Self.schedulerCommands.contains(words[0]), !JobSteps.showsHostnames(words) {
                    remarkOnce(line, words[0], .scheduler, "this command of the other system does not exist here")
                } else if Self.containerCommands.contains(words[0]) {
                    remarkOnce(
                        line,
                        words[0],
                        .containers,
                        "a container cannot start another; give its image with --image"
                    )
                }
            }
        }
        for (line, text) in code + argumentLines {
            for path in paths(in: text, assigned: assigned) where !draft.isMounted(path.resolved) {
                remarkOnce(line, path.written, .paths, RemarkText.pathNotMounted)
            }
        }
        remarkOnTunnel()
        draft.remark(0, "", nil, "the script sees \(draft.visibleFilesDescription)")
    }

    /// Explains the usual Jupyter recipe, which prints an SSH tunnel to the script's host name.
    private func remarkOnTunnel() {
        let tunnel = codeLines.first {
            $0.text.contains("ssh ") && ($0.text.contains(" -L") || $0.text.contains(" -NL"))
        }
        guard let tunnel, !draft.has("hostNetwork") else { return }
        let remedy = "reach its server with 'godwit forward PORT JOB:PORT', or submit with --network=host"
        let difference: Difference? = draft.submitter.sbatch == nil ? nil : .network
        draft.remark(tunnel.line, "ssh -L", difference, "the job's host name is not its node's; \(remedy)")
    }

    /// Splits a line into commands.
    ///
    /// A wrapped command such as `time make` is listed both with and without its wrapper.
    func commands(in text: String) -> [[String]] {
        text.split { ";|&()`".contains($0) }.flatMap { part -> [[String]] in
            var words = String(part).fields.drop { isVariableName($0.cut(at: "=").head) && $0.contains("=") }
            var found: [[String]] = []
            while let first = words.first, found.count < 8 {
                found.append(Array(words))
                guard Self.commandPrefixes.contains(first) else { break }
                words = words.dropFirst().drop { $0.hasPrefix("-") }
            }
            return found
        }
    }

    /// Each use of a command, with its line.
    func uses(of command: String) -> [(line: Int, words: [String])] {
        codeLines.flatMap { line, text in commands(in: text).filter { $0[0] == command }.map { (line, $0) } }
    }

    private func assignedNames(in text: String) -> [String] {
        text.fields.filter { $0.contains("=") }.map { $0.cut(at: "=").head }
    }

    /// Expands a leading `~` or variable in a word; returns nil if the variable's value is not an absolute path.
    private func expanded(_ word: String, assigned: Set<String>) -> String? {
        if word == "~" || word.hasPrefix("~/") { return (draft.variable("HOME") ?? "/home") + word.dropFirst() }
        guard word.hasPrefix("$"), let name = variableNames(in: word).first, !assigned.contains(name) else {
            return word
        }
        guard let value = draft.variable(name), value.hasPrefix("/") else { return nil }
        return value + word.dropFirst().trimmingPrefix("{").dropFirst(name.count).trimmingPrefix("}")
    }

    /// Finds words that look like node paths: those that start with `..`, and absolute paths that the container lacks.
    private func paths(in text: String, assigned: Set<String>) -> [(written: String, resolved: String)] {
        pathWords(in: text).compactMap { word in
            guard let path = expanded(word, assigned: assigned) else { return nil }
            if path == ".." || path.hasPrefix("../") { return (word, absolute(path, from: script.folder)) }
            guard path.hasPrefix("/"), path.dropFirst().first?.isLetter == true else { return nil }
            let resolved = absolute(path, from: "/")
            return draft.containerHas(resolved) ? nil : (word, resolved)
        }
    }
}
