import NIO

/// A connection that `Keepalive` watches.
protocol KeepaliveConnection: AnyObject {
    var hasOpenCalls: Bool { get }
    func ping()
    /// Closes the connection, because the agent has not answered a ping.
    func abandonSilentAgent()
}

/// Pings an agent that has been silent for an interval, and gives it up after another one.
///
/// The timer runs only while calls are open, so an idle connection causes no wake-ups.
final class Keepalive {
    private let loop: any EventLoop
    private let interval: TimeAmount
    private weak let connection: (any KeepaliveConnection)?
    private var lastReadAt = NIODeadline.distantPast
    private var timer: Scheduled<Void>?

    init(_ connection: any KeepaliveConnection, on loop: any EventLoop, interval: TimeAmount) {
        self.connection = connection
        self.loop = loop
        self.interval = interval
    }

    func noteRead() { lastReadAt = loop.now }

    /// Starts the timer, unless it is running.
    func start() {
        if timer == nil { awaitRead(since: loop.now, hasPinged: false) }
    }

    func stop() {
        timer?.cancel()
        timer = nil
    }

    private func awaitRead(since start: NIODeadline, hasPinged: Bool) {
        timer = loop.assumeIsolated().scheduleTask(deadline: start + interval) { [weak self] () -> Void in
            self?.check(since: start, hasPinged: hasPinged)
        }
    }

    private func check(since start: NIODeadline, hasPinged: Bool) {
        guard let connection, connection.hasOpenCalls else { return stop() }
        if lastReadAt > start {
            awaitRead(since: lastReadAt, hasPinged: false)
        } else if hasPinged, lastReadAt < start {
            connection.abandonSilentAgent()
        } else {
            awaitRead(since: loop.now, hasPinged: true)
            connection.ping()
        }
    }
}
