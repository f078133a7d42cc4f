import JobModel
package import ControlMessages
import Methods

/// A job's history as prose: its submission, the events since then, and its current state.
package struct JobHistory {
    /// Who submitted the job, when, and with which deadline.
    package let opening: String
    /// Oldest first.
    package let steps: [HistoryStep]
    /// Paragraphs on what the job consumed, and on its state or its end.
    package private(set) var closing: [String]

    /// With `includesAll`, no decision is left out or merged with others.
    package init(_ reply: WireJobExplainReply, includesAll: Bool = false, style: Presentation) {
        var job = reply.job
        opening = style.opening(job)
        steps =
            includesAll
            ? reply.decisions.map { HistoryStep(decisions: [$0], message: $0.sentence) }
            : HistoryStep.steps(reply.decisions.filter { $0.isRelevant(to: reply.job) }, style: style)
        // A service or function is only the parent record of its containers, and uses no CPU time itself.
        closing = job.isServiceOrFunction && job.hasCounts ? [] : [style.usageSummary(reply)]
        if includesAll, !reply.checkpointRule.isEmpty { closing.append(oneLine(reply.checkpointRule)) }
        // The last step usually says why the job ended.
        if steps.last.map({ oneLine($0.message) }) == oneLine(job.message) { job.message = "" }
        if !closing.isEmpty || job.hasEnded { closing.append(style.ending(job)) }
        if job.condition == "atrisk", !job.hasEnded, job.parentID.isEmpty {
            closing.append("To allow it more time, run 'godwit job update \(printable(job.id)) --deadline TIME'.")
        }
        if !reply.cutOff.isEmpty, reply.cutOff != steps.last?.message { closing.append(oneLine(reply.cutOff)) }
    }
}

/// One step of a job's history: a single entry, or several of the same kind merged into one.
package struct HistoryStep: Equatable {
    /// The entries, oldest first.
    ///
    /// The list is never empty.
    var decisions: [WireDecision]
    /// The message of the decision, or a summary of several.
    package var message: String

    /// Seconds since 1970 of the first decision.
    package var time: Double { decisions.first?.timeUnixSeconds ?? 0 }
    var kind: String { decisions.first?.kind ?? "" }
    /// How the step is highlighted.
    package var tone: Presentation.Tone { Self.tone(kind) }

    /// Turns decisions into steps, merging more than three consecutive iterations or checkpoints into one.
    static func steps(_ decisions: [WireDecision], style: Presentation) -> [HistoryStep] {
        let mergeableKinds = [Decision.Kind.iterationCompleted.rawValue, Decision.Kind.checkpointed.rawValue]
        var steps: [HistoryStep] = []
        var run: [WireDecision] = []
        func endRun() {
            if run.count > 3 {
                steps.append(HistoryStep(decisions: run, message: summary(run, style)))
            } else {
                steps += run.map { HistoryStep(decisions: [$0], message: $0.sentence) }
            }
            run = []
        }
        for decision in withoutRefusedLimits(decisions) {
            if let first = run.first, first.kind != decision.kind || !mergeableKinds.contains(decision.kind) {
                endRun()
            }
            run.append(decision)
        }
        endRun()
        return steps
    }

    /// For a refused memory limit, keeps only the refusal, and drops the request and its reversal.
    private static func withoutRefusedLimits(_ decisions: [WireDecision]) -> [WireDecision] {
        var omittedIndices: Set<Int> = []
        for (index, refusal) in decisions.enumerated() {
            guard let limit = refusal.numbers["refusedMemoryBytes"] else { continue }
            let requestIndex = decisions[..<index].lastIndex {
                $0.isOnlyMemoryLimit && $0.numbers["memoryBytes"] == limit
            }
            if let requestIndex { omittedIndices.insert(requestIndex) }
            let next = index + 1
            if next < decisions.count, decisions[next].isOnlyMemoryLimit,
                decisions[next].numbers["memoryBytes"] == refusal.numbers["memoryBytes"]
            {
                omittedIndices.insert(next)
            }
        }
        return decisions.enumerated().filter { !omittedIndices.contains($0.offset) }.map(\.element)
    }

    private static func summary(_ run: [WireDecision], _ style: Presentation) -> String {
        let span = style.durationText((run.last?.timeUnixSeconds ?? 0) - (run.first?.timeUnixSeconds ?? 0))
        let last = oneLine(run.last?.sentence ?? "")
        if run.first?.kind == Decision.Kind.checkpointed.rawValue {
            return "\(run.count) checkpoints were taken within \(span). The last: \(last)"
        }
        let lengths = run.compactMap { $0.numbers["iterationSeconds"] }
        let range = lengths.min().flatMap { low in lengths.max().map { (low, $0) } }
        let durationText = range.map { ", each in \(style.durationText($0)) to \(style.durationText($1))" } ?? ""
        return "\(run.count) iterations were completed within \(span)\(durationText). The last: \(last)"
    }
}

