// Removing a site's authority also removes its bound, so an agent whose identity file holds it would believe it in
// everything. A revocation remembers the removal; agents that do not know this form find nobody of that name.
extension Revocation.Subject {
    private static let authorityPrefix = "authority/"

    /// An authority that vouches for nobody, unless it is added again.
    package static func authority(_ fingerprint: String) -> Self { .identity(authorityPrefix + fingerprint) }

    /// The fingerprint, when this is about an authority.
    package var authority: String? {
        guard case .identity(let name) = self, name.hasPrefix(Self.authorityPrefix) else { return nil }
        return String(name.dropFirst(Self.authorityPrefix.count))
    }
}
