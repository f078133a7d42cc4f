// Validates hosts and paths. They are written into the proxy's configuration file, so they must not contain characters
// that have a meaning there.
extension ServiceRoute {
    /// The maximum number of routes per service.
    package static let countLimit = 16

    /// Whether the route has valid names and numbers.
    package var isValid: Bool {
        let ports = 1...65535
        guard ports.contains(options.port ?? 1), options.timeout.map(Options.timeoutRange.contains) ?? true,
            (1...Options.allowedLimit).contains(options.allowed?.count ?? 1)
        else { return false }
        switch self {
        case .http(let host, let path, _, _): return Self.isHost(host) && Self.isPath(path)
        case .tcp(let port, _, let options): return ports.contains(port) && options.login == nil
        }
    }

    /// Whether the text is a DNS name in lower case, without a wildcard or a final dot.
    package static func isHost(_ text: String) -> Bool {
        text.utf8.count <= 253
            && text.split(separator: ".", omittingEmptySubsequences: false).allSatisfy { isDNSLabel(String($0)) }
    }

    /// Whether the text is `/`, or segments of unreserved URL characters without a final slash.
    package static func isPath(_ text: String) -> Bool {
        guard text.hasPrefix("/"), text.utf8.count <= 200 else { return false }
        return text == "/"
            || text.dropFirst().split(separator: "/", omittingEmptySubsequences: false).allSatisfy { segment in
                !["", ".", ".."].contains(segment)
                    && segment.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._~-".contains($0)) }
            }
    }
}
