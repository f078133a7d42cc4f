import ClusterModel

/// What scripts of Slurm and PBS have in common: directives in their first lines, and the way they are started.
///
/// The script travels in the job as an argument. A shell writes it to a file, points the output to where the other
/// system would, and becomes the script, so that signals and the exit code are the script's own.
final class BatchScript {
    /// The words of one line of directives.
    typealias Directive = (line: Int, words: [String])

    /// Linux takes no argument longer than 128 KiB.
    private static let byteLimit = 120 << 10

    let draft: Draft
    let lines: [String]
    /// Where the script starts.
    var folder: String
    /// Lines of shell that run first.
    var preparations: [String] = []
    /// Programs that the script finds beside those of the image.
    var programs: [(name: String, text: String)] = []
    /// Redirections of shell, such as `2>&1`.
    var redirections: [String] = []
    /// The variables that the preparations set.
    var lateVariables: Set<String> = []
    /// For a script that does not name one.
    var interpreter = "/bin/bash"

    init(_ lines: [String], draft: Draft) {
        (self.lines, self.draft, folder) = (lines, draft, draft.submitter.folder)
        see(folder)
    }

    /// The name of the program that the first line names.
    var shell: String { lines[0].fields.last { !$0.hasPrefix("-") }?.parts(between: "/").last ?? "" }

    /// The lines that begin with the mark, up to the first command.
    func directives(marked mark: String) -> [Directive] {
        var found: [Directive] = []
        var hasBegun = false
        for (number, line) in zip(1..., lines) {
            let first = line.fields.first ?? "#"
            hasBegun = hasBegun || !first.hasPrefix("#")
            guard ["#SBATCH", "#PBS", "#BSUB"].contains(where: { first.hasPrefix($0) }) else { continue }
            if hasBegun || !line.hasPrefix("#") {
                draft.remark(number, first, nil, "behind the first command or a space it is a comment, there as here")
            } else if first != mark {
                draft.remark(number, line, .unknown, "only lines that begin with \(mark) and a space are read")
            } else if let words = splitWords(String(line.dropFirst(mark.count)), isDirective: true) {
                found.append((number, words))
            } else {
                draft.refuse(DocumentPlace(line: number, column: 1), mark, "the quotes are not closed; close them")
            }
        }
        return found
    }

    // MARK: Folders

    /// Mounts a folder of the node under its own name.
    func see(_ path: String) {
        if !draft.sees(path), path != "/dev" { draft.mount(path, at: path) }
    }

    /// Mounts the folder of a file, as far as its name is known before the start.
    func see(folderOf start: String) {
        see(absolute(start.parts(between: "/").dropLast().map { $0 + "/" }.joined(), from: folder))
    }

    // MARK: Variables

    /// Sets `A=1,B`, where a name alone takes the submitter's value.
    func export(_ list: String) {
        for (name, value) in (list.parts(between: ",").filter { !$0.isEmpty }.map { $0.cut(at: "=") }) {
            if let value = value ?? draft.submitter.environment(name) { draft.setVariable(name, value) }
        }
    }

    /// Sets variables to words of shell as the job starts.
    func setLate(_ names: String, to word: String) {
        lateVariables.formUnion(names.fields)
        preparations.append("export " + names.fields.map { "\($0)=\(word)" }.joined(separator: " "))
    }

    /// Sets variables that all have one value.
    func set(_ names: String, to value: some LosslessStringConvertible) {
        for name in names.fields { draft.setVariable(name, String(value)) }
    }

    // MARK: The start

    /// Makes the script the job's command; with `exportsAll` the submitter's variables that it names go along.
    func launch(exportsAll: Bool) {
        let submitter = draft.submitter
        if !submitter.userName.isEmpty { set("USER LOGNAME", to: submitter.userName) }
        if let home = submitter.environment("HOME") { set("HOME", to: home) }
        if draft.variable("TMPDIR") == nil { set("TMPDIR", to: "/tmp") }
        ScriptSurvey(script: self, exportsAll: exportsAll).remark()
        var lines = lines
        if lines.count > 1, ["sh", "bash"].contains(shell),
            lines[0].fields.contains(where: { ["-l", "--login"].contains($0) })
        {
            // The profile of a login shell sets PATH anew. In the same line, so that the lines keep their numbers.
            lines[1] = "PATH=${0%/*}:$PATH; " + lines[1]
        }
        var text = (lines[0].hasPrefix("#!") ? "" : "#!\(interpreter)\n") + lines.joined(separator: "\n")
        if !text.hasSuffix("\n") { text += "\n" }
        if text.utf8.count > Self.byteLimit {
            draft.refuse(.nowhere, "", "the script is larger than 120 KiB; move a part into a file that it calls")
        }
        if draft.mounts.contains(where: { $0.target == "/" }) {
            draft.refuse(.nowhere, "", "the script would need all of / of the node; let it work in another folder")
        }
        let files = [("script", text)] + programs
        var launcher = ["set -e"] + preparations + ["godwit_files=$(mktemp -d)"]
        launcher += zip(1..., files).map { "printf %s \"$\($0)\" >\"$godwit_files/\($1.0)\"" }
        launcher += ["shift \(files.count)", "chmod +x \"$godwit_files\"/*", "export PATH=\"$godwit_files:$PATH\""]
        launcher.append("exec \"$godwit_files/script\" \"$@\" " + redirections.joined(separator: " "))
        draft.command = ["/bin/sh", "-c", launcher.joined(separator: "\n") + "\n", "godwit"]
        draft.arguments = files.map(\.1) + submitter.arguments
        draft.reasons["command"] = "starts the script with the variables and output files that it expects"
        draft.reasons["arguments"] = (["the script"] + programs.map(\.name) + ["its arguments"]).joined(separator: ", ")
        draft.reasons["mounts"] = "the node must have these folders, as a shared file system gives them"
        draft.set("workingDirectory", .text(folder))
        // Among the node's programs the cluster chooses the account.
        if !draft.runsOnNodeFiles { draft.set("user", .text(submitter.user), because: "the submitter") }
    }

    /// Limits the run; a script that sets a trap hears of the end before it comes, as it would there.
    func limitRun(to seconds: Int, at place: DocumentPlace) {
        draft.set("longestRun.time", .seconds(seconds, at: place))
        guard lines.contains(where: { $0.fields.first == "trap" }) else { return }
        draft.set("longestRun.signal", .bare("TERM"))
        draft.remark(place.line, "", nil, "TERM comes up to 30 s before the time is over, not after it")
    }
}
