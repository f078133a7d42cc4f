package import JobModel

extension QoSController {
    /// Conditions, predictions and what is worth telling, for every job.
    mutating func report(_ situation: Situation, _ outcomes: inout [Outcome], isGoverned: [Bool]) {
        for index in situation.jobs.indices {
            let job = situation.jobs[index]
            if outcomes[index].work == nil, job.objective != nil {
                let width = memories[job.id]?.width ?? job.firstWidth(capacity: situation.capacity)
                outcomes[index].work = RemainingWork(
                    job,
                    width: width,
                    now: situation.now,
                    startingSince: memories[job.id]?.startingSince,
                    configuration: configuration
                )
            }
            guard var memory = memories[job.id] else { continue }
            outcomes[index].desired = desired(job, outcomes[index].work, situation.now)
            if isGoverned[index] { memory.predictedEnd = prediction(job, outcomes[index], situation) }
            outcomes[index].predictedEnd = memory.predictedEnd
            if let work = outcomes[index].work {
                judge(job, work, situation, &memory, &outcomes[index])
            }
            tell(job, situation, &memory, &outcomes[index])
            memories[job.id] = memory
        }
    }

    /// Whether a job that has ended met its deadline, with the time between them; nil for a job that had none.
    package static func verdict(
        on job: JobView,
        endedAt end: Timestamp
    ) -> (condition: JobCondition, decision: Decision)? {
        guard let deadline = job.deadline else { return nil }
        let slack = deadline - end
        let isMet = slack >= .zero
        let difference = Duration.seconds(abs(slack.inSeconds)).text
        let consumed = "it used \(job.consumed.text) of CPU time"
        return (
            isMet ? .met : .missed,
            Decision(
                time: end,
                job: job.id,
                kind: isMet ? .deadlineMet : .deadlineMissed,
                sentence: isMet
                    ? "It met its deadline with \(difference) to spare; \(consumed)."
                    : "It missed its deadline by \(difference); \(consumed).",
                numbers: [
                    .init(name: "slackSeconds", value: slack.inSeconds),
                    .init(name: "consumedCPUSeconds", value: job.consumed.inSeconds),
                ]
            )
        )
    }

