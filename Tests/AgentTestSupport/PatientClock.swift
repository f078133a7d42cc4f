import Synchronization

/// Steady time for members under test, which goes on only while their tasks get their turn.
///
/// A machine that is busy with other things, or stands still, holds up all of them alike, so nobody misses a heartbeat
/// or loses a right to run for it. It is never ahead of real time.
final class PatientClock: Sendable {
    private let moment = Mutex(ContinuousClock.now)

    var now: ContinuousClock.Instant { moment.withLock(\.self) }

    init() {
        Task(name: "patient.clock") { [weak self] in
            var last = ContinuousClock.now
            // Behind all that was ready before it, each time.
            while let moment = self?.now {
                try? await Task.sleep(for: .milliseconds(2))  // polls: real time
                let now = ContinuousClock.now
                self?.moment.withLock { $0 = moment + min(last.duration(to: now), .milliseconds(10)) }
                last = now
            }
        }
    }
}
