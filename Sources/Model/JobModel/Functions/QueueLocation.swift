import ClusterModel

/// A queue of RabbitMQ or SQS, whose messages trigger a function.
package struct QueueLocation: Sendable, Codable, Equatable, CustomStringConvertible {
    /// The maximum size of a message's body, which is stored in the replicated state.
    package static let bodyLimit = 64 << 10

    /// The URL as the user wrote it; it holds no credentials.
    package let url: String

    /// Reads `amqp[s]://HOST[:PORT]/[VHOST/]QUEUE`, or `http[s]://HOST[:PORT]/ACCOUNT/QUEUE` for SQS.
    package init?(text: String) {
        url = text
        guard let parts = URLParts(text), isAMQP || parts.isHTTP, !parts.authority.isEmpty, text.utf8.count <= 1024,
            text.utf8.allSatisfy({ (33..<127).contains($0) && !"@?#\\".utf8.contains($0) }),
            (isAMQP ? 1...2 : 2...4).contains(path.count),
            path.allSatisfy({ (1...255).contains($0.count) })
        else { return nil }
        if parts.authority.last != "]", let colon = parts.authority.lastIndex(of: ":") {
            guard UInt16(parts.authority[colon...].dropFirst()) != nil else { return nil }
        }
    }

    package var description: String { url }

    /// Whether the queue is read with AMQP 0-9-1; otherwise it is one of SQS.
    package var isAMQP: Bool { url.hasPrefix("amqp://") || url.hasPrefix("amqps://") }

    /// The server as an http or https URL; for AMQP, the scheme only says whether TLS is used.
    package var endpoint: String {
        guard let parts = URLParts(url) else { return url }
        guard isAMQP else { return "\(parts.scheme)://\(parts.authority)" }
        let hasPort = parts.authority.last != "]" && parts.authority.contains(":")
        let (scheme, port) = parts.scheme == "amqps" ? ("https", ":5671") : ("http", ":5672")
        return "\(scheme)://\(parts.authority)\(hasPort ? "" : port)"
    }

    /// The percent-decoded components of the path; one with a broken escape is empty.
    package var path: [[UInt8]] {
        (URLParts(url)?.segments ?? []).dropFirst().map { segment in
            let pieces = segment.split(separator: "%", omittingEmptySubsequences: false)
            var bytes = Array(pieces[0].utf8)
            for piece in pieces.dropFirst() {
                guard piece.prefix(2).count(where: \.isHexDigit) == 2, let byte = UInt8(piece.prefix(2), radix: 16)
                else { return [] }
                bytes += [byte] + piece.dropFirst(2).utf8
            }
            return bytes
        }
    }
}

/// A message that has been taken from a queue, and not yet acknowledged.
package struct QueueMessage: Sendable, Equatable {
    /// The ID that the sender or the broker gave it; empty if it has none.
    package var id: String
    /// What acknowledges this delivery, on the connection that received it.
    package var receipt: String
    /// The body, in Base64.
    package var content: String

    package init(id: String, receipt: String, content: String) {
        self.id = id
        self.receipt = receipt
        self.content = content
    }

    /// The size of the body.
    package var size: ByteCount {
        .bytes(Int64(max(0, content.utf8.count / 4 * 3 - content.utf8.suffix(2).count { $0 == UInt8(ascii: "=") })))
    }
}
