import JobModel
import SlurmCLI

// The files of the standard streams.
extension SlurmScript {
    func readFiles(name: String) {
        let pattern = options["output"]?.value ?? (options["array"] == nil ? "slurm-%j.out" : "slurm-%A_%a.out")
        let output = file(pattern, name: name)
        let errors = options["error"].map { file($0.value, name: name) } ?? output
        setLabel(.output, output.displayPath)
        setLabel(.error, errors.displayPath)
        script.redirect(
            output: output,
            errors: errors,
            input: options["input"].map { file($0.value, name: name) },
            appends: options["open-mode"]?.value.lowercased().hasPrefix("a") == true
        )
    }

    /// The `logFile` placeholder for each of Slurm's job and task numbers.
    private static let placeholders = [
        "SLURM_JOB_ID": "$GODWIT_JOB_NUMBER", "SLURM_ARRAY_JOB_ID": "$GODWIT_ARRAY_NUMBER",
        "SLURM_ARRAY_TASK_ID": "$GODWIT_TASK_INDEX",
    ]

    /// Expands a Slurm file name pattern such as `slurm-%j.out`.
    private func file(_ pattern: String, name: String) -> BatchScript.StreamFile {
        let isArray = options["array"] != nil
        var known: [Character: String] = [
            "x": name, "u": draft.submitter.userName, "n": "0", "t": "0", "s": "batch", "%": "%",
        ]
        // Slurm prints its NO_VAL constant as the task index of a job that is not an array.
        if !isArray { known["a"] = "4294967294" }
        let launchTimePatterns: [Character: String] = [
            "j": "SLURM_JOB_ID", "J": "SLURM_JOB_ID", "a": "SLURM_ARRAY_TASK_ID", "N": "HOSTNAME",
            "A": isArray ? "SLURM_ARRAY_JOB_ID" : "SLURM_JOB_ID",
        ]
        // A backslash turns patterns off.
        var (text, rest) = pattern.contains("\\") ? (pattern.filter { $0 != "\\" }, "") : ("", pattern[...])
        var word = ""
        var displayPath = ""
        var isSharedByTasks = true
        while let character = rest.popFirst() {
            let digits = rest.prefix(while: \.isNumber)
            guard character == "%", let letter = rest.dropFirst(digits.count).first,
                known[letter] ?? launchTimePatterns[letter] != nil
            else {
                text.append(character)
                continue
            }
            rest = rest.dropFirst(digits.count + 1)
            let width = "AjJant".contains(letter) ? min(10, Int(digits) ?? 0) : 0
            if let value = known[letter] {
                text += String(repeating: "0", count: max(0, width - value.count)) + value
            } else if let variable = launchTimePatterns[letter] {
                if word.isEmpty { script.mountFolder(containing: text) }
                word +=
                    text.quotedForShell
                    + (width > 0 ? "\"$(printf %0\(width)d \"$\(variable)\")\"" : "\"$\(variable)\"")
                let placeholder = Self.placeholders[variable].map { (width > 0 ? "*" : "") + $0 } ?? "*"
                displayPath = displayPath + text + placeholder
                text = ""
                isSharedByTasks = isSharedByTasks && "AN".contains(letter)
            }
        }
        if word.isEmpty { script.mountFolder(containing: text) }
        return .init(
            shellWord: word + text.quotedForShell,
            displayPath: absolute(displayPath + text, from: script.folder),
            isSharedByTasks: isSharedByTasks
        )
    }
}
