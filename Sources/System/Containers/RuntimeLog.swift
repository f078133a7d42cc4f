internal import JobModel
internal import FoundationEssentials
internal import LinuxSystem

/// Extracts the cause of a failed start from runc's log.
enum RuntimeLog {
    private struct Entry: Decodable {
        var level: String
        var msg: String
    }

    /// The message of the last error, without runc's own prefix.
    static func lastError(in text: String) -> String? {
        for line in text.split(separator: "\n").reversed() {
            guard let entry = try? JSONDecoder().decode(Entry.self, from: Data(line.utf8)), entry.level != "info",
                entry.level != "debug", entry.level != "warning"
            else { continue }
            for prefix in ["runc run failed: ", "runc create failed: ", "runc restore failed: "]
            where entry.msg.hasPrefix(prefix) {
                return String(entry.msg.dropFirst(prefix.count))
            }
            return entry.msg
        }
        return nil
    }

    /// Translates runc's message into a reason and a remedy for the user.
    static func explain(_ message: String, _ request: StartRequest) -> ContainerError {
        let commandLine = request.command.isEmpty ? request.image.entryPoint : request.command
        let program = commandLine.first ?? request.arguments.first ?? request.image.command.first ?? ""
        func error(_ code: ContainerError.Code, _ reason: String, _ remedy: String) -> ContainerError {
            ContainerError(code, reason, remedy: remedy, details: message)
        }
        if reportsFullDisk(message) {
            return error(
                .diskFull,
                "The disk that holds the containers is full.",
                "Free space there; old images can be removed."
            )
        }
        if message.contains("exec:") {
            if message.contains("not found in $PATH") || message.contains("no such file or directory") {
                return error(
                    .programInvalid,
                    "The image has no program \"\(program)\".",
                    program.hasPrefix("-")
                        ? "Check the job's command; the options of `godwit run` go before the image."
                        : "Check the job's command; a program without a slash is looked for in the container's PATH."
                )
            }
            if FileSystem.status(request.image.rootFolder + program, followingLinks: true)?.kind == .folder {
                return error(.programInvalid, "\"\(program)\" in the image is a folder.", "Correct the job's command.")
            }
            if message.contains("permission denied") {
                return error(
                    .programInvalid,
                    "\"\(program)\" in the image cannot be executed.",
                    "It needs the execute permission for the container's user."
                )
            }
        }
        if message.contains("unable to set memory limit") || message.contains("OOM-killed") {
            return error(
                .settingInvalid,
                "The memory limit\(request.memoryLimit.map { " of \($0)" } ?? "") is too low to start a container.",
                "Give the job more memory; a few MiB are needed even for a tiny program."
            )
        }
        let directory = request.workingDirectory ?? request.image.workingDirectory ?? "/"
        if message.contains("mkdir \(directory):") || message.contains("chdir to cwd") {
            return error(
                .settingInvalid,
                "The working directory \"\(directory)\" "
                    + "cannot be entered in the container.",
                "Correct the job's working directory."
            )
        }
        if message.contains("error mounting"),
            let mount = request.mounts.first(where: { message.contains("\"\($0.source)\"") })
        {
            if message.contains("permission denied") {
                return error(
                    .settingInvalid,
                    "\(mount.source) could not be mounted at \(mount.target): the file server does not let root reach "
                        + "that mount point.",
                    "Choose a target outside the job's other mounts."
                )
            }
            if message.contains("read-only file system") {
                return error(
                    .settingInvalid,
                    "\(mount.source) could not be mounted at \(mount.target): the mount point does not exist, "
                        + "and cannot be created because the outer mount is read-only.",
                    "Create that file or folder in the source of the outer mount, or make that mount writable."
                )
            }
            return error(
                .settingInvalid,
                "\(mount.source) could not be mounted at \(mount.target): a file cannot be mounted over a folder, "
                    + "nor a folder over a file.",
                "Correct the job's mounts."
            )
        }
        return error(
            .runtimeFailed,
            "runc could not start the container: \(message)",
            "Look at the node with `godwitd doctor`."
        )
    }
}