extension WireDecision {
    /// Whether this entry is a CPU reallocation that the scheduling policy made, rather than a user.
    package var isPolicyResize: Bool { kind == Decision.Kind.resized.rawValue && numbers["previousVCPUs"] != nil }

    /// Whether this entry changes only the memory limit.
    fileprivate var isOnlyMemoryLimit: Bool {
        kind == Decision.Kind.resized.rawValue && numbers["memoryBytes"] != nil && numbers["cpuLimitVCPUs"] == nil
            && numbers["heldVCPUs"] == nil
    }

    /// Whether the entry belongs in the short history.
    ///
    /// Three kinds are omitted: the frequent CPU reallocations, which the closing summary covers; reports on memory
    /// paging after a restore, which are `restored` entries without a `generation`; and the admission of a job without
    /// a deadline.
    package func isRelevant(to job: WireJobSummary) -> Bool {
        switch Decision.Kind(rawValue: kind) {
        case .resized: !isPolicyResize
        case .restored: numbers["generation"] != nil
        // An admission with a cause other than `noDeadline` is kept, because it explains why the job waited.
        case .admitted: job.hasDeadline || cause.code != .noDeadline
        default: true
        }
    }
}

extension Presentation {
    /// Says which nodes' samples are missing from the figure; empty if none are.
    package func missingSamples(_ reply: WireJobExplainReply) -> String {
        guard let last = reply.silentNodes.last else { return "" }
        let names = (reply.silentNodes.dropLast().map(printable).joined(separator: ", "), printable(last))
        let who = names.0.isEmpty ? names.1 : "\(names.0) and \(names.1)"
        let isOne = reply.silentNodes.count == 1
        return
            "\(who) \(isOne ? "does" : "do") not answer, so what was measured there is missing from the figure; draw it again when "
            + "\(isOne ? "the node is" : "they are") back"
    }

    /// How long after the submission: `+41.2 s`, `+3 min 20 s`.
    package func elapsed(_ seconds: Double) -> String {
        let size = abs(seconds)
        // Show tenths of a second below 100 s, because early decisions are often less than a second apart.
        let text = size < 99.95 ? "\(size.text(decimals: 1)) s" : durationText(size)
        return size < 0.05 ? "+0 s" : "\(seconds < 0 ? "-" : "+")\(text)"
    }

    fileprivate func opening(_ job: WireJobSummary) -> String {
        let who = job.user.isEmpty ? "" : " by \(printable(job.user))"
        if job.isServiceOrFunction {
            let kindName = job.kind == "function" ? "Function" : "Service"
            let what = !job.hasCounts ? "Instance" : job.parentID.isEmpty ? kindName : "Version"
            let name = "\(what) \(printable(job.name)) (\(printable(job.id)))"
            return "\(name) was created\(job.hasCounts ? who : "") at \(timeText(job.submittedUnixSeconds))."
        }
        let what = job.kind.isEmpty ? "Job" : "\(job.kind == "iterative" ? "Iterative" : "Batch") job"
        var text = "\(what) \(printable(job.name)) (\(printable(job.id))) was submitted\(who) at "
        text += "\(timeText(job.submittedUnixSeconds))"
        if job.hasDeadline {
            let allowed = durationText(job.deadlineUnixSeconds - job.submittedUnixSeconds)
            text += " and has \(allowed), until \(absoluteTime(job.deadlineUnixSeconds))."
        } else {
            text += job.isMirrored ? ". A batch system runs it." : ". It has no deadline and uses idle CPU."
        }
        return text
    }

