internal import CLinux
internal import ClusterModel
internal import Glibc

/// An eventfd that wakes one blocked thread.
///
/// A signal without a waiter is kept for the next wait.
package final class ThreadEvent: Sendable {
    private let event: OwnedDescriptor

    /// Creates an unsignalled event.
    package init() throws(SystemError) { event = try OwnedDescriptor.event() }

    /// Ends the current wait, or the next one.
    package func signal() {
        var one: UInt64 = 1
        _ = unsafe write(event.rawValue, &one, 8)
    }

    /// Waits for a signal; false when none came in time.
    package func wait(within limit: Duration) -> Bool {
        let deadline = MonotonicClock.nanoseconds() + limit.nanoseconds
        while true {
            let remainingMilliseconds = (deadline - MonotonicClock.nanoseconds() + 999_999) / 1_000_000
            guard remainingMilliseconds > 0 else { return false }
            var pollDescriptor = pollfd(fd: event.rawValue, events: Int16(POLLIN), revents: 0)
            guard unsafe poll(&pollDescriptor, 1, Int32(clamping: remainingMilliseconds)) > 0 else { continue }
            var count: UInt64 = 0
            _ = unsafe read(event.rawValue, &count, 8)
            return true
        }
    }
}
