import ClusterModel
package import HTTPClient

/// Why a login failed.
package struct OpenIDError: Error, Sendable, Equatable, CustomStringConvertible {
    /// A one-line message with the remedy.
    ///
    /// It never contains a secret.
    package var description: String
    /// Whether the provider was unavailable, so that a retry may succeed.
    package var isTransient = false

    package init(_ description: String, isTransient: Bool = false) {
        self.description = description
        self.isTransient = isTransient
    }
}

/// The configuration of an OpenID Connect provider.
package struct OpenIDProvider: Sendable, Hashable {
    /// The default HTTP client, with a timeout of ten seconds and a response limit of 1 MiB.
    package static let http: any HTTPClient = CurlClient(
        timeLimit: .seconds(10),
        responseLimitBytes: 1 << 20,
        threadLimit: 8
    )

    let issuer: String
    let clientID: String
    /// The CA certificates to trust, in PEM; nil means the system's.
    private let caCertificates: String?

    package init(issuer: String, clientID: String, caCertificates: String? = nil) {
        self.issuer = issuer
        self.clientID = clientID
        self.caCertificates = caCertificates
    }

    /// Reads the provider's metadata (OpenID Connect Discovery, section 4).
    package func discover(with http: any HTTPClient = http) async throws(OpenIDError) -> Claims {
        guard let base = baseURL(issuer) else {
            throw OpenIDError("the issuer must be a URL such as https://login.example.org/realms/lab")
        }
        let metadata = try await get(base + "/.well-known/openid-configuration", with: http)
        guard metadata["issuer"]?.text == issuer else {
            let reportedIssuer = printable(metadata["issuer"]?.text ?? "nothing")
            throw OpenIDError("the provider at \(issuer) calls itself \(reportedIssuer); configure exactly that issuer")
        }
        return metadata
    }

    /// Looks up an endpoint's URL in the metadata, and throws if it is missing or insecure.
    func endpoint(_ name: String, in metadata: Claims) throws(OpenIDError) -> String {
        guard let url = metadata[name]?.text else { throw OpenIDError("the provider \(issuer) announces no \(name)") }
        try Self.requireSecure(url)
        return url
    }

    func get(_ url: String, bearer: String? = nil, with http: any HTTPClient) async throws(OpenIDError) -> Claims {
        let headers = bearer.map { ["Authorization": "Bearer \($0)"] } ?? [:]
        let (status, body) = try await send(HTTPRequest("GET", url, headers: headers), with: http)
        guard status == 200, let body else {
            throw OpenIDError(
                "\(url) answers with status \(status)\(status == 200 ? ", but not with JSON" : ""); check the provider",
                isTransient: status >= 500 || status == 429
            )
        }
        return body
    }

    /// Posts a form, and returns the body even for a 4xx status, because OAuth reports its errors there.
    ///
    /// A form with a `grant_type` goes to the token endpoint, and any other to the device authorization endpoint.
    func post(
        _ form: [String: String],
        secret: String? = nil,
        metadata: Claims,
        with http: any HTTPClient
    ) async throws(OpenIDError) -> Claims {
        let url = try endpoint(
            form["grant_type"] == nil ? "device_authorization_endpoint" : "token_endpoint",
            in: metadata
        )
        // The form is preferred to HTTP Basic, because Dex's device flow reads the secret only there.
        let takesSecretInForm =
            metadata["token_endpoint_auth_methods_supported"]?.texts.contains("client_secret_post") == true
        var fields = form.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        fields.append(("client_id", clientID))
        if let secret, takesSecretInForm { fields.append(("client_secret", secret)) }
        let headers = ["Content-Type": "application/x-www-form-urlencoded"]
        var request = HTTPRequest("POST", url, headers: headers, body: Self.encode(fields))
        if let secret, !takesSecretInForm { request.login = "\(percentEncoded(clientID)):\(percentEncoded(secret))" }
        let (status, body) = try await send(request, with: http)
        guard let body, status < 500 else {
            throw OpenIDError(
                "\(url) answers with status \(status); check the client's settings at the provider",
                isTransient: status >= 500
            )
        }
        return body
    }

    static func encode(_ form: [(String, String)]) -> String {
        form.map { "\($0)=\(percentEncoded($1))" }.joined(separator: "&")
    }

    private func send(_ request: HTTPRequest, with http: any HTTPClient) async throws(OpenIDError) -> (Int, Claims?) {
        try Self.requireSecure(request.url)
        var request = request
        request.caText = caCertificates
        request.isDirect = Self.isLoopback(request.url)
        request.headers["Accept"] = "application/json"
        do {
            let response = try await http.send(request)
            return (response.status, Claims(json: response.body))
        } catch {
            throw OpenIDError("the provider cannot be reached: \(error)", isTransient: error.kind == .uncertain)
        }
    }

    private static func requireSecure(_ url: String) throws(OpenIDError) {
        guard url.utf8.allSatisfy({ (33..<127).contains($0) }), url.hasPrefix("https://") || isLoopback(url) else {
            throw OpenIDError("\(printable(url)) is not an https address; only the loopback may use http")
        }
    }

    private static func isLoopback(_ url: String) -> Bool {
        URLParts(http: url).map { isLoopbackHost($0.segments[0]) } ?? false
    }
}
