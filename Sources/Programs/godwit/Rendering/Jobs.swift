import Reports
import JobModel
import ControlMessages
import Methods

extension Presentation {
    /// Jobs as a table.
    func jobTable(_ jobs: [WireJobSummary]) -> [String] {
        jobs.isEmpty ? [] : table(of: jobs).lines(self)
    }

    /// The columns and rows of a job list.
    func table(of jobs: [WireJobSummary]) -> Table {
        var table = Table(columns: [
            .init(title: "NAME", minimumWidth: 10),
            .init(title: "ID", dropOrder: 5),
            .init(title: "STATE"),
            .init(title: "POSITION", isRightAligned: true, isOptional: true),
            .init(title: "START", isRightAligned: true, isOptional: true),
            .init(title: "PROGRESS", isRightAligned: true),
            .init(title: "VCPUS", isRightAligned: true, dropOrder: 0),
            .init(title: "USED", isRightAligned: true, dropOrder: 2),
            .init(title: "CPU TIME", isRightAligned: true, dropOrder: 4),
            .init(title: "DEADLINE", isRightAligned: true, dropOrder: 1, isOptional: true),
            .init(title: "SLACK", isRightAligned: true, isOptional: true),
            .init(title: "CONDITION", isOptional: true),
            .init(title: "NODE", minimumWidth: 6, dropOrder: 3, isOptional: true),
            .init(title: "AGE", isRightAligned: true, dropOrder: 6),
            .init(title: "ENDED", isRightAligned: true, dropOrder: 4, isOptional: true),
            .init(title: "NOTE", minimumWidth: 12, dropOrder: 7, isOptional: true),
        ])
        let emptyCell = Table.Cell(unknown)
        table.rows = jobs.map { job in
            let isPlaced = !job.hasCounts && JobState(rawValue: job.state)?.mayHaveContainer ?? false
            return [
                .init(job.name, .strong),
                .init(job.id, .faint),
                .init(job.stateText, job.stateTone),
                .init(job.hasEstimate ? String(job.estimate.position) : ""),
                .init(startCell(job.estimate)),
                job.progress >= 0 ? .init(percent(job.progress)) : emptyCell,
                isPlaced ? .init(vcpus(job.allocationVcpus)) : emptyCell,
                isPlaced && job.isMeasured ? .init(vcpus(job.usageVcpus)) : emptyCell,
                job.hasCounts ? emptyCell : .init(durationText(job.consumedCpuSeconds)),
                .init(job.hasDeadline ? relativeTime(to: job.deadlineUnixSeconds) : ""),
                .init(job.slack.map(durationText) ?? "", (job.slack ?? 0) < 0 ? .bad : .plain),
                .init(job.conditionText, job.conditionTone),
                .init(
                    job.memberNodes.count > 2
                        ? "\(job.memberNodes.count) nodes" : job.node + job.memberNodes.joined(separator: ",")
                ),
                .init(durationText(max(0, now - job.submittedUnixSeconds).rounded())),
                .init(job.endedUnixSeconds > 0 ? relativeTime(to: job.endedUnixSeconds) : ""),
                .init(
                    job.state == "running" && !job.hasCounts && job.warnings.isEmpty ? "" : message(job.note),
                    .faint
                ),
            ]
        }
        return table
    }

