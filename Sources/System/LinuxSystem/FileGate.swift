internal import CLinux
internal import Glibc

/// Holds up another program at the moment at which it opens a file, by a lease (fcntl(2)).
///
/// It opens by itself when this process ends, and some time after somebody has come: see ``hasHeld``.
package final class FileGate: Sendable {
    private let file: OwnedDescriptor
    /// Before this the kernel lets nobody through.
    private let end: ContinuousClock.Instant

    /// Nil where the file system has no leases, or somebody has the file open.
    package init?(_ path: String) {
        let setting = try? FileSystem.readLine("/proc/sys/fs/lease-break-time")
        guard let seconds = setting.flatMap({ Int($0) }), seconds >= 10 else { return nil }
        end = .now + .seconds(seconds - 1)
        do { file = try OwnedDescriptor(opening: path, O_RDWR) } catch { return nil }
        guard godwit_close_gate(file.rawValue) == 0 else { return nil }
    }

    /// Whether nobody can have passed yet, unless ``open()`` was called.
    package var hasHeld: Bool { ContinuousClock.now < end }

    /// Blocks the calling thread until somebody waits at the gate; false when the time is over first.
    @discardableResult
    package func waitForSomebody(within limit: Duration) -> Bool {
        let deadline = ContinuousClock.now + limit
        while godwit_is_gate_wanted(file.rawValue) == 0 {
            guard ContinuousClock.now < deadline else { return false }
            MonotonicClock.sleepThread(for: .microseconds(500))
        }
        return true
    }

    /// Lets everybody through from now on.
    package func open() { godwit_open_gate(file.rawValue) }

    /// The same, with this text alone in the file, if that can be written.
    package func open(showing text: String) {
        _ = ftruncate(file.rawValue, 0)
        try? file.write(Array(text.utf8), path: "")
        open()
    }
}
