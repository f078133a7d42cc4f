package import NIOCore
package import NIOHTTP1
package import TLS

extension HTTPListener {
    /// An HTTP request.
    package struct Request: Sendable {
        package var method = HTTPMethod.GET
        /// The path and the query as they were sent.
        package var target = "/"
        /// The non-empty segments of the path, still percent-encoded.
        package var path: [String]
        /// Whether the path ends with a slash.
        package var hasTrailingSlash = false
        /// The query string without its question mark, still percent-encoded.
        package var query = ""
        package var headers = HTTPHeaders()
        /// The identity in the client's certificate; nil without mutual TLS.
        ///
        /// The certificate chain has been verified, but the handler must check that it names the right cluster.
        package var client: PeerIdentity?
        /// Returns the next piece of the body, and nil at its end; throws ``BodyFailure``.
        package var readBody: @Sendable () async throws -> ByteBuffer? = { nil }
        /// Counts the connection against an authenticated user instead of the client's address.
        package var countAgainstUser: @Sendable (String) -> Void = { _ in }

        /// The `Host` header, if there is one.
        package var host: String? { headers.first(name: "host") }

        package init(path: [String], host: String? = nil, client: PeerIdentity? = nil) {
            self.path = path
            self.client = client
            if let host { headers.add(name: "host", value: host) }
        }

        /// A request without a body; `target` is the path with its query.
        package init(_ method: HTTPMethod, _ target: String, headers: HTTPHeaders) {
            let parts = target.utf8.split(separator: UInt8(ascii: "?"), maxSplits: 1, omittingEmptySubsequences: false)
            path = parts[0].split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
            hasTrailingSlash = parts[0].last == UInt8(ascii: "/")
            if parts.count > 1 { query = String(decoding: parts[1], as: UTF8.self) }
            self.method = method
            self.target = target
            self.headers = headers
        }
    }

    /// Why the body of a request cannot be read to its end.
    package enum BodyFailure: Error {
        case tooSlow
        case connectionClosed
    }

    /// An HTTP response.
    package struct Response: Sendable {
        /// Sends one piece of a body, and returns when the socket has taken it.
        package typealias Writer = @Sendable (ByteBuffer) async throws -> Void

        /// The content of a response.
        package enum Body: Sendable {
            case whole(ByteBuffer)
            /// A body that a function writes in pieces; the status and headers are sent with the first piece.
            ///
            /// Until then the function may throw ``HTTPListener/Replacement``. Any other error, and any later one,
            /// closes the connection, so that the client cannot mistake a truncated body for a complete one.
            ///
            /// With status 101 the headers are sent at once. The function and the request's `readBody` then carry the
            /// bytes of the new protocol, and the connection ends with the function.
            case stream(@Sendable (@escaping Writer) async throws -> Void)
        }

        package var status: HTTPResponseStatus
        package var headers: HTTPHeaders
        package var body: Body

        /// The body as text; empty for a stream.
        package var text: String { if case .whole(let bytes) = body { String(buffer: bytes) } else { "" } }

        package init(_ status: HTTPResponseStatus, headers: HTTPHeaders = [:], body: Body = .whole(ByteBuffer())) {
            self.status = status
            self.headers = headers
            self.body = body
        }

        /// Creates a text response, where `type` is the media type without a character set.
        package init(_ status: HTTPResponseStatus, _ text: String, type: String = "text/plain") {
            self.init(
                status,
                headers: ["content-type": type + "; charset=utf-8"],
                body: .whole(ByteBuffer(string: text))
            )
        }
    }

    /// Thrown by a stream that has not begun, to send another response instead.
    package struct Replacement: Error {
        package let response: Response

        package init(_ response: Response) { self.response = response }
    }
}
