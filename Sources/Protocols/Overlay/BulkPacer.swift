import ClusterModel

/// How fast bulk goes to one site: within the limit, and slower when it makes beats wait on the line.
package struct BulkPacer: Sendable {
    private static let tolerableQueueing = Duration.milliseconds(50)
    /// Bytes per second.
    private static let range = 62_500.0...2e9
    /// What a late timer has missed may be made up for so long.
    private static let slack = Duration.milliseconds(20)

    /// Bytes per second that administrators allow.
    package var limit: Double?
    /// Bytes per second of late.
    package private(set) var flow = 0.0
    private var throttledRate: Double?
    private var uncongestedCount = 0.0
    private var nextThrottling = Duration.zero
    private var nextSlot = Duration.zero
    private var sent = 0

    package init() {}

    /// Takes the next turn for some of `count` bytes: how many, and from when on they may go.
    package mutating func reserve(_ count: Int, now: Duration) -> (count: Int, at: Duration) {
        let rate = min(limit ?? .infinity, throttledRate ?? .infinity)
        // Turns of 5 ms, so that streams share the line evenly and no burst fills it.
        let count = rate.isFinite ? min(count, max(1400, Int(rate / 200))) : count
        sent += count
        let start = max(nextSlot, now - Self.slack)
        nextSlot = start + .seconds(Double(count) / rate)
        return (count, start)
    }

    /// Takes in, once for each beat, how long beats wait on the line.
    package mutating func beat(queueing: Duration, now: Duration) {
        flow = 0.7 * flow + 0.3 * Double(sent) / LinkHealth.period.inSeconds
        sent = 0
        if queueing <= Self.tolerableQueueing {
            uncongestedCount += 1
            // Slowly near the rate that was too much, then ever faster.
            throttledRate = throttledRate.flatMap { $0 < Self.range.upperBound ? $0 * (1 + 0.002 * uncongestedCount) : nil }
        } else if flow > Self.range.lowerBound, now >= nextThrottling {
            throttledRate = max(Self.range.lowerBound, 0.7 * min(flow, throttledRate ?? flow))
            // Until then the beats tell of the old rate.
            uncongestedCount = 0
            nextThrottling = now + queueing + LinkHealth.period * 3
        }
    }
}
