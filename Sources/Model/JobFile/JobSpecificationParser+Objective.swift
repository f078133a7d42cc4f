import JobModel

// The key `objective`: a job's work and its deadline.
extension JobSpecificationParser {
    /// The keys of `objective` that declare how much work the job has; without them, the cluster estimates the amount.
    private static let workKeys = ["cpuTime", "runTime", "iterations", "iterationTime", "startOverhead"]

    mutating func objective(in root: DocumentMapping) {
        guard let node = root["objective"], let mapping = reader.mapping(node, path: "objective") else { return }
        guard job.service == nil else {
            refuse(mapping, keys: ["runTime"], "belongs to a job; a service runs until it is removed")
            let target = scalingTarget(mapping)
            job.service?.target = target
            return
        }
        refuse(mapping, keys: Self.targetKeys, "belongs to a service; a job has cpuTime and deadline")
        if let node = mapping["deadline"], Self.workKeys.allSatisfy({ mapping[$0] == nil }) {
            let frame = deadline(node)
            job.objective = frame.map { .deadline(frame: $0) }
            return
        }
        guard job.gang == nil, mapping["runTime"] == nil else { return runTimeObjective(mapping) }
        job.objective = objective(node, mapping)
    }

    private mutating func objective(_ node: DocumentNode, _ mapping: DocumentMapping) -> JobSpecification.Objective? {
        let resources = invalidKeys.contains("resources") ? nil : job.resources
        switch (mapping["cpuTime"], mapping["iterations"]) {
        case (let cpuTime?, nil):
            refuse(
                mapping,
                keys: ["iterationTime", "startOverhead"],
                "belongs to objective.iterations, not to objective.cpuTime"
            )
            return cpuTimeObjective(cpuTime, mapping, resources)
        case (nil, let iterations?):
            return iterationObjective(iterations, mapping)
        case (.some, .some):
            reader.report(
                node.position,
                "objective",
                "cpuTime and iterations are two kinds of objective; keep one of them"
            )
        case (nil, nil):
            reader.report(
                node.position,
                "objective",
                "write \(job.resources.gpus > 0 ? "runTime" : "cpuTime") and deadline, or iterations, iterationTime and deadline; "
                    + "a deadline alone is enough too"
            )
        }
        return nil
    }

    /// For error messages, example values of the keys that must accompany a key of `objective`; nil for other keys.
    static func companionKeyExample(of path: String, _ value: String) -> String? {
        let length = try? Duration(text: value)
        switch path {
        case "objective.cpuTime": return "deadline: \(exampleDeadline(for: length ?? .seconds(60), on: 1))"
        case "objective.iterations":
            let all = Duration.seconds(Int64(value) ?? 10)
            return "iterationTime: 1s, deadline: \(exampleDeadline(for: all, on: 1))"
        case "objective.iterationTime":
            return "iterations: 10, deadline: \(exampleDeadline(for: (length ?? .seconds(60)) * 10, on: 1))"
        default: return nil
        }
    }

    /// A deadline to suggest in messages: twice the run time that `amount` of CPU time needs on `vcpus`.
    private static func exampleDeadline(for amount: Duration, on vcpus: VCPUCount) -> String {
        let seconds = max(10, amount.inSeconds * 2 / max(0.01, vcpus.rawValue))
        if seconds >= 7200 { return "\(Int(saturating: (seconds / 3600).rounded(.up)))h" }
        return seconds >= 120 ? "\(Int((seconds / 60).rounded(.up)))m" : "\(Int(seconds.rounded(.up)))s"
    }

    mutating func refuse(_ mapping: DocumentMapping, keys: [String], _ why: String) {
        for key in keys {
            if let node = mapping[key] { reader.report(node.position, mapping.path(key), "\(key) \(why); remove it") }
        }
    }

    /// The allowed times from the submission to the deadline.
    private static let deadlineRange: ClosedRange<Duration> = .seconds(1) ... .seconds(10 * 365 * 86400)

