// Removing a site's CA also removes its restriction to that site, so an agent whose identity file contains the CA would
// trust it for every site. A revocation therefore records the removal. Older agents read it as an identity that matches
// nobody.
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
