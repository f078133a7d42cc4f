/// An entry in a job's history: a human-readable message, and the numbers on which the decision was based.
package struct Decision: Sendable, Codable, Equatable {
    /// The kind of event.
    package enum Kind: String, Sendable, Codable, CaseIterable {
        case admitted, refused, queued, started, resized, checkpointed, restored, restarted, retried, suspended
        case iterationCompleted, completed, failed, cancelled, adopted, warned
        /// The deadline can no longer be met with any CPU allocation, was met, or was missed, respectively.
        case deadlineAtRisk, deadlineMet, deadlineMissed
        /// A deadline that was at risk can be kept again.
        case deadlineSafe
        /// The job was assigned to a node, or that assignment was withdrawn.
        case placed
        /// The job was migrated to another node.
        case migrated
        /// The job was asked to checkpoint and stop, to free capacity for a more urgent one.
        case preempted
        /// A notification about the job's end was sent.
        case notified
        /// The job's files or image were copied to its node, or its output was copied from there.
        case transferred

        /// The generic reason code, for a decision of this kind that has no more specific reason.
        package var code: Reason.Code { Reason.Code(rawValue: rawValue) }
    }

    /// A named, machine-readable quantity on which the decision was based.
    package struct Number: Sendable, Codable, Equatable {
        /// Lower camel case with the unit last: `slackSeconds`, `allocationVCPUs`.
        package var name: String
        /// In the unit that the name says.
        package var value: Double
        package init(name: String, value: Double) {
            self.name = name
            self.value = value
        }
    }

    package var time: Timestamp
    package var job: JobID
    package var kind: Kind
    /// The human-readable message: one sentence that ends with a full stop.
    package var sentence: String
    package var numbers: [Number]
    /// The machine-readable cause.
    ///
    /// It is nil only in entries from releases up to 0.4.0, which lack this field.
    @BoxedOptional package var reason: Reason?

    /// The stored reason, or one inferred from the message if an earlier release wrote the entry.
    package var cause: Reason { reason ?? LegacyMessages.reason(ofDecision: kind.rawValue, sentence) }

    /// If `reason` is nil, the generic reason code for `kind` is used.
    package init(
        time: Timestamp,
        job: JobID,
        kind: Kind,
        sentence: String,
        numbers: [Number] = [],
        reason: Reason? = nil
    ) {
        self.time = time
        self.job = job
        self.kind = kind
        self.sentence = sentence
        self.numbers = numbers
        self.reason = reason ?? Reason(kind.code)
    }
}
