/// An entry in a job's history: a message for people, and the numbers behind it.
package struct Decision: Sendable, Codable, Equatable {
    /// What was decided.
    package enum Kind: String, Sendable, Codable, CaseIterable {
        case admitted, refused, queued, started, resized, checkpointed, restored, restarted, retried, suspended
        case iterationCompleted, completed, failed, cancelled, adopted, warned
        /// The deadline passed, or no allocation can keep it any more.
        case deadlineAtRisk, deadlineMet, deadlineMissed
        /// A deadline that was at risk can be kept again.
        case deadlineSafe
        /// A node was chosen for the job, or the choice was taken back.
        case placed
        /// The job was migrated to another node.
        case migrated
        /// The job was asked to checkpoint and stop, to free capacity for a more urgent one.
        case preempted
        /// A notification about the job's end was sent.
        case notified
        /// Its files or its image came to its node, or its output left it.
        case transferred

        /// The general code, for decisions that have no specific one.
        package var code: Reason.Code { Reason.Code(rawValue: rawValue) }
    }

    /// A named number that the decision rests on, for programs.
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
    /// One plain sentence with its numbers, ending with a full stop.
    package var sentence: String
    package var numbers: [Number]
    /// The cause, for programs; nil only in decisions of releases up to 0.4.0, which ignore it.
    @Rare package var reason: Reason?

    /// The reason, also for a decision of an earlier release.
    package var cause: Reason { reason ?? LegacyMessages.reason(ofDecision: kind.rawValue, sentence) }

    /// Without a reason, the decision gets the general one of its kind.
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
