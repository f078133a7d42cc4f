/// A token bucket that limits the bandwidth of a stream by telling the sender how long to wait after each chunk.
package struct ByteRateLimiter: Sendable, Equatable {
    /// The rate, or 0 for no limit.
    package let bytesPerSecond: Int64
    /// The size of the bucket, as time at the full rate.
    private let burst: Duration = .milliseconds(100)
    private var nextSendTime: ContinuousClock.Instant?

    /// Creates a limiter; a negative rate means no limit.
    package init(bytesPerSecond: Int64) { self.bytesPerSecond = max(0, bytesPerSecond) }

    /// Accounts for bytes that were sent, and returns how long to wait before sending more.
    package mutating func delay(after byteCount: Int, now: ContinuousClock.Instant) -> Duration {
        guard bytesPerSecond > 0 else { return .zero }
        let from = max(nextSendTime ?? now - burst, now - burst)
        let until = from + .seconds(Double(byteCount) / Double(bytesPerSecond))
        nextSendTime = until
        return max(.zero, now.duration(to: until))
    }

    /// The remaining time until the limiter has been idle for `idleTime`.
    ///
    /// The result is zero if the limiter has already been idle that long, or if the rate is unlimited.
    package func timeUntilIdle(for idleTime: Duration, now: ContinuousClock.Instant) -> Duration {
        guard bytesPerSecond > 0, let nextSendTime else { return .zero }
        return max(.zero, now.duration(to: nextSendTime + idleTime))
    }
}
