/// Exponential backoff: delays that double from `first` up to `maximum`.
///
/// Every Raft replica computes retry times with this type, so all releases must return the same delays.
package struct Backoff: Sendable, Equatable {
    package let first: Duration
    package let maximum: Duration
    private var attemptCount = 0

    package init(first: Duration, maximum: Duration) {
        self.first = first
        self.maximum = maximum
    }

    /// The same delay after every attempt.
    package static func constant(_ delay: Duration) -> Backoff { Backoff(first: delay, maximum: delay) }

    /// The delay after the given failed attempt; attempts count from 1, and a lower number gives no delay.
    package func delay(attempt: Int) -> Duration {
        guard attempt >= 1, first > .zero else { return .zero }
        var delay = first
        for _ in 1..<min(attempt, 64) where delay < maximum { delay += delay }
        return min(delay, maximum)
    }

    /// Counts a failed attempt, and returns the delay after it.
    package mutating func next() -> Duration {
        attemptCount += 1
        return delay(attempt: attemptCount)
    }
}
