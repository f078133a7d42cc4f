import HTTPClient
import HTTPServer
import MessageJSON
import NIOCore
import NIOHTTP1
import SwiftProtobuf

/// One request to an endpoint.
struct APICall: Sendable {
    /// The body size limit, which matches the largest request that an agent accepts.
    static let bodyLimit = 1 << 20

    let request: Request
    let server: WebServer
    let query: [(name: String, value: String)]
    /// The values of the path's placeholders, still percent-encoded.
    var pathValues: [String] = []
    /// Nil for a public endpoint.
    var authenticated: (credential: Credential, agent: PooledConnection)?

    var credential: Credential { get throws { try caller.credential } }
    /// A connection to the cluster with the caller's credential.
    var agent: PooledConnection { get throws { try caller.agent } }

    private var caller: (credential: Credential, agent: PooledConnection) {
        get throws {
            guard let authenticated else { throw Sessions.notSignedIn }
            return authenticated
        }
    }

    var idempotencyKey: String? {
        get throws {
            // Strip quotes: the IETF draft for this header requires them, but most clients omit them.
            guard let key = request.headers.first(name: "idempotency-key")?.filter({ $0 != "\"" }), !key.isEmpty else {
                return nil
            }
            guard key.utf8.count <= IdempotencyCache.keyLimit else {
                throw APIError(.badRequest, "an Idempotency-Key has at most \(IdempotencyCache.keyLimit) characters")
            }
            return key
        }
    }

    var contentLength: Int? { request.headers.first(name: "content-length").flatMap { Int($0) } }

    /// Streams the body to `receive`.
    ///
    /// A body whose declared length exceeds the limit is refused without being read.
    func forEachChunk(limit: Int, _ receive: (ByteBuffer) async throws -> Void) async throws {
        let size = limit >= 1 << 20 ? "\(limit >> 20) MiB" : "\(limit >> 10) KiB"
        let refusal = APIError(.payloadTooLarge, "the body of this request may have at most \(size)")
        guard contentLength ?? 0 <= limit else { throw refusal }
        var count = 0
        while let chunk = try await request.readBody() {
            count += chunk.readableBytes
            guard count <= limit else { throw refusal }
            try await receive(chunk)
        }
    }

    /// Reads the whole body; an unauthenticated caller has a lower limit.
    func wholeBody(limit: Int = bodyLimit) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        try await forEachChunk(limit: authenticated == nil ? 4 << 10 : limit) { bytes += $0.readableBytesView }
        return bytes
    }
}

extension Response {
    /// A response whose body is one JSON object that merges the fields of all `messages`.
    static func json(_ messages: any Message...) throws -> Self {
        let members = try messages.map { try $0.json.dropFirst().dropLast() }.filter { !$0.isEmpty }
        return Self(.ok, "{" + members.joined(separator: ",") + "}\n", type: "application/json")
    }

    /// A file download.
    ///
    /// An error before the first byte is sent as an ordinary error response.
    static func download(
        named name: String,
        type: String,
        _ produce: @escaping @Sendable (@escaping Writer) async throws -> Void
    ) -> Self {
        stream(headers: ["content-type": type, "content-disposition": disposition(of: name)], produce)
    }

    /// The `Content-Disposition` of a download (RFC 6266): the name in UTF-8, and in ASCII for clients such as curl.
    static func disposition(of name: String) -> String {
        var plain = ""
        var whole = ""
        for scalar in name.unicodeScalars.suffix(200) {
            let properties = scalar.properties
            let isPlain = scalar.isASCII && (properties.isAlphabetic || "0123456789.-_".unicodeScalars.contains(scalar))
            // These could name a folder, or disguise the file's extension.
            let isMisleading =
                properties.generalCategory == .control || properties.isBidiControl || scalar == "/" || scalar == "\\"
            plain.unicodeScalars.append(isPlain ? scalar : "_")
            whole.unicodeScalars.append(isMisleading ? "_" : scalar)
        }
        let encoded: String = percentEncoded(whole)
        return "attachment; filename=\"\(plain)\"" + (encoded == plain ? "" : "; filename*=UTF-8''\(encoded)")
    }

    static func stream(
        headers: HTTPHeaders,
        _ produce: @escaping @Sendable (@escaping Writer) async throws -> Void
    ) -> Self {
        let body = Body.stream { write in
            do { try await produce(write) } catch {
                throw HTTPListener.Replacement(APIError(error).response.withSecurityHeaders())
            }
        }
        return Self(.ok, headers: headers, body: body)
    }

    static func redirect(to address: String) -> Self { Self(.seeOther, headers: ["location": address]) }

    /// The response with the security headers that every response carries.
    func withSecurityHeaders() -> Self {
        let policy =
            "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' blob:; "
            + "media-src blob:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
            + "require-trusted-types-for 'script'"
        var response = self
        response.headers.add(contentsOf: [
            ("content-security-policy", policy), ("x-content-type-options", "nosniff"),
            ("referrer-policy", "same-origin"), ("cross-origin-resource-policy", "same-origin"),
            ("cross-origin-opener-policy", "same-origin"),
        ])
        if !headers.contains(name: "cache-control") { response.headers.add(name: "cache-control", value: "no-store") }
        return response
    }
}
