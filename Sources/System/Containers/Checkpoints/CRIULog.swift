internal import JobModel
internal import LinuxSystem

/// Extracts the cause of a failed dump or restore from CRIU's log.
enum CRIULog {
    /// The first lines with errors; later ones are mostly consequences.
    static func errors(in text: String, limit: Int = 6) -> [String] {
        var found: [String] = []
        var port = "network port"
        for line in text.split(separator: "\n") {
            // CRIU logs the port in an ordinary line before it fails to bind it.
            if line.contains("Restore: family") {
                let number = line.split(separator: " ").drop { $0 != "port" }.dropFirst().first
                port = number.map { "network port \($0)" } ?? port
            }
            // Ignore the harmless RLIMIT_NOFILE error, which CRIU logs whenever it lacks the capability to raise
            // limits.
            guard line.contains("Error ("), !line.contains("RLIMIT_NOFILE") else { continue }
            // Cut the line before the name of a Godwit function's input or output file. The name may be sensitive (it
            // can identify a patient), and its end cannot be detected because it can contain any character.
            let cutPositions = [FunctionCall.inputFolder, FunctionCall.outputFolder].compactMap {
                line.firstRange(of: $0.dropFirst() + "/")?.upperBound
            }
            let line = cutPositions.min().map { line[..<$0] + "..." } ?? line
            found.append(line.hasSuffix("Address already in use") ? "\(line) (\(port))" : String(line))
            if found.count == limit { break }
        }
        return found
    }

    /// Translates the first known error into a reason and a remedy for the user; nil if none is known.
    static func explain(_ errors: [String]) -> Diagnosis? {
        for error in errors {
            for cause in causes {
                if let meaning = cause.diagnosis(of: error) { return meaning }
            }
        }
        return nil
    }

    /// Whether the container's processes may have run before the restore failed.
    ///
    /// CRIU logs "Unlock network" just before it resumes them (`criu/cr-restore.c`). Without that line they never ran.
    static func mayHaveResumed(_ path: String) -> Bool {
        guard let text = try? FileSystem.readText(path, limit: 64 << 20) else { return false }
        return text.contains("Unlock network")
    }

    /// Whether a restore's log reports a fatal error.
    static func reportsFatalError(_ path: String) -> Bool {
        guard let text = try? FileSystem.readText(path, limit: 64 << 20) else { return false }
        return text.split(separator: "\n").suffix(200).contains {
            $0.contains("Error (") && ($0.contains("): BUG at ") || $0.hasSuffix("): Restoring FAILED."))
        }
    }

    /// An error with CRIU's reason, from the log of a dump or a restore.
    static func failure(
        _ code: ContainerError.Code,
        _ what: String,
        log path: String,
        complaint: String
    ) -> ContainerError {
        let lines = errors(in: (try? FileSystem.readText(path, limit: 64 << 20)) ?? "")
        let details = (lines.isEmpty ? [complaint] : lines).joined(separator: "\n")
        if reportsFullDisk(details) || reportsFullDisk(complaint) {
            return ContainerError(
                .diskFull,
                "\(what): no space was left for the images or the files.",
                remedy: "Free memory or space in the checkpoint's folder.",
                details: details
            )
        }
        if let known = explain(lines) {
            let code = code == .restoreFailed && known.hasExternalCause ? .restoreObstructed : code
            return ContainerError(code, "\(what): \(known.reason)", remedy: known.remedy, details: details)
        }
        let first = lines.first.map(messageText) ?? lastErrorLine(of: complaint)
        return ContainerError(
            code,
            "\(what). CRIU says: \(first)",
            remedy:
                "The lines of CRIU's log that follow it are in the details; if the program uses something unusual, it may not be "
                + "possible to checkpoint it.",
            details: details
        )
    }

    /// Returns the text of a line such as `(00.012) 7: Error (criu/x.c:12): text`.
    private static func messageText(_ line: String) -> String {
        guard let pattern = line.firstRange(of: "): ") else { return line }
        return String(line[pattern.upperBound...])
    }
}

extension CRIULog {
    /// The explanation of a CRIU error for the user.
    struct Diagnosis: Equatable {
        var reason: String
        var remedy: String
        /// Whether the cause lies outside the checkpoint, so that the same restore can succeed later.
        var hasExternalCause = false
    }

    struct Cause {
        /// The substrings that a log line must contain, in this order.
        var patterns: [String]
        /// The message template; here and in `remedy`, `%N` is the text between patterns N and N + 1.
        var reason: String
        var remedy: String
        var hasExternalCause = false

