internal import CLinux
internal import Glibc

/// A write lease (fcntl(2)) that blocks another process when it opens a file.
///
/// The kernel breaks the lease when this process exits, or once an open(2) has been blocked for `fs.lease-break-time`
/// seconds; see ``isStillValid``.
package final class FileLease: Sendable {
    private let file: OwnedDescriptor
    /// The earliest time at which the kernel can break the lease.
    private let earliestBreak: ContinuousClock.Instant

    /// Takes the lease; nil if the file system has no leases, or the file is already open.
    package init?(_ path: String) {
        let setting = try? FileSystem.readLine("/proc/sys/fs/lease-break-time")
        guard let seconds = setting.flatMap({ Int($0) }), seconds >= 10 else { return nil }
        earliestBreak = .now + .seconds(seconds - 1)
        do { file = try OwnedDescriptor(opening: path, O_RDWR) } catch { return nil }
        guard godwit_close_gate(file.rawValue) == 0 else { return nil }
    }

    /// Whether it is still too early for the kernel to have broken the lease.
    package var isStillValid: Bool { ContinuousClock.now < earliestBreak }

    /// Blocks until another process tries to open the file; false on a timeout.
    @discardableResult
    package func waitForOpener(within limit: Duration) -> Bool {
        let deadline = ContinuousClock.now + limit
        while godwit_is_gate_wanted(file.rawValue) == 0 {
            guard ContinuousClock.now < deadline else { return false }
            MonotonicClock.sleepThread(for: .microseconds(500))
        }
        return true
    }

    /// Releases the lease.
    package func release() { godwit_open_gate(file.rawValue) }

    /// Replaces the file's content with `text` if possible, and releases the lease.
    package func release(replacingContentWith text: String) {
        _ = ftruncate(file.rawValue, 0)
        bestEffort("rewrite a leased file") { try file.write(Array(text.utf8), path: "") }
        release()
    }
}
