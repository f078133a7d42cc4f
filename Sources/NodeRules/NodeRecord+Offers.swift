package import ClusterModel

// What an agent says of itself by labels, which older agents pass on without knowing them.
extension NodeRecord {
    /// Of an agent that signs certificates.
    package static let issuerLabel = JobSpecification.Label(key: "godwit-issuer", value: "yes")

    /// Of an agent that can call a provider.
    package static func label(provider: String) -> JobSpecification.Label {
        .init(key: "godwit-provider-\(provider)", value: "yes")
    }

    /// Of an agent that has to run at this moment, or soon after, to renew its certificate.
    package static func label(renewal: Timestamp) -> JobSpecification.Label {
        .init(key: renewalKey, value: renewal.secondsText)
    }

    private static let renewalKey = "godwit-renewal"

    /// Whether it has said that it signs certificates.
    package var isIssuer: Bool { labels.contains(Self.issuerLabel) }

    /// Whether it has said that it can call a provider.
    package func has(provider: String) -> Bool { labels.contains(Self.label(provider: provider)) }

    /// When it has to run to renew its certificate; nil when it did not say.
    package var renewal: Timestamp? { label(Self.renewalKey).flatMap(Timestamp.init(text:)) }
}