    /// A summary of the job's CPU use.
    fileprivate func usageSummary(_ reply: WireJobExplainReply) -> String {
        let job = reply.job
        if !job.usesClusterResources { return "Its CPU time is not measured; `godwit usage` has its core hours." }
        if job.hasCounts, job.consumedCpuSeconds == 0 { return "CPU time is counted for each of its jobs." }
        var sentences = ["It has consumed \(durationText(job.consumedCpuSeconds)) of CPU time"]
        if let lead = job.cpuSecondsAhead, !job.hasEnded {
            sentences[0] +=
                abs(lead) < 0.05
                ? ", as planned" : ", \(durationText(abs(lead))) \(lead > 0 ? "ahead of" : "behind") its plan"
        }
        let running = reply.samples.filter { $0.allocationVcpus > 0 }
        if let low = running.map(\.allocationVcpus).min(), let high = running.map(\.allocationVcpus).max() {
            let usage = averageUsage(reply.samples)
            sentences[0] +=
                abs(high - low) < 0.01
                ? "; its allocation was \(vcpus(high)) vCPUs all the time"
                : "; its allocation was between \(vcpus(low)) and \(vcpus(high)) vCPUs"
            if let usage { sentences[0] += ", its usage \(vcpus(usage)) on average" }
        }
        if job.totalIterations > 0 {
            sentences.append("\(job.completedIterations) of \(job.totalIterations) iterations are complete")
        }
        if job.checkpointCount > 0 {
            sentences.append(
                "\(count(job.checkpointCount, "good checkpoint")) \(job.checkpointCount == 1 ? "is" : "are") kept"
            )
        }
        return sentences.joined(separator: ". ") + "."
    }

    /// The time-weighted mean of the CPU usage.
    ///
    /// Weights are needed because the samples are unevenly spaced.
    private func averageUsage(_ samples: [WireSample]) -> Double? {
        guard let first = samples.first, let last = samples.last, last.timeUnixSeconds > first.timeUnixSeconds else {
            return nil
        }
        var area = 0.0
        for (before, after) in zip(samples, samples.dropFirst()) {
            area += after.usageVcpus * (after.timeUnixSeconds - before.timeUnixSeconds)
        }
        return area / (last.timeUnixSeconds - first.timeUnixSeconds)
    }

    /// The job's current state, or how it ended.
    package func ending(_ job: WireJobSummary) -> String {
        if job.hasEnded {
            let end = job.endedUnixSeconds
            var text = "It \(job.state == "cancelled" ? "was cancelled" : job.state) at \(timeText(end))"
            if job.hasDeadline, job.state == "completed" {
                let margin = job.deadlineUnixSeconds - end
                text +=
                    margin >= 0
                    ? ", \(durationText(margin)) before its deadline" : ", \(durationText(-margin)) after its deadline"
            }
            let reason = oneLine(job.state == "completed" ? job.warningText : job.message)
            return text + "." + (reason.isEmpty ? "" : " \(reason)")
        }
        var text = job.state == "unknown" ? "Its state is unknown" : "It is \(printable(job.state))"
        if job.state == "running", !job.hasCounts, job.usesClusterResources {
            text += " with \(vcpus(job.allocationVcpus)) vCPUs"
        }
        if job.nodeSuspect { text += " as far as is known, but node \(printable(job.node)) does not answer" }
        // A predicted end in the past means that the job declared too little work.
        let isPredicted = job.predictedEndUnixSeconds > now
        if isPredicted, let slack = job.slack {
            let distance = slack >= 0 ? "\(durationText(slack)) before" : "\(durationText(-slack)) after"
            text += "; it is predicted to end at \(timeText(job.predictedEndUnixSeconds)), \(distance) its deadline"
        } else if isPredicted {
            text += "; it is predicted to end at \(timeText(job.predictedEndUnixSeconds))"
        }
        if job.hasEstimate { text += "; \(estimateText(job.estimate))" }
        let reason =
            job.state == "running" && !job.hasCounts ? "" : oneLine(job.hasEstimate ? job.waitsFor : job.explanation)
        return [text + ".", reason, oneLine(job.warningText)].filter { !$0.isEmpty }.joined(separator: " ")
    }
}

extension HistoryStep {
    /// The highlighting of a kind of history entry.
    package static func tone(_ kind: String) -> Presentation.Tone {
        switch Decision.Kind(rawValue: kind) {
        case .failed, .refused, .deadlineMissed, .deadlineAtRisk: .bad
        case .warned, .retried, .restarted: .warning
        case .completed, .deadlineMet, .deadlineSafe: .good
        case .checkpointed, .restored, .suspended, .adopted, .migrated, .preempted, .notified, .transferred: .notice
        default: .plain
        }
    }
}
