import JobModel

// History events about a job's deadline. `predicted` is in seconds from now, and `withheld` is the CPU time that
// programs outside Godwit took from the job.
extension JobEvent {
    static func ended(slack: Duration, consumed: Duration) -> Self {
        let isMet = slack >= .zero
        let difference = Duration.seconds(saturating: abs(slack.inSeconds)).text
        let used = "it used \(consumed.text) of CPU time"
        return Self(
            isMet ? .deadlineMet : .deadlineMissed,
            isMet
                ? "It met its deadline with \(difference) to spare; \(used)."
                : "It missed its deadline by \(difference); \(used).",
            ["slackSeconds": slack.inSeconds, "consumedCPUSeconds": consumed.inSeconds]
        )
    }

    static func deadlinePassed(_ job: JobView, withheld: Duration) -> Self {
        Self(
            .deadlineMissed,
            "It has missed its deadline: \(consumedText(job))." + externalLoadText(withheld),
            ["consumedCPUSeconds": job.consumed.inSeconds]
        )
    }

    static func needsMoreThanDeclared(_ job: JobView, _ work: RemainingWork) -> Self {
        Self(
            .warned,
            "It needs more than was declared: \(consumedText(job)), and it is still running. Up to"
                + " \(Duration.seconds(saturating: work.maximumWork).text) of further CPU time is planned.",
            ["plannedCPUSeconds": work.maximumWork]
        )
    }

    static func deadlineAtRisk(
        _ job: JobView,
        _ work: RemainingWork,
        _ forecast: Forecast,
        in context: QoSController.Context,
        predicted: Double,
        isDeadlineDropped: Bool,
        withheld: Duration
    ) -> Self {
        let remaining = forecast.work
        let fastest = forecast.seconds
        let isOutOfReach = fastest > work.secondsLeft
        let overrun = Overrun(neededSeconds: isOutOfReach ? fastest : predicted, secondsLeft: work.secondsLeft)
        let sentence: String
        let isBoundByCPU = forecast.bottleneck == nil && !forecast.isMeasured && job.declaredRunTime == nil
        if isOutOfReach, !isBoundByCPU {
            sentence =
                "It will probably miss its deadline\(overrun.delayText("about")): at its measured speed, "
                + "\(overrun.comparisonText)."
        } else if isOutOfReach {
            sentence =
                "It will miss its deadline\(overrun.delayText("at least")): "
                + "even on the \(VCPUCount(forecast.rate)) vCPUs that it"
                + " can use, \(overrun.comparisonText)."
        } else if isDeadlineDropped, job.isUnadmitted == true {
            sentence =
                "It will probably miss its deadline\(overrun.delayText("about")); that deadline was not admitted."
        } else if isDeadlineDropped {
            sentence =
                "It will miss its deadline\(overrun.delayText("about")): this node cannot meet all deadlines, "
                + "and the other jobs have"
                + " a higher weight or need less CPU (this job's weight is \(job.weight.text(decimals: 2)))."
        } else {
            sentence =
                "It may miss its deadline\(overrun.delayText("about")): at its current pace, \(overrun.comparisonText)."
        }
        let late = max(0, (isOutOfReach ? fastest : predicted) - work.secondsLeft)
        let cause = forecast.bottleneck.map { " " + text(of: $0, job, context) } ?? ""
        return Self(
            .deadlineAtRisk,
            sentence + cause + externalLoadText(withheld),
            [
                "remainingCPUSeconds": remaining, "deadlineSeconds": work.secondsLeft, "lateSeconds": late,
                "weight": job.weight,
            ]
        )
    }

    static func limited(_ job: JobView, by bottleneck: Forecast.Bottleneck, in context: QoSController.Context) -> Self {
        var sentence = text(of: bottleneck, job, context) + " Other jobs get the CPU that it leaves."
        if case .waiting = bottleneck, case .cpuTime = job.objective, job.progress == nil, job.estimate == nil {
            sentence += " `objective.runTime` or `progress` predicts such a job better than its CPU time does."
        }
        return Self(.warned, sentence, ["consumedCPUSeconds": job.consumed.inSeconds])
    }

    private static func text(
        of bottleneck: Forecast.Bottleneck,
        _ job: JobView,
        _ context: QoSController.Context
    ) -> String {
        func uses(_ usage: Double, _ cause: String) -> String {
            // Without pressure stall information (PSI), waiting for CPU cannot be told from waiting for I/O.
            let isAmbiguous = job.cpuPressure == nil && context.externalVCPUs >= 0.25
            return
                "It uses only \(VCPUCount(usage)) of its \(VCPUCount(job.maximumVCPUs(capacity: context.capacity))) "
                + "vCPUs: "
                + cause + (isAmbiguous ? ", or programs outside Godwit slow it down." : ".")
        }
        switch bottleneck {
        case .stalled(let seconds): return "It has made no progress for \(Duration.seconds(saturating: seconds).text)."
        case .waiting(let usage): return uses(usage, "it waits, for example for I/O")
        case .threads(let usage) where usage <= 1.1: return uses(usage, "it seems to run one thread")
        case .threads(let usage): return uses(usage, "it has too few busy threads")
        }
    }

