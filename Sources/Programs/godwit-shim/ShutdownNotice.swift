internal import CLinux
internal import CPOSIX

/// Detects a shutdown of the machine from the SIGTERM that the shim receives.
///
/// At shutdown, the init system sends SIGTERM to every process at once. A container that exits at that time was
/// interrupted, and so counts as neither failed nor completed, whatever its exit code.
struct ShutdownNotice {
    /// How long a SIGTERM counts as a sign of shutdown.
    ///
    /// systemd sends SIGKILL 90 s later, so a shim that survives this long was not being shut down.
    private static let validMilliseconds: Int64 = 120_000

    /// A signalfd that becomes readable when SIGTERM arrives.
    let eventDescriptor: Int32
    private var receivedAt: Int64?

    /// Blocks the signal, so that it does not end the shim.
    init() {
        var signals = sigset_t()
        unsafe sigemptyset(&signals)
        unsafe sigaddset(&signals, SIGTERM)
        unsafe pthread_sigmask(SIG_BLOCK, &signals, nil)
        eventDescriptor = unsafe godwit_signalfd(&signals)
    }

    var isRecent: Bool { receivedAt.map { monotonicMilliseconds() - $0 < Self.validMilliseconds } ?? false }

    mutating func handleEvent() { if readPipe(eventDescriptor) != nil { receivedAt = monotonicMilliseconds() } }
}
