internal import CLinux
internal import CPOSIX

/// Tells whether the machine is shutting down, by the SIGTERM that the shim gets.
///
/// An init system sends that signal to every process at once. A container that ends then has not failed or completed by
/// itself, whatever its exit code.
struct ShutdownNotice {
    /// systemd sends SIGKILL 90 s after SIGTERM, so after an older signal the machine has stayed up.
    private static let validMilliseconds: Int64 = 120_000

    /// Readable when the signal has come.
    let event: Int32
    private var received: Int64?

    /// Blocks the signal, so that it does not end the shim.
    init() {
        var signals = sigset_t()
        unsafe sigemptyset(&signals)
        unsafe sigaddset(&signals, SIGTERM)
        unsafe pthread_sigmask(SIG_BLOCK, &signals, nil)
        event = unsafe godwit_signalfd(&signals)
    }

    var isRecent: Bool { received.map { monotonicMilliseconds() - $0 < Self.validMilliseconds } ?? false }

    mutating func listen() { if readPipe(event) != nil { received = monotonicMilliseconds() } }
}
