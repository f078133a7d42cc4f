/// Something that happened to a job, before it is stamped with the job and the time as a ``Decision``.
///
/// Each kind of event is a static function in a file `JobEvent+….swift`. It takes typed details and renders the reason,
/// the numbers and the sentence from them, so the three cannot disagree.
package struct JobEvent: Sendable, Equatable {
    /// The kind of its decision.
    package let kind: Decision.Kind
    /// Nil where the kind says all, or where the cause of the transition is the reason.
    package let reason: Reason?
    /// The message for people.
    package let sentence: String
    /// The numbers in the sentence, for programs.
    package let numbers: [Decision.Number]

    /// Makes an event with a ready reason, or none; numbers that are nil are left out.
    package init(
        _ kind: Decision.Kind,
        reason: Reason? = nil,
        _ sentence: String,
        _ numbers: KeyValuePairs<String, Double?> = [:]
    ) {
        self.init(
            kind,
            reason: reason,
            sentence,
            numbers: numbers.compactMap { name, value in
                value.map { Decision.Number(name: name, value: $0) }
            }
        )
    }

    /// Makes an event whose numbers are only known at run time.
    package init(_ kind: Decision.Kind, reason: Reason?, _ sentence: String, numbers: [Decision.Number]) {
        self.kind = kind
        self.reason = reason
        self.sentence = sentence
        self.numbers = numbers
    }

    /// Makes an event with a code of its own.
    package init(
        _ kind: Decision.Kind,
        code: String,
        node: NodeID? = nil,
        user: UserID? = nil,
        _ sentence: String,
        _ numbers: KeyValuePairs<String, Double?> = [:]
    ) {
        let names = user.map { ["user": $0.rawValue] } ?? [:]
        self.init(kind, reason: Reason(Reason.Code(rawValue: code), node: node, names: names), sentence, numbers)
    }

    /// The event as an entry of a job's history; `cause` is its reason unless it has its own.
    package func decision(for job: JobID, at time: Timestamp, cause: Reason? = nil) -> Decision {
        Decision(time: time, job: job, kind: kind, sentence: sentence, numbers: numbers, reason: reason ?? cause)
    }
}
