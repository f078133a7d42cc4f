import NIO

/// One timer for the deadlines of all calls on a connection, confined to its event loop.
///
/// Most calls end long before their deadline, so the timer is only ever moved to an earlier time.
final class DeadlineTimer {
    private let loop: any EventLoop
    private let expire: (NIODeadline) -> NIODeadline?
    private var wakeUpAt: NIODeadline?

    /// Creates a timer; `expire` ends the calls that are due at the given time, and returns the next deadline.
    init(on loop: any EventLoop, expire: @escaping (NIODeadline) -> NIODeadline?) {
        self.loop = loop
        self.expire = expire
    }

    /// Sets the timer, unless it is already set for an earlier deadline.
    func arm(at deadline: NIODeadline) {
        if let wakeUpAt, wakeUpAt <= deadline { return }
        wakeUpAt = deadline
        loop.assumeIsolated().scheduleTask(deadline: deadline) { [weak self] in
            guard let self, self.wakeUpAt == deadline else { return }
            self.wakeUpAt = nil
            if let next = self.expire(.now()) { self.arm(at: next) }
        }
    }
}
