package import JobModel
package import ClusterState
import Dispatch
package import Placement
package import Queueing
import Replication
import ServiceLifecycle
import Synchronization
import Waiting

/// Estimates when queued jobs will start, by simulating the queue.
///
/// It has its own copy of the scheduler, so that a query never delays a placement. A follower keeps that copy up to
/// date if there are many jobs, so that it can accept and place jobs as soon as it is elected.
package actor StartEstimator: Service {
    /// The maximum age of an estimate.
    private static let ageLimit = Duration.seconds(10)
    /// Up to this many queued jobs, a forecast is cheap enough to compute for each query.
    private static let shortQueueLimit = 200
    /// With more live jobs, or many nodes, a forecast may take so long that no query waits for it.
    private static let largeJobCount = 250_000
    /// In such a cluster, the least ratio of the time between forecasts to the time that one takes.
    private static let largeIntervalFactor = 20
    /// From this many live jobs, followers keep their scheduler up to date.
    private static let preloadedJobCount = 10_000
    private static let preloadInterval = Duration.seconds(5)
    /// How long such a follower postpones forecasts after its election, since workers need its CPU to reconnect.
    private static let takeoverDuration = Duration.seconds(30)

    private nonisolated let executor = DedicatedExecutor(name: "godwit-estimates")
    /// Runs this actor outside the cooperative thread pool, because reading a long queue takes seconds.
    package nonisolated var unownedExecutor: UnownedSerialExecutor { unsafe executor.asUnownedSerialExecutor() }

    private let replica: Replica
    private let hub: ChangeHub
    private let now: @Sendable () -> Timestamp
    private var scheduler = Scheduler()
    /// A follower's copy of `scheduler`, with which placement begins after an election.
    private nonisolated let preloaded = Mutex<Scheduler?>(nil)
    private var preloadTime: ContinuousClock.Instant?
    private var suspects: Set<NodeID> = []
    private var forecast = Forecast()
    private var forecastTime: ContinuousClock.Instant?
    private var forecastDuration = Duration.zero
    private var isLarge = false
    private var forecastTask: Task<Void, Never>?
    /// The estimates that were given at submission, for jobs that the forecast does not include yet.
    private var submissionEstimates: [JobID: Estimate] = [:]
    /// Limits the simulations run for submissions to 5 % of wall-clock time.
    ///
    /// Each simulation advances this instant by 20 times its own duration.
    private var budgetUsedUntil = ContinuousClock.now

    init(replica: Replica, hub: ChangeHub, now: @escaping @Sendable () -> Timestamp) {
        self.replica = replica
        self.hub = hub
        self.now = now
    }

    /// Keeps the forecast up to date while this node is the leader and jobs are queued.
    package nonisolated func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            let subscription = hub.subscribe()
            defer { subscription.end() }
            for await _ in subscription.changes {
                repeat {
                    _ = subscription.takeChangedJobs()
                    // This is frequent enough to learn the run times of tasks before they are archived.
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
            await preload()
            return false
        }
        await syncScheduler()
        if let preloadTime, preloadTime.duration(to: .now) < Self.takeoverDuration { return true }
        await refresh(after: Self.ageLimit * 0.7)
        return scheduler.waitingCount > Self.shortQueueLimit
    }

    private func preload() async {
        if let preloadTime, preloadTime.duration(to: .now) < Self.preloadInterval { return }
        guard !Task.isCancelled, await replica.leadingTerm == nil else { return }
        let state = await replica.state
        // Placement waits for this lock, which is quicker than loading all jobs itself.
        preloaded.withLock { copy in
            // Releasing the copy first lets the scheduler change in place.
            copy = nil
            guard state.liveJobCount >= Self.preloadedJobCount, !state.isView else {
                if preloadTime != nil { scheduler = Scheduler() }
                preloadTime = nil
                return
            }
            scheduler.sync(to: state, now: now())
            copy = scheduler
            preloadTime = .now
        }
    }

    /// The scheduler that this node has kept up to date as a follower, if any.
    nonisolated func takePreloadedScheduler() -> Scheduler? { preloaded.withLock { exchange(&$0, with: nil) } }

    /// Simulates the submission of a job; `isThorough` allows as much work as a whole forecast.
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
        // Admission of a deadline depends on the estimate, so such a job is always simulated.
        let simulates = budgetUsedUntil < began + .seconds(2) || job.objective != nil
        let result = scheduler.quickDryRun(of: job, by: user, limit: simulates ? Scheduler.submissionQueueLimit : 0)
        if simulates { budgetUsedUntil = max(budgetUsedUntil, began) + began.duration(to: .now) * 20 }
        return result
    }

    /// Runs admission control for an array's deadline, counting machines that autoscaling would start.
    ///
    /// See `Placement.admission(ofArray:)`.
    package func admission(ofArray submission: Submission, mayGuarantee: Bool) async -> AdmissionSummary? {
        guard submission.specification.array != nil, submission.specification.objective != nil else { return nil }
        let state = await replica.state
        let suspects = suspects
        let now = now()
        return await Self.inBackground {
            Placement.admission(
                ofArray: submission,
                mayGuarantee: mayGuarantee,
                in: state,
                suspects: suspects,
                now: now
            )
        }
    }

    /// Runs admission control for the deadline of a whole array or workflow; nil if the first job has none.
    package func sharedVerdict(on submissions: [Submission]) async -> AdmissionSummary? {
        let state = await replica.state
        guard submissions.first?.specification.objective != nil else { return nil }
        let admission = SharedAdmission(state: state, suspects: suspects, now: now())
        return await Self.inBackground { admission.verdict(onSubmitting: submissions) }
    }

    /// Runs admission control for a changed objective, or throws if the change does not apply to the job.
    package func verdict(after update: ObjectiveChange) async throws -> AdmissionSummary? {
        let state = await replica.state
        let result: Result<AdmissionSummary?, any Error> = await Self.inBackground { [suspects] in
            Result { try update.admission(in: state, suspects: suspects) }
        }
        return try result.get()
    }

    /// Completes a forecast for a cluster; for a deadline this may simulate autoscaling and arrays.
    package func completedForecast(
        _ forecast: SubmissionForecast,
        for job: JobSpecification,
        by user: UserID
    ) async -> SubmissionForecast {
        let state = await replica.state
        let suspects = suspects
        let now = now()
        @Sendable func complete() -> SubmissionForecast {
            var forecast = forecast
            forecast.reviseVerdict(for: job, by: user, in: state, suspects: suspects, now: now)
            return forecast
        }
        return job.objective == nil ? complete() : await Self.inBackground(complete)
    }

    /// Refuses commands that would break the admitted deadline of another job.
    ///
    /// Hold the controller's admission lock from now until the commands are proposed. `outcome` and `remedy` begin
    /// and end the refusal's message.
    package func requireDeadlinesKept(by commands: [Command], outcome: String, remedy: String) async throws {
        await syncScheduler()
        guard let conflict = await Self.inBackground({ [scheduler] in scheduler.admittedJob(brokenBy: commands) })
        else {
            return
        }
        guard await replica.visibility.includes(conflict.admittedJob) else {
            throw Refusal(
                .conflict,
                "\(outcome): the admitted deadline of another user's job depends on resources that this would use. "
                    + "\(remedy), or try again later."
            )
        }
        let admittedName = conflict.admittedJob.specification.name
        let cause = conflict.cause.specification.name
        let alternative =
            conflict.admittedJob.state == .queued
            ? "first run `godwit job hold \(admittedName)`" : "wait for the end of '\(admittedName)'"
        throw Refusal(
            .conflict,
            "\(outcome): the admitted deadline of '\(admittedName)' depends on resources that '\(cause)' would use. "
                + "\(remedy), or \(alternative)."
        )
    }

    /// Records the estimate that a submitter was given, so that a later delay can be reported.
    package func recordEstimate(_ estimate: Estimate, for job: JobID) {
        if submissionEstimates.count < 100_000 { submissionEstimates[job] = estimate }
    }

    /// The estimates of jobs or arrays; nil for those that are not queued.
    package func estimates(of jobs: [JobID]) async -> [Estimate?] {
        await syncScheduler()
        let isShort = scheduler.waitingCount <= Self.shortQueueLimit && !isLarge
        if isShort { await forecastTask?.value }
        await refresh(after: isShort ? .zero : Self.ageLimit)
        return jobs.map { forecast[$0] ?? submissionEstimates[$0] }
    }

    /// Why jobs or arrays in the queue wait, as of the last estimates.
    package func reasons(for jobs: [JobID]) -> [WaitReason?] { scheduler.waitReasons(for: jobs) }

    private func syncScheduler() async {
        let state = await replica.state
        isLarge = state.liveJobCount > Self.largeJobCount || state.nodeCount > SchedulingQueue.samplingThreshold
        scheduler.sync(to: state, suspects: suspects, now: now())
    }

    private func refresh(after age: Duration) async {
        let age = isLarge ? max(age, forecastDuration * Self.largeIntervalFactor) : age
        if let forecastTime, forecastTime.duration(to: .now) < age { return }
        forecastTask =
            forecastTask
            ?? Task(name: "queue.forecast") {
                // Treat suspect nodes as healthy, because they recover or are declared lost within seconds.
                suspects = []
                let starts = submissionEstimates.mapValues { $0.start ?? .infinity }
                await syncScheduler()
                let began = ContinuousClock.now
                let simulator = scheduler.makeSimulator()
                let earlier = forecast
                forecast = await Self.inBackground {
                    var forecast = Forecast(simulator)
                    forecast.findOvertakers(since: earlier, announced: starts)
                    return forecast
                }
                for job in starts.keys { submissionEstimates[job] = nil }
                forecastTime = began
                forecastDuration = began.duration(to: .now)
                forecastTask = nil
            }
        if !isLarge { await forecastTask?.value }
    }

    /// Runs a long computation outside the cooperative thread pool.
    private static func inBackground<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in
            DispatchQueue.global(qos: .utility).async { continuation.resume(returning: work()) }
        }
    }
}