    static func deadlineSafe(_ work: RemainingWork, predicted: Double) -> Self {
        let early = work.secondsLeft - predicted
        return Self(
            .deadlineSafe,
            "It will be on time again, about \(Duration.seconds(saturating: early).text) early.",
            [
                "remainingCPUSeconds": work.work(quantile: 0.5), "deadlineSeconds": work.secondsLeft,
                "slackSeconds": early,
            ]
        )
    }

    static func externalLoadText(_ withheld: Duration) -> String {
        guard withheld >= .seconds(1) else { return "" }
        return " Programs outside Godwit took \(withheld.inSeconds.text(decimals: 0)) s of CPU time that it needed."
    }

    private static func consumedText(_ job: JobView) -> String {
        switch job.objective {
        case .cpuTime where job.declaredRunTime != nil: "it has run for \((job.runTime ?? .zero).text)"
        case .cpuTime(let amount, _):
            "it has used \(job.consumed.text) of the \(job.estimate == nil ? "declared" : "estimated") \(amount.text) of CPU time"
        case .iterations(let count, _, _, _):
            "\(job.completedIterations) of \(count) iterations are done"
        case .deadline, nil: "it has used \(job.consumed.text) of CPU time"
        }
    }
}

// Changes of a job's allocation.
extension JobEvent {
    /// `reportedAllocation` is the allocation that was last reported; nil at the start.
    static func allocationChanged(
        _ job: JobView,
        from reportedAllocation: Double?,
        to outcome: QoSController.Outcome,
        in context: QoSController.Context
    ) -> Self {
        let amount = VCPUCount(outcome.allocation)
        let verb: String
        if let reportedAllocation {
            verb =
                "\(outcome.allocation > reportedAllocation ? "Raised" : "Lowered") from \(VCPUCount(reportedAllocation)) to \(amount) vCPUs"
        } else {
            verb = "Starts with \(amount) vCPUs"
        }
        // The presence of `previousVCPUs` marks the change as made by the policy rather than by a user.
        var numbers: [Decision.Number] = [
            .init(name: "previousVCPUs", value: reportedAllocation ?? 0),
            .init(name: "allocationVCPUs", value: outcome.allocation),
        ]
        if let work = outcome.work {
            numbers.append(.init(name: "remainingCPUSeconds", value: work.work(quantile: 0.5)))
            numbers.append(.init(name: "deadlineSeconds", value: work.secondsLeft))
            if let required = work.requiredVCPUs { numbers.append(.init(name: "requiredVCPUs", value: required)) }
        }
        return Self(.resized, reason: nil, "\(verb): \(explanation(job, outcome, context)).", numbers: numbers)
    }

    private static func explanation(
        _ job: JobView,
        _ outcome: QoSController.Outcome,
        _ context: QoSController.Context
    ) -> String {
        switch outcome.cause {
        case .paper: return "the paper policy says so"
        case .pinned where job.isHeldForArray == true: return "the admitted deadline of its array needs them"
        case .pinned where job.isMember == true: return "its vCPUs are fixed"
        case .pinned: return "it was set by hand"
        case .service where job.isStarting == true: return "it is starting"
        case .service:
            let guarantee = job.guarantee ?? .zero
            let isShort = outcome.allocation < guarantee.rawValue - 0.05
            return "its service is guaranteed \(guarantee) vCPUs"
                + (isShort ? ", but deadlines and other instances leave no more" : "")
        case .bestEffort(let held):
            let others =
                context.jobs.contains { $0.guarantee != nil } ? "services and deadlines" : "jobs with deadlines"
            return
                "it has no deadline, and \(others) need \(VCPUCount(held)) of \(VCPUCount(context.capacity)) vCPUs"
        case .dropped where job.isUnadmitted == true:
            return "its deadline was not admitted, so it gets only idle CPU"
        case .dropped: return "its deadline cannot be met together with the others, so it gets only idle CPU"
        case .unestimated:
            return "its work is not known yet, so it gets its fair share and idle CPU, without a guarantee"
        case .overdue: return "its deadline has passed, so it gets only idle CPU"
        case .kept(let needed, let quantile):
            guard let work = outcome.work else { return "its deadline is kept" }
            let remaining = work.work(quantile: 0.5)
            var text =
                "\(Duration.seconds(saturating: remaining).text) of CPU time is still to do in \(Duration.seconds(saturating: work.secondsLeft).text)"
            let reserve = (work.work(quantile: quantile) / remaining - 1) * 100
            if reserve >= 1 { text += ", with \(reserve.text(decimals: 0)) % in reserve" }
            if outcome.allocation > needed + 0.05 {
                text += "; \(VCPUCount(needed)) would be enough, and the rest is spare capacity"
            } else if let limit = job.cpuLimit, outcome.allocation > limit.rawValue - 0.05 {
                text += "; its own CPU limit is \(limit) vCPUs"
            } else if outcome.allocation < (work.requiredVCPUs ?? 0) - 0.05 {
                text += "; earlier deadlines go first"
            }
            return text
        }
    }
}
