extension JobSpecification {
    /// The job file keys that control when a job may start.
    package enum StartKey: String, CaseIterable {
        case hold, notBefore, notAfter
    }

    /// Whether the job is submitted on hold.
    package var startsHeld: Bool { text(of: .hold) != nil }
    /// The earliest time at which the job may start.
    package var notBefore: Timestamp? { text(of: .notBefore).flatMap(Timestamp.init(text:)) }
    /// The time by which the job must have ended.
    package var notAfter: Timestamp? { text(of: .notAfter).flatMap(Timestamp.init(text:)) }

    private func text(of key: StartKey) -> String? { extraKeys[key.rawValue]?.text }
}
