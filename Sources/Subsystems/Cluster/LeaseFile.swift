import ClusterModel
import LinuxSystem
import Synchronization

/// The file from which the shims read this node's lease, so that fencing works without the agent.
///
/// A shim freezes its container when the lease has expired, whether the agent is stopped, hangs or is gone. So whoever
/// extends it promises that nobody else starts the node's jobs before that end. The end is counted by the clock that
/// goes on while the machine is suspended.
package final class LeaseFile: Sendable {
    /// What the file says.
    enum Lease: Sendable, Equatable {
        /// The lease never expires, because the node is a cluster of its own.
        case unlimited
        /// In nanoseconds of `BootClock`; containers are frozen then.
        case until(nanoseconds: Int64)
        /// Written before the last reboot, and so expired.
        case otherBoot
    }

    let path: String
    /// The latest end that this object has written; nil when it has written none since the lease was unlimited.
    private let written = Mutex<Int64?>(nil)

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

    /// As ``extend(until:by:)``, by `BootClock`.
    func extend(untilNanoseconds end: Int64) throws(SystemError) {
        try written.withLock { written throws(SystemError) in
            if let written, end <= written { return }
            try FileSystem.replace(path, with: "boot \(Self.boot) until \(end)\n")
            written = end
        }
    }

    /// Shortens the lease; the shims notice within five seconds.
    func shorten(to moment: ContinuousClock.Instant, by clock: () -> ContinuousClock.Instant) throws(SystemError) {
        written.withLock { $0 = nil }
        try extend(until: moment, by: clock)
    }

    /// Lets containers run whatever happens: for a cluster of one.
    func setUnlimited() throws(SystemError) {
        try written.withLock { written throws(SystemError) in
            // This runs at every pass, and reading is far cheaper than writing.
            if (try? read()) != .unlimited { try FileSystem.replace(path, with: "none\n") }
            written = nil
        }
    }

    /// The lease in the file; nil if the file is missing, or a shim could not parse it.
    func read() throws(SystemError) -> Lease? {
        let text: String
        do throws(SystemError) { text = try FileSystem.readLine(path) } catch {
            if error.isAbsent { return nil }
            throw error
        }
        let words = text.split(separator: " ")
        if words == ["none"] { return .unlimited }
        guard words.count == 4, words[0] == "boot", words[2] == "until", let end = Int64(words[3]) else { return nil }
        return words[1] == Self.boot ? .until(nanoseconds: end) : .otherBoot
    }

    /// The boot ID, with the same placeholder as the shims use where /proc does not show it.
    private static var boot: String { Machine.bootID.isEmpty ? "-" : Machine.bootID }
}
