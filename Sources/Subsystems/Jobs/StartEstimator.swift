package import JobModel
package import ClusterState
import Dispatch
package import Placement
package import Queueing
import Replication
import ServiceLifecycle

/// Tells when waiting jobs will start.
///
/// It has a scheduler of its own, so that no question holds up a start.
package actor StartEstimator: Service {
    /// No estimate is older.
    private static let ageLimit = Duration.seconds(10)
    /// Up to so many waiting jobs a forecast costs too little to be kept.
    private static let shortQueueLimit = 200

    private let replica: Replica
    private let hub: ChangeHub
    private let now: @Sendable () -> Timestamp
    private var scheduler = Scheduler()
    private var suspects: Set<NodeID> = []
    private var forecast = Forecast()
    private var forecastTime: ContinuousClock.Instant?
    private var forecasting: Task<Void, Never>?
    /// What was said at the submission of jobs that the forecast does not have yet.
    private var submissionEstimates: [JobID: Estimate] = [:]
    /// Until when the rehearsals for submissions have used up their twentieth of the time.
    private var budgetUsedUntil = ContinuousClock.now

    init(replica: Replica, hub: ChangeHub, now: @escaping @Sendable () -> Timestamp) {
        self.replica = replica
        self.hub = hub
        self.now = now
    }

    /// Keeps a forecast ready while this member leads and jobs wait.
    package nonisolated func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            let subscription = hub.subscribe()
            defer { subscription.end() }
            for await _ in subscription.changes {
                repeat {
                    _ = subscription.take()
                    // Often enough to learn from tasks before they leave the state.
                    try? await Task.sleep(for: .milliseconds(400))
                } while await updateForecast()
            }
        }
    }

    private func updateForecast() async -> Bool {
        guard !Task.isCancelled, await replica.leadingTerm != nil, await replica.state.jobCount(in: .queued) > 0 else {
            forecast = Forecast()
            forecastTime = nil
            submissionEstimates = [:]
            return false
        }
        await syncScheduler()
        await refresh(after: Self.ageLimit * 0.7)
        return scheduler.waitingCount > Self.shortQueueLimit
    }

    /// What would become of a job; `isThorough` spends the time of a whole forecast on its estimate.
    package func dryRun(
        of job: JobSpecification,
        by user: UserID,
        suspects: Set<NodeID>,
        isThorough: Bool
    ) async -> DryRun {
        self.suspects = suspects
        await syncScheduler()
        if isThorough {
            return await Self.inBackground { [scheduler] in
                var copy = scheduler
                return copy.dryRun(of: job, by: user, limit: Forecast.simulationLimit)
            }
        }
        let began = ContinuousClock.now
        // A deadline is admitted by its estimate, so that one is always rehearsed.
        let simulates = budgetUsedUntil < began + .seconds(2) || job.objective != nil
        let result = scheduler.dryRun(of: job, by: user, limit: simulates ? Scheduler.submissionLimit : 0)
        if simulates { budgetUsedUntil = max(budgetUsedUntil, began) + began.duration(to: .now) * 20 }
        return result
    }

    /// What the machines that would be started for an array do for its deadline; see `Placement.admission(ofArray:)`.
    package func admission(ofArray submission: Submission, mayPromise: Bool) async -> AdmissionSummary? {
        guard submission.specification.array != nil, submission.specification.objective != nil else { return nil }
        let state = await replica.state
        let suspects = suspects
        let now = now()
        return await Self.inBackground {
            Placement.admission(ofArray: submission, mayGuarantee: mayPromise, in: state, suspects: suspects, now: now)
        }
    }

    /// Completes a forecast for a cluster; that of a deadline may rehearse machines and arrays.
    package func completed(
        _ forecast: SubmissionForecast,
        for job: JobSpecification,
        by user: UserID
    ) async -> SubmissionForecast {
        let state = await replica.state
        let suspects = suspects
        let now = now()
        @Sendable func complete() -> SubmissionForecast {
            var forecast = forecast
            forecast.complete(for: job, by: user, in: state, suspects: suspects, now: now)
            return forecast
        }
        return job.objective == nil ? complete() : await Self.inBackground(complete)
    }

    /// Refuses commands that take what the admitted deadline of another job counts on.
    ///
    /// Ask in turn with admissions, and propose in the same turn. `outcome` and `remedy` begin and end the refusal.
    package func requireDeadlinesKept(by commands: [Command], outcome: String, remedy: String) async throws {
        await syncScheduler()
        guard let broken = await Self.inBackground({ [scheduler] in scheduler.admittedJob(brokenBy: commands) }) else { return }
        guard await replica.visibility.includes(broken.promise) else {
            throw Refusal(
                .conflict,
                "\(outcome): the admitted deadline of another user's job counts on what this would take or keep. "
                    + "\(remedy), or try again later."
            )
        }
        let admitted = broken.promise.specification.name
        let cause = broken.cause.specification.name
        let alternative =
            broken.promise.state == .queued
            ? "first run `godwit job hold \(admitted)`" : "wait for the end of '\(admitted)'"
        throw Refusal(
            .conflict,
            "\(outcome): the admitted deadline of '\(admitted)' counts on what '\(cause)' would take or keep. "
                + "\(remedy), or \(alternative)."
        )
    }

    /// Takes note of what a job was told, so that it can be said to slip.
    package func note(_ estimate: Estimate, for job: JobID) { if submissionEstimates.count < 100_000 { submissionEstimates[job] = estimate } }

    /// The estimates of jobs or arrays; nil for those that do not stand in line.
    package func estimates(of jobs: [JobID]) async -> [Estimate?] {
        await syncScheduler()
        let isShort = scheduler.waitingCount <= Self.shortQueueLimit
        if isShort { await forecasting?.value }
        await refresh(after: isShort ? .zero : Self.ageLimit)
        return jobs.map { forecast[$0] ?? submissionEstimates[$0] }
    }

    /// Why jobs or arrays in the queue wait, as of the last estimates.
    package func reasons(for jobs: [JobID]) -> [WaitReason?] { scheduler.reasons(for: jobs) }

    private func syncScheduler() async {
        let state = await replica.state
        scheduler.sync(at: state, suspects: suspects, now: now())
    }

    private func refresh(after age: Duration) async {
        if let forecastTime, forecastTime.duration(to: .now) < age { return }
        forecasting =
            forecasting
            ?? Task(name: "queue.forecast") {
                // A node that is doubted is back or lost within seconds.
                suspects = []
                let starts = submissionEstimates.mapValues { $0.start ?? .infinity }
                await syncScheduler()
                let began = ContinuousClock.now
                let rehearsal = scheduler.makeSimulator()
                let earlier = forecast
                forecast = await Self.inBackground {
                    var forecast = Forecast(rehearsal)
                    forecast.findOvertakers(since: earlier, announced: starts)
                    return forecast
                }
                for job in starts.keys { submissionEstimates[job] = nil }
                forecastTime = began
                forecasting = nil
            }
        await forecasting?.value
    }

    /// Computes on a thread that no task needs.
    private static func inBackground<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in
            DispatchQueue.global(qos: .utility).async { continuation.resume(returning: work()) }
        }
    }
}
