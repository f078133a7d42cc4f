internal import CLinux
internal import Glibc

// The environments that child processes get.
extension ProcessRunner {
    /// One variable of this process's environment.
    package static func environmentVariable(_ name: String) -> String? {
        guard let value = unsafe getenv(name) else { return nil }
        return unsafe String(cString: value)
    }

    /// This process's environment as `KEY=VALUE` entries, for programs that are configured by environment variables.
    ///
    /// The variables that systemd sets for the main process are removed, because a child would act on them.
    package static var environment: [String] {
        var result: [String] = []
        guard var next = unsafe godwit_environment() else { return [] }
        while let variable = unsafe next.pointee {
            unsafe result.append(String(cString: variable))
            unsafe next += 1
        }
        return result.filter { !isSystemdVariable($0) }
    }

    /// The whole environment of a system tool such as runc, tar or nft; the locale keeps its messages in English.
    package static let toolEnvironment: [String] =
        ["PATH=\(toolSearchPath)", "HOME=/root", "LC_ALL=C.UTF-8"]
        + (environmentVariable("TMPDIR").map { ["TMPDIR=\($0)"] } ?? [])

    /// `PATH`, with the folders of system programs even where a user's or a service's `PATH` lacks them.
    package static let toolSearchPath: String = {
        var folders = (environmentVariable("PATH") ?? "").split(separator: ":").map(String.init)
        for folder in ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"]
        where !folders.contains(folder) {
            folders.append(folder)
        }
        return BundledPrograms.prependingArchive(to: folders.joined(separator: ":"))
    }()

    /// Whether a variable is one that systemd.exec(5) sets for the main process of a service.
    static func isSystemdVariable(_ variable: String) -> Bool {
        [
            "NOTIFY_SOCKET=", "LISTEN_", "WATCHDOG_", "MAINPID=", "MANAGERPID=", "INVOCATION_ID=", "JOURNAL_STREAM=",
            "SYSTEMD_EXEC_PID=", "MEMORY_PRESSURE_", "RUNTIME_DIRECTORY=", "STATE_DIRECTORY=",
            "CONFIGURATION_DIRECTORY=", "CREDENTIALS_DIRECTORY=",
        ].contains(where: variable.hasPrefix)
    }
}

extension ProgramCommand {
    /// A system tool, which inherits no variable of this process but `PATH` and `TMPDIR`.
    package static func tool(_ program: String, _ arguments: [String] = []) -> ProgramCommand {
        ProgramCommand(program, arguments, environment: ProcessRunner.toolEnvironment)
    }

    /// The same command with umask 022, for programs that create files which a container's users must be able to read.
    ///
    /// The agent's own umask is 077 under systemd, and posix_spawn(3) cannot change it.
    package var withStandardUmask: ProgramCommand {
        var command = self
        command.program = BundledPrograms.shell
        command.arguments = ["-c", #"umask 022 && exec "$@""#, "sh", program] + arguments
        return command
    }
}

extension ProcessRunner {
    /// Opens a URL in the user's browser, without waiting.
    ///
    /// Other users can see the URL in the process list.
    package static func openBrowser(_ address: String) {
        let script = #"setsid -f ${BROWSER:-xdg-open} "$1" </dev/null >/dev/null 2>&1"#
        _ = try? runInForeground(["sh", "-c", script, "sh", address])
    }
}
