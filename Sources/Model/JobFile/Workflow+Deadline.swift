package import JobModel

extension Workflow {
    /// The deadline of a whole workflow.
    package struct Deadline: Sendable, Equatable {
        /// The time until the deadline, counted from the submission or from the start of each scheduled run.
        package var timeToDeadline: Duration
        /// For a workflow with a schedule, the time of day that takes the place of ``timeToDeadline``.
        package var timeOfDay: TimeOfDay?

        /// The deadline in a specification; nil if it has none.
        package init?(of specification: JobSpecification) {
            guard let objective = specification.objective else { return nil }
            timeToDeadline = objective.timeToDeadline
            timeOfDay = specification.dailyDeadline
        }
    }
}

extension JobSpecificationParser {
    /// Reads a workflow's `objective.deadline`.
    mutating func deadline(ofWorkflow node: DocumentNode) -> Workflow.Deadline? {
        if let frame = deadline(node) { job.setDeadline(after: frame) }
        return Workflow.Deadline(of: job)
    }

    /// The time until a deadline that is given as a time of day.
    mutating func deadline(at time: TimeOfDay, position: SourcePosition) -> Duration? {
        if hasSchedule {
            job.dailyDeadline = time
            return .seconds(86400)
        }
        guard job.function == nil else {
            reader.report(
                position,
                "objective.deadline",
                "the deadline of a call counts from its arrival; write 1h or 90s"
            )
            return nil
        }
        guard time.offset != nil else {
            let remedy = "write \(time.text)Z for UTC, or \(time.text)+01:00 for one hour east of it"
            reader.report(position, "objective.deadline", "'\(time.text)' has no time zone; \(remedy)")
            return nil
        }
        return max(.seconds(1), time.next(after: now) - now)
    }
}

extension DocumentNode {
    /// The value of a key, if this is a mapping.
    func value(at key: String) -> DocumentNode? {
        guard case .mapping(let pairs) = content else { return nil }
        return pairs.first { $0.key.text == key && !$0.value.isNull }?.value
    }

    /// The mapping with a key replaced or added; any other node is returned as it is.
    func setting(_ key: String, to value: DocumentNode) -> DocumentNode {
        guard case .mapping(var pairs) = content else { return self }
        if let position = pairs.firstIndex(where: { $0.key.text == key }) {
            pairs[position].value = value
        } else {
            pairs.append((key: DocumentKey(text: key, position: self.position), value: value))
        }
        return DocumentNode(content: .mapping(pairs), position: self.position)
    }

    /// A job's document with `objective.deadline` set.
    func settingDeadline(to text: String) -> DocumentNode {
        let objective = value(at: "objective") ?? DocumentNode(content: .mapping([]), position: position)
        let deadline = DocumentNode(content: .scalar(text: text, isQuoted: true), position: position)
        return setting("objective", to: objective.setting("deadline", to: deadline))
    }
}