    /// Renders all details of one job, for `job show`.
    func jobDetail(_ reply: WireJobShowReply) -> [String] {
        let job = reply.job
        var lines = [jobTitle(job)]
        var fields = FieldList()
        fields.add("id", job.id)
        if job.number > 0 { fields.add("number", "\(job.number)") }
        let kind = [job.kind, job.policy.isEmpty ? "" : "policy \(job.policy)"].filter { !$0.isEmpty }
        fields.add("kind", kind.joined(separator: dot))
        // Leave out a message that only repeats the state, as in "running: Runs."
        let stateLine =
            job.message.isEmpty || job.hasPlainMessage
            ? job.stateText : "\(job.stateText): \(message(job.explanation))"
        fields.add("state", stateLine, job.stateTone)
        for warning in job.warnings {
            fields.add(warning == job.outputWarning ? "output" : "warning", oneLine(warning), .warning)
        }
        fields.add("queue position", estimateText(job.estimate))
        fields.add("node", job.node.isEmpty ? "" : job.node + dot + "incarnation \(job.incarnation)")
        if job.memberCount > 0 {
            fields.add(
                "members",
                "\(job.memberCount)" + (job.incarnation > 0 ? "\(dot)attempt \(job.incarnation)" : "")
            )
        }
        if reply.hasMigration {
            let migration = reply.migration
            let by = migration.by.isEmpty ? "" : " for \(migration.by)"
            let phase =
                switch migration.phase {
                case "preparing": "is being prepared on the destination"
                case "prepared": "is being dumped"
                case "handedOver": "is about to resume on the destination"
                default: "fetches its remaining memory (post-copy)"
                }
            fields.add(
                "move",
                "from \(migration.from) to \(migration.to)\(by) since "
                    + "\(timeText(migration.beganUnixSeconds))\(dot)\(phase)",
                .notice
            )
        }
        for tasks in reply.failedTasks {
            let indices = shortened(tasks.indices, to: 400, usesUnicode: usesUnicode)
            fields.add(printable(tasks.end), "\(count(tasks.count, "task")): \(indices)", .bad)
        }
        fields.add("next run", job.counts.nextTurnUnixSeconds > 0 ? timeText(job.counts.nextTurnUnixSeconds) : "")
        fields.add("address", job.address)
        addSchedulingOptions(of: job, to: &fields)
        fields.add("retries", job.retries > 0 ? String(job.retries) : "")
        fields.add("submitted", timeText(job.submittedUnixSeconds) + (job.user.isEmpty ? "" : " by \(job.user)"))
        fields.add("started", job.startedUnixSeconds > 0 ? timeText(job.startedUnixSeconds) : "")
        fields.add("ended", job.endedUnixSeconds > 0 ? timeText(job.endedUnixSeconds) : "")
        fields.add(job.hasEnded ? "exit" : "last exit", reply.exit)
        lines += fields.lines(self)

        var progress = FieldList()
        if job.progress >= 0 {
            let done = job.iterationText.isEmpty ? "" : "\(dot)iteration \(job.iterationText)"
            progress.add("progress", "\(bar(job.progress, width: 24)) \(percent(job.progress))\(done)")
        }
        progress.add("CPU time", job.hasCounts ? "" : cpuTimeText(job))
        if job.hasDeadline {
            progress.add("deadline", timeText(job.deadlineUnixSeconds))
            if !job.hasEnded, job.predictedEndUnixSeconds > 0 {
                progress.add("predicted end", timeText(job.predictedEndUnixSeconds))
            }
            if let slack = job.slack { progress.add("slack", durationText(slack), slack < 0 ? .bad : .plain) }
            progress.add("condition", job.conditionText, job.conditionTone)
        }
        if reply.hasAdmission {
            progress.add("admission", admissionText(reply.admission) + ": " + message(reply.admission.reason))
        }
        lines += [""] + progress.lines(self)
        let resources = job.hasCounts && !reply.hasUsed ? [] : resourceFields(reply).lines(self)
        if !resources.isEmpty { lines += [""] + resources }
        if !reply.members.isEmpty { lines += ["", paint("members", .strong)] + memberTable(reply.members) }
        if !reply.checkpoints.isEmpty {
            lines += ["", paint("checkpoints", .strong)] + checkpointTable(reply.checkpoints)
        }
        let decisions = reply.recentDecisions.filter { $0.isRelevant(to: job) }
        if !decisions.isEmpty {
            lines += ["", paint("latest decisions", .strong)] + decisionLines(decisions, showsJob: false)
        }
        return lines
    }

    private func memberTable(_ members: [WireJobSummary]) -> [String] {
        var table = Table(columns: [
            .init(title: "NAME", minimumWidth: 10),
            .init(title: "STATE"),
            .init(title: "NODE"),
            .init(title: "ADDRESS", dropOrder: 1, isOptional: true),
            .init(title: "CPU TIME", isRightAligned: true, dropOrder: 0),
            .init(title: "NOTE", minimumWidth: 12, dropOrder: 2, isOptional: true),
        ])
        table.rows = members.map { member in
            [
                .init(member.name), .init(member.stateText, member.stateTone), .init(member.node),
                .init(member.address),
                .init(durationText(member.consumedCpuSeconds)),
                .init(member.state == "running" ? "" : message(member.note), .faint),
            ]
        }
        return table.lines(self)
    }

