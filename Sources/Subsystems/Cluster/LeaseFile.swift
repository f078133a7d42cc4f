import ClusterModel
import LinuxSystem
import Synchronization

/// The file from which each container's supervisor (shim) reads the node's lease, so that fencing needs no agent.
///
/// A shim freezes its container when the lease has expired, even if the agent hangs or has exited. So a caller that
/// extends the lease must be sure that no other node starts these jobs before the new expiry. The expiry uses the boot
/// clock, which keeps running while the machine is suspended.
package final class LeaseFile: Sendable {
    /// The content of the file.
    enum Lease: Sendable, Equatable {
        /// The lease never expires, because the node is a cluster of its own.
        case unlimited
        /// The lease expires at this `BootClock` time, and containers are then frozen.
        case until(nanoseconds: Int64)
        /// Written before the last reboot, and so expired.
        case otherBoot
    }

    let path: String
    /// The latest expiry that this object has written; nil if it has written none since the lease was unlimited.
    private let lastExpiry = Mutex<Int64?>(nil)

    /// `path` is the file that the node's shims read.
    package init(path: String) { self.path = path }

    /// Extends the lease to this moment; an earlier moment changes nothing.
    ///
    /// It costs two system calls on a file in memory, so it can run once a second. After the first two extensions it
    /// works even on a full file system.
    func extend(
        until moment: ContinuousClock.Instant,
        by clock: () -> ContinuousClock.Instant = { .now }
    ) throws(SystemError) {
        // The clocks are read in this order, so that a stall between them shortens the lease and never extends it.
        let now = BootClock.nanoseconds()
        try extend(untilNanoseconds: now + clock().duration(to: moment).nanoseconds)
    }

    /// Like ``extend(until:by:)``, with a `BootClock` time.
    func extend(untilNanoseconds end: Int64) throws(SystemError) {
        try lastExpiry.withLock { lastExpiry throws(SystemError) in
            if let lastExpiry, end <= lastExpiry { return }
            try FileSystem.replace(path, with: "boot \(Self.bootID) until \(end)\n")
            lastExpiry = end
        }
    }

    /// Shortens the lease; the shims notice within five seconds.
    func shorten(to moment: ContinuousClock.Instant, by clock: () -> ContinuousClock.Instant) throws(SystemError) {
        lastExpiry.withLock { $0 = nil }
        try extend(until: moment, by: clock)
    }

    /// Makes the lease unlimited, which is safe only in a single-node cluster.
    func setUnlimited() throws(SystemError) {
        try lastExpiry.withLock { lastExpiry throws(SystemError) in
            // This runs at every pass, and reading is far cheaper than writing.
            if (try? read()) != .unlimited { try FileSystem.replace(path, with: "none\n") }
            lastExpiry = nil
        }
    }

    /// The lease in the file; nil if the file is missing, or a shim could not parse it.
    func read() throws(SystemError) -> Lease? {
        let text: String
        do throws(SystemError) { text = try FileSystem.readLine(path) } catch {
            if error.isAbsent { return nil }
            throw error
        }
        let fields = text.split(separator: " ")
        if fields == ["none"] { return .unlimited }
        guard fields.count == 4, fields[0] == "boot", fields[2] == "until", let end = Int64(fields[3]) else {
            return nil
        }
        return fields[1] == Self.bootID ? .until(nanoseconds: end) : .otherBoot
    }

    /// The boot ID, with the same placeholder as the shims use where /proc does not show it.
    private static var bootID: String { Machine.bootID.isEmpty ? "-" : Machine.bootID }
}
