internal import AccessRules
internal import JobModel
internal import LinuxSystem

/// The host and port of an image's registry.
///
/// The cache records the host's addresses with each pull, so that it does not give the image to an isolated job that
/// could not have pulled it.
struct RegistryEndpoint: Sendable {
    private static let httpsPort: UInt16 = 443

    private let host: String
    private let port: UInt16

    /// Returns nil unless the reference names a registry.
    init?(_ reference: String) {
        guard let parts = RegistryName(reference)?.host.split(separator: ":"), let name = parts.first else {
            return nil
        }
        host = String(name)
        port = parts.dropFirst().first.flatMap { UInt16($0) } ?? Self.httpsPort
    }

    /// Looks up the host's IP addresses, which may block; the result is empty if the name is unknown.
    func resolve() -> [String] { Machine.addresses(of: host) }

    /// Whether all of the registry's recorded addresses are blocked for the job.
    func isRefused(by access: ImageAccess, recorded: [String]) -> Bool {
        guard let whyBlocked = access.connectionRefusal else { return false }
        // Cache entries from 0.5.0 have no addresses. Fall back to the host if it is `localhost` or an IP address.
        let literal = host == "localhost" ? ["127.0.0.1"] : Machine.addresses(of: host, resolvesNames: false)
        let known = recorded.isEmpty ? literal : recorded
        return !known.isEmpty && known.allSatisfy { whyBlocked($0, port) != nil }
    }
}
