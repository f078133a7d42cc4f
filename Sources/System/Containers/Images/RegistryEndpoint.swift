internal import AccessRules
internal import Glibc
internal import JobModel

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
    func resolve() -> [String] { addresses(flags: 0) }

    /// Whether all of the registry's recorded addresses are blocked for the job.
    func isRefused(by access: ImageAccess, recorded: [String]) -> Bool {
        guard let whyBlocked = access.connectionRefusal else { return false }
        // Cache entries from 0.5.0 have no addresses. Fall back to the host if it is `localhost` or an IP address.
        let literal = host == "localhost" ? ["127.0.0.1"] : addresses(flags: AI_NUMERICHOST)
        let known = recorded.isEmpty ? literal : recorded
        return !known.isEmpty && known.allSatisfy { whyBlocked($0, port) != nil }
    }

    private func addresses(flags: Int32) -> [String] {
        var hints = unsafe addrinfo()
        unsafe hints.ai_flags = flags
        unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var first: UnsafeMutablePointer<addrinfo>?
        guard unsafe getaddrinfo(host, nil, &hints, &first) == 0 else { return [] }
        defer { unsafe freeaddrinfo(first) }
        var addresses: [String] = []
        var next = unsafe first
        while let entry = unsafe next?.pointee {
            unsafe next = entry.ai_next
            var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
            let size = socklen_t(text.count)
            if unsafe getnameinfo(entry.ai_addr, entry.ai_addrlen, &text, size, nil, 0, NI_NUMERICHOST) == 0 {
                addresses.append(String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self))
            }
        }
        return addresses
    }
}
