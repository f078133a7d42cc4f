// Removing a site's CA from the state also removes the rule that limits the CA to that site. An agent whose identity
// file still contains the CA would then trust it for every site. To prevent that, the removal is also recorded as a
// revocation. Older agents read this revocation as an identity that matches no certificate.
extension Revocation.Subject {
    private static let authorityPrefix = "authority/"

    /// A removed CA, whose certificates are refused unless it is added again.
    package static func authority(_ fingerprint: String) -> Self { .identity(authorityPrefix + fingerprint) }

    /// The fingerprint, if the subject is a CA.
    package var authority: String? {
        guard case .identity(let name) = self, name.hasPrefix(Self.authorityPrefix) else { return nil }
        return String(name.dropFirst(Self.authorityPrefix.count))
    }
}
