package import JobModel

extension QoSController {
    /// Computes each job's condition, predicted end and history events.
    mutating func report(_ context: Context, _ outcomes: inout [Outcome], isOutsidePlan: [Bool]) {
        for index in context.jobs.indices {
            let job = context.jobs[index]
            guard var state = jobStates[job.id] else { continue }
            outcomes[index].desiredCPUTime = desiredCPUTime(job, outcomes[index].work, context.now)
            if isOutsidePlan[index] { state.predictedEnd = prediction(job, outcomes[index], context) }
            if job.objective == nil { state.predictedEnd = nil }
            outcomes[index].predictedEnd = state.predictedEnd
            if let frame = job.objective?.timeToDeadline ?? job.unestimatedFrame, job.submitted + frame <= context.now {
                reportMiss(job, context, &state, &outcomes[index])
            } else {
                // The user may have moved the deadline.
                state.isMissReported = false
                reportLowUsage(job, context, &state, &outcomes[index])
                updateCondition(job, context, &state, &outcomes[index])
            }
            reportAllocation(job, context, &state, &outcomes[index])
            jobStates[job.id] = state
        }
    }

    /// Whether a finished job met its deadline, and the history entry that says so; nil if it had no deadline.
    package static func verdict(
        on job: JobView,
        endedAt end: Timestamp
    ) -> (condition: JobCondition, decision: Decision)? {
        guard let deadline = job.deadline else { return nil }
        let slack = deadline - end
        let event = JobEvent.ended(slack: slack, consumed: job.consumed)
        return (slack >= .zero ? .met : .missed, event.decision(for: job.id, at: end))
    }

    func finish(_ job: JobView, _ context: Context, _ outcome: Outcome) -> JobAllocation {
        let slack = outcome.predictedEnd.flatMap { end in job.deadline.map { $0 - end } }
        return JobAllocation(
            job: job.id,
            allocation: VCPUCount(outcome.allocation),
            condition: outcome.condition,
            desired: outcome.desiredCPUTime,
            predictedEnd: outcome.predictedEnd,
            slack: slack,
            required: outcome.work?.requiredVCPUs.map { VCPUCount($0) },
            speed: outcome.work?.speed,
            decisions: outcome.decisions
        )
    }

    private func desiredCPUTime(_ job: JobView, _ work: RemainingWork?, _ now: Timestamp) -> Duration? {
        switch job.objective {
        case .cpuTime where job.declaredRunTime != nil: nil
        case .cpuTime(let amount, let frame):
            PaperPolicy.desiredCPUTime(now: now, start: job.submitted, amount: amount, frame: frame)
        case .iterations(let count, _, _, let deadline):
            PaperPolicy.desiredCPUTime(
                now: now,
                start: job.submitted,
                amount: .seconds(saturating: Double(count) * (work?.speed?.cpu ?? 0)),
                frame: deadline
            )
        case .deadline, nil: nil
        }
    }

    /// Predicts the end of a job that is pinned or uses the `paper` policy, from its current CPU rate.
    private func prediction(_ job: JobView, _ outcome: Outcome, _ context: Context) -> Timestamp? {
        if job.policy == .paper, case .iterations(let count, let expected, let startOverhead, _) = job.objective {
            return PaperPolicy.predictedEnd(
                now: context.now,
                remainingIterations: max(0, count - job.completedIterations),
                expected: expected,
                startOverhead: startOverhead
            )
        }
        guard let forecast = outcome.forecast, job.isRunning else { return nil }
        let rate = min(forecast.rate, max(job.recentUsage?.rawValue ?? 0, outcome.allocation))
        return rate > 0 ? context.now + .seconds(saturating: forecast.work / rate) : nil
    }

    private func reportMiss(_ job: JobView, _ context: Context, _ state: inout JobState, _ outcome: inout Outcome) {
        outcome.condition = .missed
        guard !state.isMissReported else { return }
        state.isMissReported = true
        let event = JobEvent.deadlinePassed(job, withheld: withheldCPUTime(from: job.id))
        outcome.decisions.append(event.decision(for: job.id, at: context.now))
    }

    /// Reports once that a job with a deadline waits or has too few threads, even if its work is not estimated yet.
    private func reportLowUsage(_ job: JobView, _ context: Context, _ state: inout JobState, _ outcome: inout Outcome) {
        guard state.isBottleneckReported == nil, let speed = state.speed, outcome.forecast?.isStalled != true,
            let bottleneck = Forecast.lowUsageCause(of: job, speed: speed, capacity: context.capacity)
        else { return }
        state.isBottleneckReported = true
        let event = JobEvent.limited(job, by: bottleneck, in: context)
        outcome.decisions.append(event.decision(for: job.id, at: context.now))
    }

