package import ClusterModel
internal import Glibc
internal import Synchronization

/// The recent crashes of a program, each with the `CurrentJob` of the thread that crashed.
///
/// A signal handler appends one line per crash, so a program that is killed by SIGKILL leaves no record.
package struct CrashLog: Sendable {
    private static let descriptor = Atomic<Int32>(-1)
    private static let signals = [SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGABRT]
    /// The Swift runtime's signal handlers, which print a backtrace.
    private static let previousActions = signals.map { number in
        var action = sigaction()
        unsafe sigaction(number, nil, &action)
        return action
    }

    private let path: String
    /// One job ID per crash; a line is empty for a crash outside any job.
    private let lines: [Substring]

    /// Reads the file, unless the last crash was more than a day ago.
    package init(path: String) {
        self.path = path
        let isRecent = FileSystem.status(path).map { WallClock.now() - $0.modified < .seconds(86400) } ?? false
        let text = isRecent ? (try? FileSystem.readText(path)) ?? "" : ""
        lines = text.split(separator: "\n", omittingEmptySubsequences: false).dropLast().suffix(16)
    }

    /// Whether there was no crash.
    package var isEmpty: Bool { lines.isEmpty }

    /// The jobs involved in at least two crashes, since a single crash may be a coincidence.
    package var repeatedJobs: [JobID] {
        Set(lines).filter { job in !job.isEmpty && lines.count { $0 == job } > 1 }.sorted().map {
            JobID(rawValue: String($0))
        }
    }

    /// Empties the file.
    package func clear() throws(SystemError) { _ = try OwnedDescriptor(opening: path, O_WRONLY | O_TRUNC) }

    /// Records the crashes of this process from now on.
    package func startRecording() throws(SystemError) {
        let file = try OwnedDescriptor(
            opening: path,
            O_WRONLY | O_CREAT | O_APPEND | (isEmpty ? O_TRUNC : 0),
            mode: 0o600
        )
        Self.descriptor.store(file.release(), ordering: .relaxed)
        // Initialize these statics now, because initialization allocates, which a signal handler must not do.
        _ = (CurrentJob.id, Self.previousActions)
        var action = sigaction()
        action.sa_flags = SA_ONSTACK
        unsafe action.__sigaction_handler.sa_handler = { CrashLog.record($0) }
        for number in Self.signals { unsafe sigaction(number, &action, nil) }
    }

    private static func record(_ number: Int32) {
        // The alarm kills the process if this handler deadlocks on a lock that the crashed code held.
        alarm(5)
        let file = descriptor.exchange(-1, ordering: .relaxed)
        var job = CurrentJob.id?.rawValue ?? ""
        _ = job.withUTF8 { unsafe write(file, $0.baseAddress, $0.count) }
        _ = unsafe write(file, "\n", 1)
        // Release builds print no backtrace, so without this line their log would not show the crash.
        let notice: StaticString = "Program crashed with a fatal signal.\n"
        _ = unsafe write(STDERR_FILENO, notice.utf8Start, notice.utf8CodeUnitCount)
        var previous = previousActions[signals.firstIndex(of: number) ?? 0]
        unsafe sigaction(number, &previous, nil)
        alarm(0)
        raise(number)
    }
}