    /// Renders a job's title line, for example `name · running · on time`.
    func jobTitle(_ job: WireJobSummary) -> String {
        var parts = [paint(printable(job.name), .strong), paint(printable(job.stateText), job.stateTone)]
        if !job.condition.isEmpty { parts.append(paint(printable(job.conditionText), job.conditionTone)) }
        return parts.joined(separator: dot)
    }

    private func resourceFields(_ reply: WireJobShowReply) -> FieldList {
        if reply.hasUsed { return usedResourceFields(reply) }
        let job = reply.job
        var fields = FieldList()
        if JobState(rawValue: job.state)?.mayHaveContainer ?? false, job.usesClusterResources {
            fields.add("allocation", allocationText(job))
        }
        if job.memoryBytes > 0 || reply.memoryPeakBytes > 0 {
            let limit = reply.memoryLimitBytes > 0 ? " of \(bytes(reply.memoryLimitBytes))" : ""
            let peak = reply.memoryPeakBytes > 0 ? ", at most \(bytes(reply.memoryPeakBytes)) so far" : ""
            fields.add("memory", "\(bytes(job.memoryBytes))\(limit)\(peak)")
        } else if reply.memoryLimitBytes > 0 {
            fields.add("memory", "limited to \(bytes(reply.memoryLimitBytes))")
        }
        addGPUUse(of: job, to: &fields)
        if reply.cpuPressure > 0 {
            fields.add("CPU pressure", "waited for CPU in \(percent(reply.cpuPressure)) of the time")
        }
        fields.add("throttled", reply.throttledSeconds > 0 ? durationText(reply.throttledSeconds) : "")
        if reply.hasSpeed, reply.speed.iterationsSeen > 0 {
            let fixed = reply.speed.fixedSeconds
            let divisible = reply.speed.divisibleCpuSeconds
            fields.add(
                "speed",
                "an iteration takes \(durationText(fixed)) + \(durationText(divisible)) / vCPUs, learned from "
                    + count(reply.speed.iterationsSeen, "iteration")
            )
        }
        return fields
    }

    /// Checkpoints as a table, oldest first.
    func checkpointTable(_ checkpoints: [WireCheckpoint]) -> [String] {
        var table = Table(columns: [
            .init(title: "GENERATION", isRightAligned: true),
            .init(title: "TAKEN"),
            .init(title: "STATE"),
            .init(title: "CPU TIME", isRightAligned: true, dropOrder: 0),
            .init(title: "FROZEN", isRightAligned: true),
            .init(title: "TOTAL", isRightAligned: true, dropOrder: 1),
            .init(title: "MEMORY", isRightAligned: true, dropOrder: 2),
            .init(title: "STORED", isRightAligned: true),
            .init(title: "NODE", minimumWidth: 6, dropOrder: 3),
        ])
        table.rows = checkpoints.map { checkpoint in
            [
                .init(String(checkpoint.generation)),
                .init(absoluteTime(checkpoint.takenUnixSeconds)),
                .init(checkpoint.state, checkpoint.state == "damaged" ? .bad : .plain),
                .init(durationText(checkpoint.cpuSeconds)),
                .init(durationText(checkpoint.frozenSeconds)),
                .init(durationText(checkpoint.totalSeconds)),
                .init(bytes(checkpoint.rawBytes)),
                .init(bytes(checkpoint.storedBytes)),
                .init(checkpoint.holders.isEmpty ? checkpoint.node : checkpoint.holders.joined(separator: ",")),
            ]
        }
        return table.lines(self)
    }

    /// Lists decisions with their times, wrapping each message with a hanging indent.
    func decisionLines(_ decisions: [WireDecision], showsJob: Bool) -> [String] {
        decisions.flatMap { decision in
            let time = absoluteTime(decision.timeUnixSeconds)
            let job = showsJob ? "\(printable(decision.jobName)): " : ""
            let textWidth = width.map { max(20, $0 - time.count - 4) }
            return wrapped(job + message(decision.sentence), to: textWidth).enumerated().map { index, part in
                let start = index == 0 ? paint(time, .faint) : String(repeating: " ", count: time.count)
                return "  \(start)  \(part)"
            }
        }
    }