    func finish(_ job: JobView, _ situation: Situation, _ outcome: Outcome) -> JobAllocation {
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
                amount: .seconds(Double(count) * (work?.speed?.cpu ?? 0)),
                frame: deadline
            )
        case nil: nil
        }
    }

    /// The end of a job that does not follow the plan: at the rate it has.
    private func prediction(_ job: JobView, _ outcome: Outcome, _ situation: Situation) -> Timestamp? {
        if job.policy == .paper, case .iterations(let count, let expected, let startOverhead, _) = job.objective {
            return PaperPolicy.predictedEnd(
                now: situation.now,
                remainingIterations: max(0, count - job.completedIterations),
                expected: expected,
                startOverhead: startOverhead
            )
        }
        guard let work = outcome.work, job.isRunning else { return nil }
        let rate = min(work.width, max(job.recentUsage?.rawValue ?? 0, outcome.allocation))
        return rate > 0.001 ? situation.now + .seconds(work.work(0.5) / rate) : nil
    }

    /// Sets the condition, and says when a deadline comes into danger, is safe again, or has passed.
    private func judge(
        _ job: JobView,
        _ work: RemainingWork,
        _ situation: Situation,
        _ memory: inout Memory,
        _ outcome: inout Outcome
    ) {
        let now = situation.now
        if work.left <= 0 {
            outcome.condition = .missed
            guard !memory.isMissTold else { return }
            memory.isMissTold = true
            outcome.decisions.append(
                Decision(
                    time: now,
                    job: job.id,
                    kind: .deadlineMissed,
                    sentence: "It has missed its deadline: \(consumedText(job))." + outsideText(job.id),
                    numbers: [.init(name: "consumedCPUSeconds", value: job.consumed.inSeconds)]
                )
            )
            return
        }
        if work.overrun > 0, !memory.isOverrunTold, job.policy == .deadline {
            memory.isOverrunTold = true
            outcome.decisions.append(
                Decision(
                    time: now,
                    job: job.id,
                    kind: .warned,
                    sentence: "It needs more than was declared: \(consumedText(job)), and it is still running. Up to"
                        + " \(Duration.seconds(work.most).text) of further CPU time is planned.",
                    numbers: [.init(name: "plannedCPUSeconds", value: work.most)]
                )
            )
        }
        let late = (memory.predictedEnd ?? now) - now > .seconds(work.left)
        let isDoubtful = memory.isSurrendered || (late && job.isRunning)
        if isDoubtful {
            memory.safeSince = nil
            let since = memory.riskSince ?? now
            memory.riskSince = since
            if !memory.isAtRisk, now - since >= configuration.riskDelay {
                memory.isAtRisk = true
                outcome.decisions.append(risk(job, work, situation, memory))
            }
        } else if !late, job.isRunning || memory.predictedEnd != nil {
            memory.riskSince = nil
            let since = memory.safeSince ?? now
            memory.safeSince = since
            if memory.isAtRisk, now - since >= configuration.riskDelay * 2 {
                memory.isAtRisk = false
                outcome.decisions.append(safe(job, work, situation, memory))
            }
        }
        if memory.isAtRisk {
            outcome.condition = .atRisk
        } else if job.policy == .deadline {
            outcome.condition = pace(job, work, memory, now)
        }
    }

    /// Remaining times are compared, not timestamps: the quotient of two dates is 1 whatever they are.
    private func pace(_ job: JobView, _ work: RemainingWork, _ memory: Memory, _ now: Timestamp) -> JobCondition {
        guard let end = memory.predictedEnd else { return .ontime }
        let ratio = work.left / max((end - now).inSeconds, 1e-3)
        if ratio > 1 + job.maxOverprogress { return .overprogress }
        return ratio < 1 ? .underprogress : .ontime
    }

    private func risk(_ job: JobView, _ work: RemainingWork, _ situation: Situation, _ memory: Memory) -> Decision {
        let remaining = work.work(0.5)
        let fastest = remaining / work.limit(0.5)
        let predicted = memory.predictedEnd.map { ($0 - situation.now).inSeconds } ?? work.left
        let isOutOfReach = fastest > work.left
        let overrun = Overrun(needed: isOutOfReach ? fastest : predicted, left: work.left)
        var sentence: String
        if isOutOfReach {
            sentence =
                "It will miss its deadline\(overrun.amount("at least")): even on the \(VCPUCount(work.limit(0.5))) vCPUs that it"
                + " can use, \(overrun.comparison)."
        } else if memory.isSurrendered, job.hasNoPromise == true {
            sentence = "It will probably miss its deadline\(overrun.amount("about")); that deadline was not admitted."
        } else if memory.isSurrendered {
            sentence =
                "It will miss its deadline\(overrun.amount("about")): this node cannot meet all deadlines, and the other jobs have"
                + " a higher weight or need less CPU (this job's weight is \(job.weight.text(decimals: 2)))."
        } else {
            sentence = "It may miss its deadline\(overrun.amount("about")): at its current pace, \(overrun.comparison)."
        }
        sentence += outsideText(job.id)
        return Decision(
            time: situation.now,
            job: job.id,
            kind: .deadlineAtRisk,
            sentence: sentence,
            numbers: [
                .init(name: "remainingCPUSeconds", value: remaining),
                .init(name: "deadlineSeconds", value: work.left),
                .init(name: "lateSeconds", value: max(0, (isOutOfReach ? fastest : predicted) - work.left)),
                .init(name: "weight", value: job.weight),
            ]
        )
    }

    private func safe(_ job: JobView, _ work: RemainingWork, _ situation: Situation, _ memory: Memory) -> Decision {
        let early = work.left - (memory.predictedEnd.map { ($0 - situation.now).inSeconds } ?? work.left)
        return Decision(
            time: situation.now,
            job: job.id,
            kind: .deadlineSafe,
            sentence:
                "It will be on time again, about \(Duration.seconds(early).text) early.",
            numbers: [
                .init(name: "remainingCPUSeconds", value: work.work(0.5)),
                .init(name: "deadlineSeconds", value: work.left),
                .init(name: "slackSeconds", value: early),
            ]
        )
    }

    /// What programs outside have to do with a late job, after a space; empty when that is less than a second.
    package func outsideText(_ job: JobID) -> String {
        let withheld = withheld(from: job)
        guard withheld >= .seconds(1) else { return "" }
        return " Programs outside Godwit took \(withheld.inSeconds.text(decimals: 0)) s of CPU time that it needed."
    }

    private func consumedText(_ job: JobView) -> String {
        switch job.objective {
        case .cpuTime(let amount, _):
            "it has used \(job.consumed.text) of the declared \(amount.text) of CPU time"
        case .iterations(let count, _, _, _):
            "\(job.completedIterations) of \(count) iterations are done"
        case nil: "it has used \(job.consumed.text) of CPU time"
        }
    }

    // MARK: Changes of allocation

    /// Tells a change of allocation when it is large, and not too soon after the last one.
    private func tell(_ job: JobView, _ situation: Situation, _ memory: inout Memory, _ outcome: inout Outcome) {
        if case .paper = outcome.cause { return }
        guard job.isRunning else { return }
        let told = memory.told
        let change = abs(outcome.allocation - (told ?? 0))
        if let told {
            let isLarge = change >= max(configuration.toldChange, configuration.toldFraction * told)
            let isSoon = memory.toldAt.map { situation.now - $0 < configuration.toldInterval } ?? false
            guard isLarge, situation.isChanged || !isSoon else { return }
        }
        memory.told = outcome.allocation
        memory.toldAt = situation.now
        let amount = VCPUCount(outcome.allocation)
        let verb: String
        if let told {
            verb = "\(outcome.allocation > told ? "Raised" : "Lowered") from \(VCPUCount(told)) to \(amount) vCPUs"
        } else {
            verb = "Starts with \(amount) vCPUs"
        }
        // The number before tells a change by the policy from one by a user.
        var numbers: [Decision.Number] = [
            .init(name: "previousVCPUs", value: told ?? 0), .init(name: "allocationVCPUs", value: outcome.allocation),
        ]
        if let work = outcome.work {
            numbers.append(.init(name: "remainingCPUSeconds", value: work.work(0.5)))
            numbers.append(.init(name: "deadlineSeconds", value: work.left))
            if let required = work.required { numbers.append(.init(name: "requiredVCPUs", value: required)) }
        }
        outcome.decisions.append(
            Decision(
                time: situation.now,
                job: job.id,
                kind: .resized,
                sentence: "\(verb): \(reason(job, outcome, situation)).",
                numbers: numbers
            )
        )
    }

    private func reason(_ job: JobView, _ outcome: Outcome, _ situation: Situation) -> String {
        switch outcome.cause {
        case .paper: return "the paper policy says so"
        case .pinned where job.isHeldForArray == true: return "the admitted deadline of its array needs them"
        case .pinned: return "it was set by hand"
        case .service where job.isStarting == true: return "it is starting"
        case .service:
            let guarantee = job.guarantee ?? .zero
            let isShort = outcome.allocation < guarantee.rawValue - 0.05
            return "its service is guaranteed \(guarantee) vCPUs"
                + (isShort ? ", but deadlines and other instances leave no more" : "")
        case .bestEffort(let held):
            let others =
                situation.jobs.contains { $0.guarantee != nil } ? "services and deadlines" : "jobs with deadlines"
            return
                "it has no deadline, and \(others) need \(VCPUCount(held)) of \(VCPUCount(situation.capacity)) vCPUs"
        case .surrendered where job.hasNoPromise == true:
            return "its deadline was not admitted, so it gets only idle CPU"
        case .surrendered: return "its deadline cannot be met together with the others, so it gets only idle CPU"
        case .overdue: return "its deadline has passed, so it gets only idle CPU"
        case .kept(let needed, let quantile):
            guard let work = outcome.work else { return "its deadline is kept" }
            let remaining = work.work(0.5)
            var text =
                "\(Duration.seconds(remaining).text) of CPU time is still to do in \(Duration.seconds(work.left).text)"
            let reserve = (work.work(quantile) / remaining - 1) * 100
            if reserve >= 1 { text += ", with \(reserve.text(decimals: 0)) % in reserve" }
            if outcome.allocation > needed + 0.05 {
                text += "; \(VCPUCount(needed)) would be enough, and the rest is spare capacity"
            } else if let limit = job.cpuLimit, outcome.allocation > limit.rawValue - 0.05 {
                text += "; its own CPU limit is \(limit) vCPUs"
            } else if outcome.allocation < (work.required ?? 0) - 0.05 {
                text += "; earlier deadlines go first"
            }
            return text
        }
    }
}
