import ClusterModel

/// Paces bulk transfers to one site.
///
/// The rate never exceeds the administrator's limit. When the link's heartbeats show queueing delay, the rate falls to
/// 70 % of the measured throughput. It grows again while there is no such delay.
package struct BulkPacer: Sendable {
    private static let tolerableQueueing = Duration.milliseconds(50)
    /// The bounds of the throttled rate, in bytes per second.
    private static let rateRange = 62_500.0...2e9
    /// The most unused sending time that may be made up in a burst when a timer fires late.
    private static let catchUpLimit = Duration.milliseconds(20)

    /// The administrator's rate limit, in bytes per second.
    package var limit: Double?
    /// The recent rate in bytes per second.
    package private(set) var measuredRate = 0.0
    private var throttledRate: Double?
    private var uncongestedCount = 0.0
    private var nextThrottling = Duration.zero
    private var nextSlot = Duration.zero
    private var sentBytes = 0

    package init() {}

    /// Reserves the next slot for up to `count` bytes, and returns how many may be sent and when.
    package mutating func reserve(_ count: Int, now: Duration) -> (count: Int, at: Duration) {
        let rate = min(limit ?? .infinity, throttledRate ?? .infinity)
        // Allow 5 ms worth of data at a time, but at least one packet (1400 bytes), so that streams share the link
        // evenly and without bursts.
        let count = rate.isFinite ? min(count, max(1400, Int(rate / 200))) : count
        sentBytes += count
        let start = max(nextSlot, now - Self.catchUpLimit)
        nextSlot = start + .seconds(Double(count) / rate)
        return (count, start)
    }

    /// Adjusts the rate to the queueing delay; call it once per heartbeat.
    package mutating func adjustRate(queueing: Duration, now: Duration) {
        measuredRate = 0.7 * measuredRate + 0.3 * Double(sentBytes) / LinkHealth.heartbeatInterval.inSeconds
        sentBytes = 0
        if queueing <= Self.tolerableQueueing {
            uncongestedCount += 1
            // Grows slowly near the rate that caused congestion, and then faster.
            throttledRate = throttledRate.flatMap {
                $0 < Self.rateRange.upperBound ? $0 * (1 + 0.002 * uncongestedCount) : nil
            }
        } else if measuredRate > Self.rateRange.lowerBound, now >= nextThrottling {
            throttledRate = max(Self.rateRange.lowerBound, 0.7 * min(measuredRate, throttledRate ?? measuredRate))
            // Do not throttle again before `nextThrottling`: until then, the measured delay reflects the old rate.
            uncongestedCount = 0
            nextThrottling = now + queueing + LinkHealth.heartbeatInterval * 3
        }
    }
}