    /// The output of `job submit`: where the job starts, and when it should finish.
    func submissionText(_ reply: WireJobSubmitReply) -> String {
        let name = paint(printable(reply.name), .strong)
        guard reply.waitsFor.isEmpty else {
            let reason = withoutFinalPeriod(message(reply.waitsFor))
            let plan = reply.admission.verdict == .feasibleAfterScaling ? "waits for a machine: " : ""
            return "\(name) \(plan)\(reason.prefix(1).lowercased())\(reason.dropFirst())"
                + (reply.estimate.startUnixSeconds > 0 ? "; \(estimateText(reply.estimate))" : "")
        }
        guard reply.missing.isEmpty else {
            let node = printable(reply.node)
            let path = printable(reply.missing)
            return "\(name) was submitted, but cannot start: node \(node) has no \(path)"
        }
        let place = reply.node.isEmpty ? "was submitted" : "starts on \(printable(reply.node))"
        let admission = reply.admission
        guard admission.deadlineUnixSeconds > 0 else { return "\(name) \(place); it has no deadline and uses idle CPU" }
        if admission.verdict == .bestEffort { return "\(name) \(place). \(message(admission.reason))" }
        let deadlineText =
            "its deadline, \(absoluteTime(admission.deadlineUnixSeconds)) "
            + "\(calendar.date(admission.deadlineUnixSeconds).zone)"
        let slack = admission.deadlineUnixSeconds - admission.predictedEndUnixSeconds
        guard admission.predictedEndUnixSeconds > 0, admission.verdict != .infeasible || slack < 0 else {
            return "\(name) \(place); it may miss \(deadlineText)"
        }
        return
            "\(name) \(place) and should be done \(durationText(abs(slack))) \(slack < 0 ? "after" : "before") "
            + "\(deadlineText)"
    }

    /// The output of `job plan`.
    func admissionLines(
        name: String,
        _ admission: WireAdmission,
        node: String,
        estimate: WireEstimate = .init()
    ) -> [String] {
        let tone: Tone =
            switch admission.verdict {
            case .feasible: .good
            case .feasibleAfterScaling: .warning
            case .infeasible: .bad
            case .bestEffort, .unspecified, .UNRECOGNIZED: .notice
            }
        var fields = FieldList()
        fields.add("why", message(admission.reason))
        fields.add("node", node)
        if estimate.startUnixSeconds > 0 { fields.add("queue position", estimateText(estimate)) }
        if admission.deadlineUnixSeconds > 0 {
            let time = absoluteTime(admission.deadlineUnixSeconds)
            let zone = calendar.date(admission.deadlineUnixSeconds).zone
            fields.add("deadline", "\(time) \(zone) (\(relativeTime(to: admission.deadlineUnixSeconds)))")
        }
        if admission.predictedEndUnixSeconds > 0 {
            fields.add("predicted end", timeText(admission.predictedEndUnixSeconds))
            if admission.deadlineUnixSeconds > 0 {
                let slack = admission.deadlineUnixSeconds - admission.predictedEndUnixSeconds
                fields.add("slack", durationText(slack), slack < 0 ? .bad : .plain)
            }
        }
        if admission.requiredVcpus > 0 {
            // A tiny need is rounded up, so that it does not read as none.
            let needed = vcpus(max(0.01, admission.requiredVcpus))
            let free = vcpus(admission.availableVcpus)
            fields.add("vCPUs", "\(needed) needed, \(free) available")
        }
        // The start time is unknown, so do not claim that the deadline will be met.
        let isWaiting =
            admission.verdict == .feasible && admission.deadlineUnixSeconds > 0
            && admission.predictedEndUnixSeconds == 0
        let verdictText = isWaiting ? "cannot start yet" : admissionText(admission)
        return [paint(printable(name), .strong) + dot + paint(verdictText, isWaiting ? .warning : tone)]
            + fields.lines(self)
    }
}
