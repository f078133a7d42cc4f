/// An agent's configured address: `HOST`, `HOST:PORT`, `[IPV6]:PORT` or a bare IPv6 address.
package struct PeerAddress: Sendable, Hashable, CustomStringConvertible {
    /// The default of `listen.port`.
    package static let standardPort = 7420

    /// A DNS name or an IP address, without brackets and never a wildcard address.
    package let host: String
    /// TCP and UDP port, 1...65535; nil when none was written.
    package let port: Int?

    /// Why a text is not a valid address.
    package struct Problem: Error, Equatable {
        /// A message that quotes the text and gives the remedy.
        package let message: String
    }

    /// Reads an address.
    package init(_ text: String) throws(Problem) {
        let form = "write HOST, HOST:PORT or [IPV6]:PORT, for example 10.0.0.1:7420"
        let malformed = Problem(message: "'\(text)' is not the address of an agent; \(form)")
        var host = text[...]
        var port: Substring?
        if text.hasPrefix("[") {
            guard let end = text.firstIndex(of: "]") else { throw malformed }
            host = text[text.index(after: text.startIndex)..<end]
            let rest = text[text.index(after: end)...]
            guard host.contains(":"), rest.isEmpty || rest.hasPrefix(":") else { throw malformed }
            port = rest.isEmpty ? nil : rest.dropFirst()
        } else if text.count(where: { $0 == ":" }) == 1, let colon = text.firstIndex(of: ":") {
            host = text[..<colon]
            port = text[text.index(after: colon)...]
        }
        guard Self.isDNSName(host) || isAddress(String(host)) else { throw malformed }
        // Refuse only wildcard addresses. `localhost` is allowed, for trying out a cluster on one machine.
        guard host.contains(where: { !"0:.".contains($0) }) else {
            throw Problem(
                message: "'\(text)' means every address of a machine, and nobody can connect to that; write one of them"
            )
        }
        self.host = String(host)
        guard let port else {
            self.port = nil
            return
        }
        guard let number = UInt16(port), number > 0, port.allSatisfy(\.isNumber) else {
            throw Problem(message: "'\(port)' in '\(text)' is not a port; write a number from 1 to 65535")
        }
        self.port = Int(number)
    }

    /// The address as `HOST:PORT`, the form that agents exchange.
    ///
    /// `fallbackPort` is used if no port was configured.
    package func text(port fallbackPort: Int = standardPort) -> String {
        "\(host.contains(":") ? "[\(host)]" : host):\(port ?? fallbackPort)"
    }

    /// The same host at another port, 1...65535.
    package func with(port: Int) -> PeerAddress { PeerAddress(host: host, port: port) }

    private init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// The address as it was written.
    package var description: String { port == nil ? host : text() }

    /// Whether a text may be a DNS name (RFC 1123, section 2.1), an IPv4 address included.
    private static func isDNSName(_ text: Substring) -> Bool {
        let labels = text.split(separator: ".", omittingEmptySubsequences: false)
        let isWellFormed = labels.allSatisfy { label in
            (1...63).contains(label.count) && label.first != "-" && label.last != "-"
                && label.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
        }
        guard isWellFormed, text.count <= 253 else { return false }
        // A name whose last label is numeric must be a complete IPv4 address, so `10.0.0` is refused.
        return labels.last.map { !$0.allSatisfy(\.isNumber) } ?? false || isAddress(String(text))
    }
}
