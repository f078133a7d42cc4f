/// An event in a job's life; adding the job's ID and a time turns it into a history entry (a ``Decision``).
///
/// Each kind of event is a static function in a file `JobEvent+….swift`. It takes typed details and renders the reason,
/// the numbers and the sentence from them, so the three cannot disagree.
package struct JobEvent: Sendable, Equatable {
    /// The kind of history entry that the event becomes.
    package let kind: Decision.Kind
    /// The specific reason, or nil to use the cause of the state transition or the generic code for `kind`.
    package let reason: Reason?
    /// The message for people.
    package let message: String
    /// The machine-readable values of the numbers in the message.
    package let numbers: [Decision.Number]

    /// Creates an event with an optional reason.
    ///
    /// Numbers that are nil are omitted.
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
        self.message = sentence
        self.numbers = numbers
    }

    /// Creates an event with a specific reason code.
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

    /// Converts the event into a history entry.
    ///
    /// `cause` is used if the event has no reason.
    package func decision(for job: JobID, at time: Timestamp, cause: Reason? = nil) -> Decision {
        Decision(time: time, job: job, kind: kind, sentence: message, numbers: numbers, reason: reason ?? cause)
    }
}
