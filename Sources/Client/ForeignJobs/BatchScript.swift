import JobModel

/// The parts of conversion that Slurm and PBS scripts share: reading directives and launching the script.
///
/// The script is passed as an argument of the job. A launcher shell writes it to a file, redirects the output as the
/// other system would, and execs the script, so that signals and the exit code are the script's own.
final class BatchScript {
    /// The words of one line of directives.
    typealias Directive = (line: Int, words: [String])

    /// The name of a file for a standard stream.
    struct StreamFile {
        /// The name, quoted for the shell.
        var shellWord: String
        /// The absolute path shown to users, with `$GODWIT_TASK_INDEX` for the index and `*` for other run-time values.
        var displayPath: String
        /// Whether all tasks of an array use the same file.
        var isSharedByTasks: Bool
    }

    /// Linux takes no argument longer than 128 KiB.
    private static let byteLimit = 120 << 10
    /// What a login shell runs after its profile.
    static let restorePathCommand = "PATH=${0%/*}:$PATH; "

    let draft: Draft
    let lines: [String]
    /// The script's working directory.
    var folder: String
    /// Shell commands that the launcher runs before the script.
    var setupCommands: [String] = []
    /// Helper programs, such as `srun`, that are added to the script's `PATH`.
    var helperPrograms: [(name: String, text: String)] = []
    /// Lines of shell that point the standard streams to their files.
    private var redirections: [String] = []
    /// The absolute paths of those files, as far as they are known before the start.
    private var streamPaths: [String] = []
    /// The environment variables that the launcher sets when the job starts.
    var launchVariables: Set<String> = []
    /// The interpreter for a script without a `#!` line.
    var interpreter = "/bin/bash"
    /// Whether the launcher must be bash, because dash drops exported functions from the environment.
    var needsBash = false

    init(_ lines: [String], draft: Draft) {
        self.lines = lines
        self.draft = draft
        folder = draft.submitter.folder
        mountFolder(folder)
    }

    /// The name of the interpreter in the script's `#!` line, such as `bash`.
    var shell: String { lines[0].fields.last { !$0.hasPrefix("-") }?.parts(between: "/").last ?? "" }

    /// Parses the lines that begin with `marker`, such as `#SBATCH`, up to the script's first command.
    func directives(marked marker: String) -> [Directive] {
        var found: [Directive] = []
        var isAfterFirstCommand = false
        for (number, line) in zip(1..., lines) {
            let first = line.fields.first ?? "#"
            isAfterFirstCommand = isAfterFirstCommand || !first.hasPrefix("#")
            guard ["#SBATCH", "#PBS", "#BSUB"].contains(where: { first.hasPrefix($0) }) else { continue }
            if isAfterFirstCommand || !line.hasPrefix("#") {
                draft.remark(
                    number,
                    first,
                    nil,
                    "after the first command or a space it is a comment, as in the original system"
                )
            } else if first != marker, draft.submitter.sbatch != nil {
                draft.refuse(
                    SourcePosition(line: number, column: 1),
                    first,
                    "write it as a line that begins with \(marker) and a space"
                )
            } else if first != marker {
                draft.remark(number, line, .unknown, "only lines that begin with \(marker) and a space are read")
            } else if let words = splitWords(String(line.dropFirst(marker.count)), isDirective: true) {
                if words.contains(where: { $0.unicodeScalars.contains("\u{FFFD}") }) {
                    let place = SourcePosition(line: number, column: 1)
                    draft.refuse(place, marker, "an option is not UTF-8; save this line as UTF-8")
                }
                found.append((number, words))
            } else {
                draft.refuse(SourcePosition(line: number, column: 1), marker, "the quotes are not closed; close them")
            }
        }
        return found
    }

    /// Parses options from the command line into directives with line number 0.
    func directives(given texts: [String], to flag: String) -> [Directive] {
        texts.compactMap { text in
            let words = splitWords(text, isDirective: false)
            if words == nil { draft.refuse(.wholeFile, flag, "the quotes are not closed; close them") }
            return words.map { (0, $0) }
        }
    }

    // MARK: Folders

    /// Mounts a folder on the node at the same path in the container.
    func mountFolder(_ path: String) {
        if !draft.isMounted(path), path != "/dev" { draft.mount(path, at: path) }
    }

    /// Mounts the folder of a file; `prefix` is the leading part of the file's path that is known before the job runs.
    func mountFolder(containing prefix: String) {
        mountFolder(absolute(prefix.parts(between: "/").dropLast().map { $0 + "/" }.joined(), from: folder))
    }