        func diagnosis(of error: String) -> Diagnosis? {
            var rest = error
            var parts: [String] = []
            for pattern in patterns {
                guard let found = rest.firstRange(of: pattern) else { return nil }
                parts.append(String(rest[..<found.lowerBound]))
                rest = String(rest[found.upperBound...])
            }
            var reason = reason
            var remedy = remedy
            // Substitute `%1` last: it is a file name, which may itself contain a placeholder.
            for (index, part) in parts.enumerated().dropFirst().reversed() {
                reason = reason.replacing("%\(index)", with: part)
                remedy = remedy.replacing("%\(index)", with: part)
            }
            return Diagnosis(reason: reason, remedy: remedy, hasExternalCause: hasExternalCause)
        }
    }

    /// The known errors of CRIU 4.2; `Tests/ContainersTests/Recorded` has a real log of each.
    static let causes: [Cause] = dumpCauses + restoreCauses

    private static let dumpCauses: [Cause] = [
        Cause(
            patterns: ["send_fds failed"],
            reason: "the program has a descriptor open that CRIU cannot dump, such as io_uring.",
            remedy:
                "Disable io_uring in the program; Godwit's containers normally block it, so that programs fall "
                + "back to other calls."
        ),
        Cause(
            patterns: ["Connected TCP socket"],
            reason: "the program has an established TCP connection.",
            remedy: "Allow it with `checkpoint.tcpEstablished: true`, or close connections before a checkpoint."
        ),
        Cause(
            patterns: ["unix: Dangling connection"],
            reason: "the program is connected to a Unix socket of a process outside the container.",
            remedy: "Do not mount sockets of the node into a job that is to be checkpointed."
        ),
        Cause(
            patterns: ["Can't dump ghost file ", " of ", " size"],
            reason: "the program holds %1 open, a deleted file that is larger than the limit.",
            remedy: "Change the program so that it does not delete large files while they are open."
        ),
        Cause(
            patterns: ["Can't create link remap for ", ". Use"],
            reason: "the program holds %1 open, whose name was deleted while another name remains.",
            remedy: "Close such files before a checkpoint."
        ),
        Cause(
            patterns: ["fsnotify: ", "Can't dump that handle"],
            reason: "the program watches a file or folder for changes (inotify) that is not there any more, "
                + "or is not among the first 200,000 files of the container.",
            remedy: "Let the program end such watches before a checkpoint."
        ),
        Cause(
            patterns: ["Can't lookup mount"],
            reason: "the program holds a POSIX message queue open, or a file that lies outside the container.",
            remedy: "Let it close them before a checkpoint."
        ),
        Cause(
            patterns: ["Can't dump file", "of that type"],
            reason: "the program has a device open that CRIU cannot checkpoint.",
            remedy: "A GPU must be released first; other devices cannot be checkpointed."
        ),
        Cause(
            patterns: ["Can't get rlimit"],
            reason: "the program does not run as root, and this node lacks the capability CAP_SYS_RESOURCE.",
            remedy: "Ask an administrator to give the agent that capability."
        ),
        Cause(
            patterns: ["found while seizing"],
            reason: "a process of the container cannot be stopped; a debugger may be attached to it.",
            remedy: "Detach it (gdb, strace) and try again."
        ),
    ]

    private static let restoreCauses: [Cause] = [
        Cause(
            patterns: ["Can't open file ", " on restore: No such file"],
            reason: "the file /%1, which the program had open, is missing.",
            remedy: "Put it back in the mounted folder.",
            hasExternalCause: true
        ),
        Cause(
            patterns: ["Can't open file ", " on restore"],
            reason: "the file /%1, which the program had open, cannot be opened.",
            remedy: "Look at the mounted folder and its permissions.",
            hasExternalCause: true
        ),
        Cause(
            patterns: ["): File ", " has bad size ", " (expect ", ")"],
            reason: "the file /%1, which the program had open, has %2 bytes and had %3 at the checkpoint.",
            remedy: "Put it back as it was. If it has only grown, save what is new in it; then "
                + "`truncate --size=%3` on the node's file is enough.",
            hasExternalCause: true
        ),
        Cause(
            patterns: ["): File ", " has bad build-ID"],
            reason: "the program or library /%1 has changed since the checkpoint.",
            remedy: "Put back the original build.",
            hasExternalCause: true
        ),
        Cause(
            patterns: ["): File ", " has bad mode"],
            reason: "the file /%1, which the program had open, has different permissions than at the checkpoint.",
            remedy: "Restore its original permissions.",
            hasExternalCause: true
        ),
        Cause(
            patterns: ["Address already in use (", ")"],
            reason: "the %1, which the program uses, is taken on this node.",
            remedy:
                "Stop the process that uses it. The kernel holds the ports of a killed container for a minute.",
            hasExternalCause: true
        ),
        Cause(
            patterns: ["Cannot assign requested address"],
            reason: "an address that the program uses does not exist on this node.",
            remedy: "Give the node that address, or restore the job where the address is.",
            hasExternalCause: true
        ),
        Cause(
            patterns: ["killed by signal 9"],
            reason: "its processes were killed before they ran, as happens when memory runs out.",
            remedy: "Free memory on this node, or give the job more.",
            hasExternalCause: true
        ),
    ]
}