    private mutating func cpuTimeObjective(
        _ node: DocumentNode,
        _ mapping: DocumentMapping,
        _ resources: JobSpecification.Resources?
    ) -> JobSpecification.Objective? {
        let amount = reader.duration(
            node,
            path: "objective.cpuTime",
            in: .milliseconds(1) ... .seconds(4096 * 365 * 86400)
        )
        let usable = resources.map { min($0.cpus, $0.cpuLimit ?? $0.cpus) } ?? 1
        let example = Self.exampleDeadline(for: amount ?? .seconds(60), on: usable)
        let frame = required(mapping, "deadline", "when the job must have had its CPU time", example) {
            $0.deadline($1)
        }
        guard let amount, let frame else { return nil }
        if let resources {
            let limit = resources.cpuLimit ?? resources.cpus
            let usableCPUs = min(resources.cpus, limit)
            let neededCPUs = amount.inSeconds / frame.inSeconds
            // Tolerate the division's rounding error.
            guard neededCPUs <= usableCPUs.rawValue * (1 + 1e-9) else {
                let key = limit < resources.cpus ? "resources.cpuLimit" : "resources.cpus"
                reader.report(
                    node.position,
                    "objective.cpuTime",
                    "impossible: \(amount.text) of CPU time within \(frame.text) needs \(VCPUCount(neededCPUs)) vCPUs, and the job can use "
                        + "at most \(usableCPUs); raise \(key) or the deadline, or lower cpuTime"
                )
                return nil
            }
        }
        return .cpuTime(amount: amount, frame: frame)
    }

    private mutating func iterationObjective(
        _ node: DocumentNode,
        _ mapping: DocumentMapping
    ) -> JobSpecification.Objective? {
        let count = reader.integer(node, path: "objective.iterations", in: 1...1_000_000)
        let expected = required(mapping, "iterationTime", "how long one iteration takes on one vCPU", "90s") {
            $0.reader.duration($1, path: "objective.iterationTime", in: .milliseconds(1) ... .seconds(365 * 86400))
        }
        let deadline = required(mapping, "deadline", "when all iterations must be done", "2h") { $0.deadline($1) }
        var overhead: Duration? = .zero
        if let node = mapping["startOverhead"] {
            overhead = reader.duration(node, path: "objective.startOverhead", in: .zero ... .seconds(86400))
        }
        guard let count, let expected, let overhead, let deadline else { return nil }
        return .iterations(count: count, expected: expected, startOverhead: overhead, deadline: deadline)
    }

    mutating func required<Value>(
        _ mapping: DocumentMapping,
        _ key: String,
        _ meaning: String,
        _ example: String,
        _ read: (inout Self, DocumentNode) -> Value?
    ) -> Value? {
        if let node = mapping[key] { return read(&self, node) }
        reader.report(mapping.position, mapping.path(key), "\(key) is missing: \(meaning); add \(key): \(example)")
        return nil
    }

    /// The message for a text that looks like a date and time but is invalid.
    private static func errorMessage(forDateTime text: String) -> String {
        let words = text.split { $0 == " " || $0 == "T" }
        guard let date = words.first, date.split(separator: "-").compactMap({ Int($0) }).count == 3 else {
            return "'\(text)' is neither a time such as 2027-12-19 18:00 nor a duration such as 90s or 1h30m"
        }
        if ParsedDateTime(text: "\(date) 00:00") == nil {
            return "'\(date)' is not a date; write one like 2027-12-19"
        }
        if words.count == 1 { return "'\(text)' has no time of day; write \(text) 18:00" }
        return
            "the time of '\(text)' cannot be read; write it like 18:00, and a time zone like +01:00 directly after it"
    }

    /// Reads a deadline (a duration, a time of day or a date), and returns the time from the submission until then.
    mutating func deadline(_ node: DocumentNode) -> Duration? {
        let path = "objective.deadline"
        if case .scalar(let text, _) = node.content, let time = TimeOfDay(text: text) {
            return deadline(at: time, position: node.position)
        }
        guard case .scalar(let text, _) = node.content, let written = ParsedDateTime(text: text) else {
            if case .scalar(let text, _) = node.content, text.contains(where: { "-/.:".contains($0) }),
                (try? Duration(text: text)) == nil
            {
                reader.report(node.position, path, Self.errorMessage(forDateTime: text))
                return nil
            }
            return reader.duration(node, path: path, in: Self.deadlineRange)
        }
        guard let moment = written.timestamp else {
            reader.report(
                node.position,
                path,
                "'\(text)' has no time zone; write \(written.text)Z for UTC, or \(written.text)+01:00 for one "
                    + "hour east of it"
            )
            return nil
        }
        let timeLeft = moment - now
        guard timeLeft <= Self.deadlineRange.upperBound else {
            reader.report(node.position, path, "\(text) is more than 10 years ahead; choose an earlier time")
            return nil
        }
        guard timeLeft >= .seconds(1) else {
            reader.report(
                node.position,
                path,
                "\(text) was \((.zero - timeLeft).text) ago; choose a later time or write a duration"
            )
            return nil
        }
        return timeLeft
    }
}