    // MARK: Streams

    /// Points the standard streams to files.
    ///
    /// A file is emptied once and then appended to, so that several writers do not overwrite each other's lines.
    func redirect(output: StreamFile, errors: StreamFile, input: StreamFile? = nil, appends: Bool = false) {
        let isJoined = errors.shellWord == output.shellWord
        for file in isJoined ? [output] : [output, errors] {
            streamPaths.append(file.displayPath)
            let parent = absolute("..", from: file.displayPath)
            if !parent.contains(where: "*$".contains), !draft.submitter.files.isFolder(parent) {
                draft.remark(0, parent, nil, "the job fails unless this folder for its output is made before it starts")
            }
            guard !appends else { continue }
            if !draft.has("array") || !file.isSharedByTasks {
                redirections.append(": >" + file.shellWord)
            } else if let stamp = draft.submitter.files.modificationStamp(file.displayPath) {
                // Truncate only if the file is unchanged since the submission, so that earlier tasks' lines stay.
                redirections.append(
                    "[ \"$(stat -Lc %Y.%s -- \(file.shellWord))\" != \(stamp) ] || : >\(file.shellWord)"
                )
            }
        }
        if let input { streamPaths.append(input.displayPath) }
        let streams = [
            input.map { "<" + $0.shellWord }, ">>" + output.shellWord, isJoined ? "2>&1" : "2>>" + errors.shellWord,
        ]
        redirections.append("exec " + streams.compactMap(\.self).joined(separator: " "))
        let logFile = [errors, output].first { $0.displayPath != "/dev/null" }
        if let path = logFile?.displayPath, !path.unicodeScalars.contains(where: \.isControl) {
            draft.set("logFile", .text(path))
        }
        let destinations = output.displayPath + (isJoined ? "" : " and its errors to " + errors.displayPath)
        draft.remark(0, "", nil, "the output goes to \(destinations), not to 'godwit job logs'")
    }

    // MARK: Variables

    /// Sets environment variables from a list such as `A=1,B`.
    ///
    /// A bare name takes the submitter's value.
    func export(_ list: String) {
        for (name, value) in (list.parts(between: ",").filter { !$0.isEmpty }.map { $0.cut(at: "=") }) {
            if let value = value ?? draft.submitter.environment(name) { draft.setVariable(name, value) }
        }
    }

    /// Makes the launcher set the variables to a shell expression, which is evaluated when the job starts.
    func setAtLaunch(_ names: String, to word: String) {
        launchVariables.formUnion(names.fields)
        setupCommands.append("export " + names.fields.map { "\($0)=\(word)" }.joined(separator: " "))
    }

    /// Sets each of the space-separated environment variables in `names` to `value`.
    func set(_ names: String, to value: some LosslessStringConvertible) {
        for name in names.fields { draft.setVariable(name, String(value)) }
    }

    // MARK: Launch

    /// The launcher's last line.
    private static let scriptStart = #"exec "$godwit_files/script" "$@""#

