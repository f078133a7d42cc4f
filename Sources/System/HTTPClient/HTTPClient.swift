import ClusterModel

/// Sends HTTP requests; tests substitute scripted responses.
package protocol HTTPClient: Sendable {
    /// Sends a request and returns the response, whatever its status code.
    ///
    /// An error is `refused` only if nothing was sent and a retry would not help.
    func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse
}

extension HTTPClient {
    /// Returns a client that applies this address check (``HTTPRequest/addressCheck``) to every request.
    package func withAddressCheck(_ addressCheck: (@Sendable (String, UInt16) -> String?)?) -> any HTTPClient {
        AddressCheckingClient(client: self, addressCheck: addressCheck)
    }
}

private struct AddressCheckingClient: HTTPClient {
    let client: any HTTPClient
    let addressCheck: (@Sendable (String, UInt16) -> String?)?

    func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse {
        var request = request
        request.addressCheck = addressCheck
        return try await client.send(request)
    }
}

/// Why a request got no response.
package struct HTTPError: Error, Sendable, Equatable, CustomStringConvertible {
    /// Whether a retry may help.
    package enum Kind: Sendable, Equatable {
        /// The request cannot be made as it stands: a bad URL or header, or an untrusted certificate.
        case refused
        /// The server may or may not have processed the request; a retry may succeed.
        case uncertain
    }

    package var kind: Kind
    /// A one-line message, with a remedy if there is one.
    ///
    /// It never contains a secret.
    package var description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// The calling task was cancelled.
    package static let cancelled = HTTPError(.uncertain, "the call was cancelled")
}

/// An HTTP request; it may contain secrets.
package struct HTTPRequest: Sendable {
    /// A key with which the request is signed by AWS's Signature Version 4.
    package struct Signature: Sendable, Equatable {
        /// The region and service, such as `us-east-1:ec2`.
        package var scope: String
        /// The access key's id.
        package var key: String
        /// The secret access key.
        package var secret: String

        package init(scope: String, key: String, secret: String) {
            self.scope = scope
            self.key = key
            self.secret = secret
        }
    }

    /// The HTTP method, in upper case.
    package var method: String
    /// An http or https URL.
    package var url: String
    /// The header values, by name.
    package var headers: [String: String]
    /// The request body, if any.
    package var body: String?
    package var signature: Signature?
    /// The path of a PEM file with the CAs to trust instead of the system's.
    package var caFile: String?
    /// The CAs to trust, as PEM text.
    package var caText: String?
    /// Whether to bypass the proxies in the environment.
    package var isDirect = false
    /// The credentials, as `USER:PASSWORD`.
    ///
    /// They are not sent to another host after a redirect.
    package var login: String?
    /// Whether up to ten redirects are followed, none of them from https to http.
    package var followsRedirects = false
    /// How long a transfer may stall before it is aborted.
    package var stallTimeout = Duration.seconds(60)
    /// A streamed body; `read` returns at most the requested number of bytes, or nil to abort.
    package var source: (byteCount: Int64, read: @Sendable (Int) -> [UInt8]?)?
    /// Streams a successful response's body, without buffering or a size limit; returning false aborts.
    package var sink: (@Sendable (HTTPResponse, [UInt8]) -> Bool)?
    /// Checks the IP address and port of each connection, including redirects.
    ///
    /// It returns the reason for denying the connection, or nil to allow it.
    package var addressCheck: (@Sendable (String, UInt16) -> String?)?

    package init(_ method: String, _ url: String, headers: [String: String] = [:], body: String? = nil) {
        self.method = method
        self.url = url
        self.headers = headers
        self.body = body
    }
}

/// An HTTP response.
package struct HTTPResponse: Sendable {
    /// The status code, such as 200.
    package var status: Int
    /// The header values, by lower-case name.
    package var headers: [String: String]
    /// The raw bytes.
    package var body: [UInt8]

    package init(status: Int, headers: [String: String] = [:], body: [UInt8] = []) {
        self.status = status
        self.headers = headers
        self.body = body
    }

    /// Whether its status is 2xx.
    package var isSuccess: Bool { (200..<300).contains(status) }
    /// The body as UTF-8.
    package var text: String { String(decoding: body, as: UTF8.self) }
}

/// The text with all but the unreserved characters of RFC 3986 escaped, as signatures need it.
package func percentEncoded(_ text: String) -> String {
    let digits = Array("0123456789ABCDEF".utf8)
    var result: [UInt8] = []
    for byte in text.utf8 {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "-", ".", "_", "~": result.append(byte)
        default: result += [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
        }
    }
    return String(decoding: result, as: UTF8.self)
}

/// Decodes a URL component; returns nil unless it is valid percent-encoded UTF-8.
///
/// In a query, a plus sign stands for a space.
package func percentDecoded(_ text: some StringProtocol, isQuery: Bool = false) -> String? {
    var rest = Array(text.utf8)[...]
    var bytes = [UInt8]()
    while let byte = rest.popFirst() {
        guard byte == UInt8(ascii: "%") else {
            bytes.append(isQuery && byte == UInt8(ascii: "+") ? UInt8(ascii: " ") : byte)
            continue
        }
        let digits = String(decoding: rest.prefix(2), as: UTF8.self)
        guard digits.count == 2, digits.allSatisfy(\.isHexDigit), let decoded = UInt8(digits, radix: 16) else {
            return nil
        }
        bytes.append(decoded)
        rest = rest.dropFirst(2)
    }
    return String(validating: bytes, as: UTF8.self)
}

/// Validates an http or https base URL, and removes its trailing slashes.
///
/// Returns nil if it has a query, a fragment, or credentials, which would leak into error messages.
package func baseURL(_ text: String) -> String? {
    guard let url = URLParts(http: text), !url.afterAuthority.contains(where: { "@?#".contains($0) }) else {
        return nil
    }
    return String(text.dropLast(text.reversed().prefix { $0 == "/" }.count))
}
