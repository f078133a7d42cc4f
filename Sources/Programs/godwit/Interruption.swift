import Glibc
import Synchronization

/// Handles Ctrl-C and SIGTERM: writes a final note to standard error, and exits with 128 plus the signal number.
enum Interruption {
    /// The final note, which restores the terminal and says what keeps running.
    static let note = Note()
    /// If set, this stream receives the next signal as an exit status, and the process does not exit.
    static let receiver = Mutex<AsyncStream<ExitStatus>.Continuation?>(nil)

    /// A string that is shared with the signal thread.
    final class Note: Sendable {
        private let text = Mutex("")
        func set(_ text: String) { self.text.withLock { $0 = text } }
        var bytes: [UInt8] { text.withLock { Array($0.utf8) } }
    }

    /// A pipe that passes signal numbers from the handler to a thread, which is not limited to async-signal-safe calls.
    private static let signalPipe: (read: Int32, write: Int32)? = {
        var signalPipe: [Int32] = [-1, -1]
        return unsafe pipe(&signalPipe) == 0 ? (signalPipe[0], signalPipe[1]) : nil
    }()

    /// Installs the signal handlers and starts the signal thread.
    ///
    /// Blocking the signals and calling sigwait(3) would not work: Dispatch parks the main thread with all signals
    /// unblocked, so they could be delivered to that thread instead.
    static func prepare() {
        guard signalPipe != nil else { return }
        var handle = pthread_t()
        guard unsafe pthread_create(&handle, nil, { _ in Interruption.listen() }, nil) == 0 else { return }
        // A shell may have started this process in the background with Ctrl-C ignored; keep that.
        for number in [SIGINT, SIGTERM] where !isIgnored(number) {
            _ = signal(number) { number in
                let savedErrno = errno
                var byte = UInt8(truncatingIfNeeded: number)
                _ = unsafe write(Interruption.signalPipe?.write ?? -1, &byte, 1)
                errno = savedErrno
            }
        }
    }

    private static func listen() -> Never {
        while true {
            var byte: UInt8 = 0
            guard unsafe read(signalPipe?.read ?? -1, &byte, 1) == 1 else { continue }
            let number = Int32(byte)
            if let receiver = receiver.withLock({ $0.take() }) {
                receiver.yield(ExitStatus(rawValue: 128 + number))
                continue
            }
            // Reset the handler first, so that a second signal kills the process if writing the note blocks.
            _ = signal(number, SIG_DFL)
            _ = File.write(note.bytes, to: STDERR_FILENO)
            // Re-raise the signal instead of exiting: a shell aborts a loop only if its child was killed by the signal.
            kill(getpid(), number)
        }
    }

    private static func isIgnored(_ number: Int32) -> Bool {
        var current = sigaction()
        guard unsafe sigaction(number, nil, &current) == 0 else { return false }
        // SIG_IGN is the address 1, which Swift cannot compare as a function.
        return unsafe unsafeBitCast(current.__sigaction_handler.sa_handler, to: Int.self) == 1
    }
}