    /// Sets the condition before the deadline, and reports when the deadline becomes at risk or is safe again.
    private func updateCondition(_ job: JobView, _ context: Context, _ state: inout JobState, _ outcome: inout Outcome)
    {
        guard let work = outcome.work, let forecast = outcome.forecast else { return }
        let now = context.now
        func note(_ event: JobEvent) { outcome.decisions.append(event.decision(for: job.id, at: now)) }
        if work.overrun > 0, !state.isOverrunReported, job.policy == .deadline {
            state.isOverrunReported = true
            note(.needsMoreThanDeclared(job, work))
        }
        let late = (state.predictedEnd ?? now) - now > .seconds(saturating: work.secondsLeft)
        let predicted = state.predictedEnd.map { ($0 - now).inSeconds } ?? work.secondsLeft
        // Measurements can show that a job will be in time even without its guarantee.
        let isGivenUp = state.isDeadlineDropped && (late || !forecast.isMeasured)
        let isWithinError = forecast.isMeasured && predicted - work.secondsLeft < 0.04 * forecast.seconds
        let looksLate = (isGivenUp || (late && job.isRunning)) && !isWithinError
        // Wait longer before warning about a long job, because its speed fluctuates over longer periods.
        let settling = Duration.seconds(
            isGivenUp && !forecast.isMeasured ? 0 : min(60, (job.relativeDeadline ?? 0) / 30)
        )
        if looksLate {
            state.safeSince = nil
            let since = state.riskSince ?? now
            state.riskSince = since
            if !state.isAtRisk, now - since >= max(configuration.riskDelay, settling) {
                state.isAtRisk = true
                note(
                    .deadlineAtRisk(
                        job,
                        work,
                        forecast,
                        in: context,
                        predicted: predicted,
                        isDeadlineDropped: state.isDeadlineDropped,
                        withheld: withheldCPUTime(from: job.id)
                    )
                )
            }
        } else if !late, job.isRunning || state.predictedEnd != nil {
            state.riskSince = nil
            let since = state.safeSince ?? now
            state.safeSince = since
            if state.isAtRisk, now - since >= configuration.riskDelay * 2 {
                state.isAtRisk = false
                note(.deadlineSafe(work, predicted: predicted))
            }
        }
        if state.isAtRisk {
            outcome.condition = .atRisk
        } else if job.policy == .deadline {
            outcome.condition = forecast.isStalled ? .underprogress : progressCondition(job, work, state, now)
        }
    }

    /// Classifies progress by the time left until the deadline divided by the predicted remaining run time.
    ///
    /// The ratio uses durations from now, because the ratio of two absolute timestamps would always be about 1.
    private func progressCondition(
        _ job: JobView,
        _ work: RemainingWork,
        _ state: JobState,
        _ now: Timestamp
    ) -> JobCondition {
        // After its declared run time, the end of a job that reports no progress is only a guess.
        if let declared = job.declaredRunTime, job.progress == nil, job.runTime ?? .zero > declared {
            return .underprogress
        }
        guard let end = state.predictedEnd else { return .ontime }
        let ratio = work.secondsLeft / max((end - now).inSeconds, 1e-3)
        if ratio > 1 + job.maxOverprogress { return .overprogress }
        return ratio < 1 ? .underprogress : .ontime
    }

    /// A sentence, with a leading space, on the CPU time that outside programs took from a job; empty below a second.
    package func externalLoadText(_ job: JobID) -> String { JobEvent.externalLoadText(withheldCPUTime(from: job)) }

    // MARK: Changes of allocation

    /// Reports a change of allocation if it is large, and not too soon after the last report.
    private func reportAllocation(_ job: JobView, _ context: Context, _ state: inout JobState, _ outcome: inout Outcome)
    {
        if case .paper = outcome.cause { return }
        guard job.isRunning else { return }
        let reportedAllocation = state.reportedAllocation
        let change = abs(outcome.allocation - (reportedAllocation ?? 0))
        if let reportedAllocation {
            let isLarge =
                change
                >= max(configuration.minimumReportedChange, configuration.minimumReportedFraction * reportedAllocation)
            let isSoon = state.reportedAt.map { context.now - $0 < configuration.reportInterval } ?? false
            guard isLarge, context.hasJobSetChanged || !isSoon else { return }
        }
        state.reportedAllocation = outcome.allocation
        state.reportedAt = context.now
        let event = JobEvent.allocationChanged(job, from: reportedAllocation, to: outcome, in: context)
        outcome.decisions.append(event.decision(for: job.id, at: context.now))
    }
}
