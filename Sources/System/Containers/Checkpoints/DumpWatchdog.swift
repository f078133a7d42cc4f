internal import Checkpointing
internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// A watchdog process that aborts a lazy dump (the source side of a post-copy migration) when the agent dies.
///
/// CRIU treats end of file on its page socket as success, and kills the dumped container. The watchdog therefore holds
/// a copy of the agent's end of that socket. When the agent exits, the watchdog sends an invalid message, so that CRIU
/// aborts and leaves the container frozen and intact.
final class DumpWatchdog: Sendable {
    /// A page server message of valid length that CRIU rejects.
    static let invalidMessage = [UInt8](repeating: 0xFF, count: PageServerMessage.byteCount)

    private let process: Int32
    private let watcher: ProcessWatcher
    /// The write end of a pipe, whose closing tells the watchdog that the agent is gone.
    private let livenessPipe: Mutex<Int32?>

    init(of socket: Int32, watcher: ProcessWatcher) throws(SystemError) {
        // Octal escapes work in the printf(1) of every shell.
        let octal = Self.invalidMessage.map { "\\" + String($0, radix: 8) }.joined()
        let script = "read -r line <&3; printf '\(octal)' >&4"
        let (pid, writing) = try OwnedDescriptor.pipe().take { (reading, writing) throws(SystemError) in
            let pid = try ProcessRunner.spawn(
                ProgramCommand(BundledPrograms.shell, ["-c", script], environment: [], startsSession: true),
                inherited: [reading.rawValue, socket]
            )
            return (pid, writing.release())
        }
        process = pid
        self.watcher = watcher
        livenessPipe = Mutex(writing)
    }

    deinit { if let livenessPipe = takeLivenessPipe() { close(livenessPipe) } }

    /// Kills the watchdog without letting it abort the dump.
    func disarm() async {
        guard let livenessPipe = takeLivenessPipe() else { return }
        _ = Glibc.kill(process, SIGKILL)
        _ = try? await watcher.exit(of: process)
        close(livenessPipe)
    }

    private func takeLivenessPipe() -> Int32? {
        livenessPipe.withLock { livenessPipe in
            defer { livenessPipe = nil }
            return livenessPipe
        }
    }
}