    /// Makes the script the job's command.
    ///
    /// With `exportsAll`, the job inherits the submitter's environment.
    func launch(exportsAll: Bool) {
        let submitter = draft.submitter
        if !submitter.userName.isEmpty { set("USER LOGNAME", to: submitter.userName) }
        if let home = submitter.environment("HOME") { set("HOME", to: home) }
        if draft.variable("TMPDIR") == nil { set("TMPDIR", to: "/tmp") }
        if exportsAll { inheritEnvironment() }
        let scanner = ScriptScanner(script: self)
        followLinks(in: streamPaths.map { (0, $0) } + [(0, folder)] + scanner.namedPaths)
        scanner.addRemarks()
        SiteModules(script: self).enable()
        // Each step of an allocation reports its own exit code to the user.
        if submitter.sbatch?.isAllocation == true { draft.set("failOnOOM", .unquoted("false")) }
        let (text, format) = argument(of: content)
        if text.utf8.count > Self.byteLimit {
            draft.refuse(.wholeFile, "", "the script is larger than 120 KiB; move a part into a file that it calls")
        }
        if draft.mounts.contains(where: { $0.target == "/" }) {
            draft.refuse(.wholeFile, "", "the script would mount the node's root folder; run it in another folder")
        }
        // With -p, bash passes the user's functions and BASH_ENV on without running them.
        let launcherShell = needsBash ? ["/bin/bash", "-p"] : ["/bin/sh"]
        func adapted(_ helper: String) -> String {
            helper.replacing("#!/bin/sh\n", with: "#!\(launcherShell.joined(separator: " "))\n", maxReplacements: 1)
        }
        let isGenerated = submitter.sbatch?.streams ?? .files != .files
        let files =
            [("script", isGenerated ? adapted(text) : text)] + helperPrograms.map { ($0.name, adapted($0.text)) }
        // Exit code 125 distinguishes a failure of the launcher from one of the script.
        var launcher = ["set -e", "trap 'exit 125' EXIT"] + setupCommands + ["godwit_files=$(mktemp -d)"]
        launcher += zip(1..., files).map {
            // Without braces a shell reads $10 as $1 and a zero.
            "printf \($0 == 1 ? format : "%s") \"${\($0)}\" >\"$godwit_files/\($1.0)\""
        }
        launcher += ["shift \(files.count)", "chmod +x \"$godwit_files\"/*", "export PATH=\"$godwit_files:$PATH\""]
        if launchVariables.contains("SLURM_JOB_ID") { launcher.append(AllocationScripts.writeRecordCommand(self)) }
        launcher += ["umask 0" + String(submitter.umask, radix: 8)] + redirections
        launcher += ["trap - EXIT", Self.scriptStart]
        draft.command = launcherShell + ["-c", launcher.joined(separator: "\n") + "\n", "godwit"]
        draft.arguments = files.map(\.1) + submitter.arguments
        draft.keyComments["command"] = "starts the script with the variables and output files that it expects"
        draft.keyComments["arguments"] = (["the script"] + helperPrograms.map(\.name) + ["its arguments"]).joined(
            separator: ", "
        )
        draft.keyComments["mounts"] = "the node must have these folders, for example on a shared file system"
        draft.set("workingDirectory", .text(folder))
        // For a job without an image, the cluster chooses the Unix user.
        if !draft.runsOnNodeFiles { draft.set("user", .text(submitter.user), because: "the submitter") }
    }

    /// The bytes of the script that runs.
    private var content: [UInt8] {
        let newline = UInt8(ascii: "\n")
        var bytes = draft.submitter.bytes
        // Normalize a script saved on Windows. The original scheduler would refuse it, so there is no behaviour to
        // preserve.
        if (bytes.first ?? 0xFF) >= 0x80 || bytes.contains(0)
            || bytes.prefix(while: { $0 != newline }).contains(UInt8(ascii: "\r"))
        {
            bytes = Array(lines.joined(separator: "\n").utf8)
        }
        if ["sh", "bash"].contains(shell), lines[0].fields.contains(where: { ["-l", "--login"].contains($0) }),
            let end = bytes.firstIndex(of: newline)
        {
            // A login shell's profile resets PATH. Restore it without adding a line, so that line numbers stay the
            // same.
            bytes.insert(contentsOf: Self.restorePathCommand.utf8, at: end + 1)
        }
        return (lines[0].hasPrefix("#!") ? [] : Array("#!\(interpreter)\n".utf8)) + bytes
    }

    /// Encodes bytes as a command argument, and returns the `printf` format that decodes it.
    private func argument(of bytes: [UInt8]) -> (text: String, format: String) {
        if let text = String(validating: bytes, as: UTF8.self), text.unicodeScalars.allSatisfy(Self.isPlain) {
            return (text, "%s")
        }
        let escaped = bytes.map { byte in
            let scalar = Unicode.Scalar(byte)
            let digits = String(byte, radix: 8)
            let isLiteral = byte < 0x80 && scalar != "\\" && Self.isPlain(scalar)
            return isLiteral ? String(scalar) : "\\" + String(repeating: "0", count: 4 - digits.count) + digits
        }
        return (escaped.joined(), "%b")
    }

    private static func isPlain(_ scalar: Unicode.Scalar) -> Bool {
        scalar == "\n" || scalar == "\t" || !scalar.isControl
    }

    /// Makes the job stop as it would in a batch system.
    ///
    /// On cancellation and at the time limit, every process gets SIGTERM, and then SIGKILL after the grace period.
    func stopAllProcesses(grace seconds: Int) {
        draft.set("stop.signal", .unquoted("TERM"))
        draft.set("stop.grace", .seconds(seconds))
        draft.set("stop.allProcesses", .unquoted("true"))
        draft.set("stop.atTimeLimit", .unquoted("true"))
    }
}
