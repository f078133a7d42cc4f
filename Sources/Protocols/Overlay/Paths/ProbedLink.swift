import ClusterModel

/// One end of a UDP link between gateways, with its state, round trip and loss.
package struct ProbedLink: Sendable {
    /// The directions in which probes arrive.
    package enum State: String, Sendable {
        case silent
        /// This end receives the other end's probes, but its own probes do not arrive.
        case oneWay = "one way"
        case up
    }

    /// The number of silent probe periods after which the link is down.
    ///
    /// This tolerates random loss, which rarely drops six probes in a row. With a 20 ms probe period, it still lets
    /// traffic switch to another path before TCP's first retransmission.
    private static let timeoutInPeriods = 7
    /// The number of probes over which loss is averaged.
    private static let lossWindowProbes = 512.0
    private static let roundTripWindow = Duration.seconds(5)

    package private(set) var state = State.silent
    /// When the link last went up or down.
    package private(set) var since: Duration
    /// The local and remote address over which the other end's probes last arrived.
    package private(set) var hop: Hop?
    /// The share of the other end's probes that does not arrive.
    package private(set) var loss = 0.0
    var nextDiscoveryAt = Duration.zero

    private var probeNumber: UInt32 = 0
    private var last: (probe: PathMessage.Probe, at: Duration)?
    private var lastProbeOnHopAt = Duration.zero
    private var deadline = Duration.zero
    private var longestGap = (length: Duration.zero, until: Duration.zero)
    private var minimumRoundTrips: (present: Duration, before: Duration, until: Duration)?

    init(now: Duration) { since = now }

    /// The minimum recent round trip, which excludes queueing so that load does not change paths.
    package var roundTrip: Duration? { minimumRoundTrips.map { min($0.present, $0.before) } }

    mutating func makeProbe(periodMilliseconds: UInt8, now: Duration) -> PathMessage {
        probeNumber &+= 1
        var echo: UInt64 = 0
        if state != .silent, let last {
            echo = max(1, last.probe.sent &+ UInt64(clamping: (now - last.at).nanoseconds))
        }
        let sent = UInt64(clamping: now.nanoseconds)
        return .probe(.init(number: probeNumber, periodMilliseconds: periodMilliseconds, sent: sent, echo: echo))
    }

    /// Handles a received probe.
    ///
    /// If several address pairs work, the end for which `leads` is true keeps its current pair, and the other end uses
    /// whichever pair the probes arrive on.
    mutating func receive(_ probe: PathMessage.Probe, over arrivalHop: Hop, winsTies: Bool, now: Duration) {
        let period = Duration.milliseconds(Int(probe.periodMilliseconds))
        if hop == arrivalHop || !winsTies || state == .silent || now - lastProbeOnHopAt > period * 3 {
            hop = arrivalHop
            lastProbeOnHopAt = now
        }
        if let last, last.probe.echo != 0, probe.number != last.probe.number {
            if state == .up {
                for _ in 1..<min(32, probe.number &- last.probe.number) { loss += (1 - loss) / Self.lossWindowProbes }
                loss -= loss / Self.lossWindowProbes
            }
            // A link or machine that has stalled is likely to stall again, so the timeout grows.
            let gap = now - last.at
            if gap < .milliseconds(500), gap > longestGap.length || now > longestGap.until {
                longestGap = (gap, now + .seconds(60))
            }
        }
        last = (probe, now)
        deadline = now + max(period * Self.timeoutInPeriods, min(longestGap.length + period * 2, .milliseconds(300)))
        enter(probe.echo == 0 ? .oneWay : .up, now: now)
        guard state == .up else { return }
        let time = min(max(.microseconds(1), now - .nanoseconds(probe.echo)), .seconds(5))
        if let minimums = minimumRoundTrips, now < minimums.until {
            minimumRoundTrips?.present = min(minimums.present, time)
        } else {
            minimumRoundTrips = (time, minimumRoundTrips?.present ?? time, now + Self.roundTripWindow)
        }
    }

    /// Checks the timeout, not counting the time for which this process was stalled.
    mutating func tick(now: Duration, stallTime: Duration) {
        guard state != .silent else { return }
        deadline += stallTime
        // Wait 3 s longer on a one-way link, because a peer that receives no probes sends only one probe per second.
        if now >= deadline, state == .up || now >= deadline + .seconds(3) { enter(.silent, now: now) }
    }

    private mutating func enter(_ new: State, now: Duration) {
        if (new == .up) != (state == .up) { since = now }
        state = new
    }
}
