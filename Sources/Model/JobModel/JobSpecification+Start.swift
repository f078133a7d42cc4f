extension JobSpecification {
    /// The keys that say when a job may start; version 10.
    package enum StartKey: String, CaseIterable {
        case hold, notBefore, notAfter
    }

    /// Whether the job is held from its submission on.
    package var startsHeld: Bool { text(of: .hold) != nil }
    /// The earliest start.
    package var notBefore: Timestamp? { text(of: .notBefore).flatMap(Timestamp.init(text:)) }
    /// The latest end.
    package var notAfter: Timestamp? { text(of: .notAfter).flatMap(Timestamp.init(text:)) }

    private func text(of key: StartKey) -> String? { givenExtraKeys?[key.rawValue]?.text }
}
