package import JobModel

extension QoSController {
    /// Computes each job's condition, predicted end and history events.
    mutating func report(_ context: Context, _ outcomes: inout [Outcome], isOutsidePlan: [Bool]) {
        for index in context.jobs.indices {
            let job = context.jobs[index]
            if outcomes[index].work == nil, job.objective != nil {
                let width = jobStates[job.id]?.width ?? job.initialParallelism(capacity: context.capacity)
                outcomes[index].work = RemainingWork(
                    job,
                    width: width,
                    now: context.now,
                    startingSince: jobStates[job.id]?.startingSince,
                    configuration: configuration
                )
            }
            guard var state = jobStates[job.id] else { continue }
            outcomes[index].desired = desired(job, outcomes[index].work, context.now)
            if isOutsidePlan[index] { state.predictedEnd = prediction(job, outcomes[index], context) }
            outcomes[index].predictedEnd = state.predictedEnd
            if let work = outcomes[index].work {
                updateCondition(job, work, context, &state, &outcomes[index])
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
            desired: outcome.desired,
            predictedEnd: outcome.predictedEnd,
            slack: slack,
            required: outcome.work?.required.map { VCPUCount($0) },
            speed: outcome.work?.speed,
            decisions: outcome.decisions
        )
    }

    private func desired(_ job: JobView, _ work: RemainingWork?, _ now: Timestamp) -> Duration? {
        switch job.objective {
        case .cpuTime(let amount, let frame):
            PaperPolicy.desired(now: now, start: job.submitted, amount: amount, frame: frame)
        case .iterations(let count, _, _, let deadline):
            PaperPolicy.desired(
                now: now,
                start: job.submitted,
                amount: .seconds(saturating: Double(count) * (work?.speed?.cpu ?? 0)),
                frame: deadline
            )
        case nil: nil
        }
    }

    /// Predicts the end of a pinned job or one under the published policy, from its current rate.
    private func prediction(_ job: JobView, _ outcome: Outcome, _ context: Context) -> Timestamp? {
        if job.policy == .paper, case .iterations(let count, let expected, let startOverhead, _) = job.objective {
            return PaperPolicy.predictedEnd(
                now: context.now,
                remainingIterations: max(0, count - job.completedIterations),
                expected: expected,
                startOverhead: startOverhead
            )
        }
        guard let work = outcome.work, job.isRunning else { return nil }
        let rate = min(work.width, max(job.recentUsage?.rawValue ?? 0, outcome.allocation))
        return rate > 0.001 ? context.now + .seconds(saturating: work.work(quantile: 0.5) / rate) : nil
    }

    /// Sets the condition, and reports when a deadline becomes at risk, is safe again, or has passed.
    private func updateCondition(
        _ job: JobView,
        _ work: RemainingWork,
        _ context: Context,
        _ state: inout JobState,
        _ outcome: inout Outcome
    ) {
        let now = context.now
        func note(_ event: JobEvent) { outcome.decisions.append(event.decision(for: job.id, at: now)) }
        if work.secondsLeft <= 0 {
            outcome.condition = .missed
            guard !state.isMissReported else { return }
            state.isMissReported = true
            note(.deadlinePassed(job, withheld: withheld(from: job.id)))
            return
        }
        if work.overrun > 0, !state.isOverrunReported, job.policy == .deadline {
            state.isOverrunReported = true
            note(.needsMoreThanDeclared(job, work))
        }
        let late = (state.predictedEnd ?? now) - now > .seconds(saturating: work.secondsLeft)
        let predicted = state.predictedEnd.map { ($0 - now).inSeconds } ?? work.secondsLeft
        let looksLate = state.isDeadlineDropped || (late && job.isRunning)
        if looksLate {
            state.safeSince = nil
            let since = state.riskSince ?? now
            state.riskSince = since
            if !state.isAtRisk, now - since >= configuration.riskDelay {
                state.isAtRisk = true
                note(
                    .deadlineAtRisk(
                        job,
                        work,
                        predicted: predicted,
                        isDeadlineDropped: state.isDeadlineDropped,
                        withheld: withheld(from: job.id)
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
            outcome.condition = pace(job, work, state, now)
        }
    }

    /// Classifies progress by the time left until the deadline divided by the predicted remaining run time.
    ///
    /// Dividing absolute timestamps would always give about 1.
    private func pace(_ job: JobView, _ work: RemainingWork, _ state: JobState, _ now: Timestamp) -> JobCondition {
        guard let end = state.predictedEnd else { return .ontime }
        let ratio = work.secondsLeft / max((end - now).inSeconds, 1e-3)
        if ratio > 1 + job.maxOverprogress { return .overprogress }
        return ratio < 1 ? .underprogress : .ontime
    }

    /// A sentence, with a leading space, on the CPU time that outside programs took from a job; empty below a second.
    package func outsideText(_ job: JobID) -> String { JobEvent.outsideText(withheld(from: job)) }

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
            guard isLarge, context.isChanged || !isSoon else { return }
        }
        state.reportedAllocation = outcome.allocation
        state.reportedAt = context.now
        let event = JobEvent.allocationChanged(job, from: reportedAllocation, to: outcome, in: context)
        outcome.decisions.append(event.decision(for: job.id, at: context.now))
    }
}
