internal import JobModel
internal import Glibc
internal import LinuxSystem

/// The runc, CRIU and tar processes of a dump whose agent has died.
///
/// CRIU thaws the cgroup to run its parasite code (which it injects into the processes) and refreezes it at the end.
/// The container can therefore be thawed only after CRIU has exited. Killing CRIU can leave the parasite code in the
/// container, so CRIU is first given time to finish.
struct InterruptedDump: Sendable {
    /// The dump's folder and its real path; the processes are found by arguments or open files in it.
    private let folders: [String]
    /// The names of the dump's programs, as in `/proc/PID/comm`.
    private let programs: [String]

    /// Reads the dump's folder from the container's freeze marker; nil if no dump was in progress.
    init?(_ container: ContainerFolder, runc: Tool) {
        guard let marker = try? FileSystem.readText(container.freezeMarker, limit: 1 << 16) else { return nil }
        let lines = marker.split(separator: "\n", omittingEmptySubsequences: false)
        guard lines.count > 1, lines[1].hasPrefix("/") else { return nil }
        let folder = String(lines[1])
        // /proc lists open files by their real path.
        let real = unsafe realpath(folder, nil).map { text in
            defer { unsafe free(text) }
            return unsafe String(cString: text)
        }
        folders = [folder] + (real.map { [$0] } ?? [])
        programs = [String(FileSystem.name(of: runc.path).prefix(15)), "criu", "tar"]
    }

    /// Waits for the dump's processes to exit, and kills those that remain at the ``MonotonicClock`` deadline.
    func waitOrKill(by deadline: Int64) async throws {
        var backoff = Backoff(first: .milliseconds(5), maximum: .milliseconds(100))
        while MonotonicClock.nanoseconds() < deadline {
            if processes().isEmpty { return }
            try await Task.sleep(for: backoff.next())
        }
        let killDeadline = MonotonicClock.nanoseconds() + Duration.seconds(2).nanoseconds
        while case let survivors = processes(), !survivors.isEmpty, MonotonicClock.nanoseconds() < killDeadline {
            // ESRCH means that the process has just exited.
            for process in survivors { if let pidfd = try? Pidfd(of: process) { try? pidfd.signal(SIGKILL) } }
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    private func processes() -> [ProcessIdentity] {
        ((try? FileSystem.list("/proc")) ?? []).compactMap { name in
            guard let pid = Int32(name), pid != ProcessControl.id,
                let program = try? FileSystem.readLine("/proc/\(name)/comm"), isDumpProgram(program),
                hasFolderInArguments(pid) || hasOpenFileInFolder(pid)
            else { return nil }
            return ProcessIdentity(of: pid)
        }
    }

    /// Whether a process name can belong to a dump; the bundled CRIU runs under the name of its dynamic loader.
    private func isDumpProgram(_ program: String) -> Bool {
        programs.contains(program) || program == "ld.so" || program.hasPrefix("ld-linux")
    }

    private func hasFolderInArguments(_ pid: Int32) -> Bool {
        // Reading a job's command line could block on a page from its own FUSE mount.
        guard FileSystem.linkTarget("/proc/\(pid)/ns/pid") == FileSystem.linkTarget("/proc/self/ns/pid") else {
            return false
        }
        guard let commandLine = try? FileSystem.read("/proc/\(pid)/cmdline") else { return false }
        return commandLine.split(separator: 0).contains { isWithin(String(decoding: $0, as: UTF8.self)) }
    }

    private func hasOpenFileInFolder(_ pid: Int32) -> Bool {
        ((try? FileSystem.list("/proc/\(pid)/fd")) ?? []).contains { number in
            FileSystem.linkTarget("/proc/\(pid)/fd/\(number)").map(isWithin) ?? false
        }
    }

    private func isWithin(_ path: String) -> Bool { folders.contains { path == $0 || path.hasPrefix("\($0)/") } }
}
