import JobModel

/// Turns the results of one health check of one container into a verdict, and says when to check next.
struct HealthCheckTracker {
    enum Verdict: Equatable {
        case undecided
        case passing
        case failing(String)
    }

    enum Purpose { case readiness, liveness }

    let check: HealthCheck
    let purpose: Purpose
    private(set) var verdict: Verdict
    private var hasPassed: Bool
    private var failureCount = 0

    /// `hasPassed` is true if the container was ready before it was adopted or migrated.
    init(_ check: HealthCheck, for purpose: Purpose, hasPassed: Bool) {
        self.check = check
        self.purpose = purpose
        self.hasPassed = hasPassed
        verdict = hasPassed ? .passing : .undecided
    }

    /// Records the result of a check that began `age` after the container's start; nil is a pass.
    mutating func recordResult(_ failure: String?, age: Duration) {
        guard let failure else {
            verdict = .passing
            hasPassed = true
            failureCount = 0
            return
        }
        if !hasPassed, purpose == .readiness {
            // The instance is not ready either way. The verdict only tells users why a start is slow.
            if reportsFailure(age: age) { verdict = .failing(failure) }
            return
        }
        guard hasPassed || age >= check.startPeriod else { return }
        failureCount += 1
        if failureCount >= check.failures { verdict = .failing(failure) }
    }

    /// Whether a failed check is reported to users, given the time since the container's start.
    func reportsFailure(age: Duration) -> Bool {
        hasPassed || purpose == .liveness || age >= check.interval * (check.failures - 1)
    }

    /// The delay until the next check.
    ///
    /// Until the first readiness check passes, the delay is a twentieth of the container's age, so polling adds about
    /// 5% to a start.
    func nextDelay(age: Duration) -> Duration {
        guard purpose == .readiness, !hasPassed else { return check.interval }
        // Poll commands less often, because each one invokes the container runtime.
        let shortest: Duration = if case .command = check.probe { .milliseconds(100) } else { .milliseconds(4) }
        return min(check.interval, max(shortest, age / 20))
    }
}
