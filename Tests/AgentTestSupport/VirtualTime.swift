import JobModel
import Synchronization

/// The time of a test: it stands still until the test moves it.
final class VirtualTime: Sendable {
    private let state = Mutex((moment: Timestamp(seconds: 1_700_000_000), steady: ContinuousClock.now))

    /// The wall clock.
    var now: Timestamp { state.withLock { $0.moment } }

    /// The clock that nobody can set.
    var steady: ContinuousClock.Instant { state.withLock { $0.steady } }

    func advance(_ duration: Duration) {
        state.withLock { $0 = ($0.moment + duration, $0.steady + duration) }
    }

    /// Sets the wall clock, as somebody does whose clock was wrong.
    func set(by duration: Duration) { state.withLock { $0.moment = $0.moment + duration } }
}
