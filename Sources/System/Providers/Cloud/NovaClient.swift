internal import HTTPClient
internal import FoundationEssentials
internal import Synchronization

/// A client for Nova, OpenStack's compute service, which authenticates through Keystone.
final class NovaClient: Sendable {
    /// A response with any status code.
    struct Reply {
        let response: HTTPResponse
        /// The request's name for error messages, such as `Nova POST /servers`.
        let subject: String
        let secrets: [String]

        func value<Value: Decodable>(_ type: Value.Type) throws(ProviderError) -> Value {
            guard response.isSuccess else { throw error }
            guard let value = try? JSONDecoder().decode(type, from: Data(response.body)) else {
                throw ProviderError(.uncertain, "\(subject): the response is not from OpenStack; check the address")
            }
            return value
        }

        /// The error for an unsuccessful response.
        var error: ProviderError {
            struct Fault: Decodable { let message: String }
            let faults = try? JSONDecoder().decode([String: Fault].self, from: Data(response.body))
            let message = faults?.values.first?.message ?? ""
            let (kind, remedy): (ProviderError.Kind, String) =
                switch response.status {
                case 401: (.refused, "check the credentials")
                case 403 where message.lowercased().contains("quota"), 413:
                    (.refused, "ask for a higher quota, or allow the class fewer machines")
                case 403: (.refused, "give the credentials the roles member and reader in the project")
                case 300..<400, 404, 405: (.refused, "check the address; redirects are not followed")
                case 406: (.refused, "Nova must know microversion 2.90, which came with Xena")
                case 409 where message.contains("Multiple possible networks"):
                    (.refused, "give the class the option network, an id from `openstack network list`")
                case 408, 429: (.uncertain, "the request will be retried")
                case 400..<500: (.refused, "check the options of the class")
                default: (.uncertain, "the request will be retried")
                }
            let detail = message.isEmpty ? "" : ": \(printable(message, hiding: secrets))"
            return ProviderError(kind, "\(subject): status \(response.status)\(detail); \(remedy)")
        }
    }

    private struct Session {
        let credentials: OpenRC
        let token: String
        let endpoint: String
    }

    private struct TokenResponse: Decodable {
        struct Endpoint: Decodable {
            let interface: String
            let region: String?
            let url: String
        }
        struct Service: Decodable {
            let type: String
            let endpoints: [Endpoint]
        }
        struct Token: Decodable { let catalog: [Service]? }
        let token: Token
    }

    let configuration: OpenStackProvider.Configuration
    private let http: any HTTPClient
    private let cached = Mutex<Session?>(nil)

    init(_ configuration: OpenStackProvider.Configuration, http: any HTTPClient) {
        self.configuration = configuration
        self.http = http
    }

    func call(
        _ method: String,
        _ path: String,
        body: String? = nil,
        hiding secrets: [String] = []
    ) async throws(ProviderError) -> Reply {
        let credentials = try OpenRC(from: configuration.credentials)
        var cachedSession = cached.withLock { $0?.credentials == credentials ? $0 : nil }
        while true {
            let session = if let cachedSession { cachedSession } else { try await logIn(credentials) }
            let headers = ["X-Auth-Token": session.token, "OpenStack-API-Version": "compute 2.90"]
            let response = try await send(
                HTTPRequest(method, session.endpoint + path, headers: headers, body: body),
                credentials
            )
            guard response.status == 401, cachedSession != nil else {
                let subject = "Nova \(method) \(printable(String(path.prefix { $0 != "?" })))"
                return Reply(
                    response: response,
                    subject: subject,
                    secrets: secrets + credentials.secrets + [session.token]
                )
            }
            // The token has expired or was revoked. Log in again; if the new token is refused too, that response is
            // returned.
            cachedSession = nil
        }
    }

    /// Sends a request, and retries while it is throttled.
    private func send(_ request: HTTPRequest, _ credentials: OpenRC) async throws(ProviderError) -> HTTPResponse {
        var request = request
        request.headers["Accept"] = "application/json"
        if request.body != nil { request.headers["Content-Type"] = "application/json" }
        request.caFile = configuration.caFile ?? credentials["CACERT"]
        var attempt = 0
        while true {
            let response = try await http.call(request)
            guard response.status == 429, try await configuration.timeouts.waitForRetry(after: attempt) else {
                return response
            }
            attempt += 1
        }
    }

    private func logIn(_ credentials: OpenRC) async throws(ProviderError) -> Session {
        let keystone = try configuration.keystone(credentials)
        let response = try await send(
            HTTPRequest("POST", "\(keystone)/auth/tokens", body: credentials.login),
            credentials
        )
        let tokenResponse = try Reply(response: response, subject: "Keystone", secrets: credentials.secrets).value(
            TokenResponse.self
        )
        guard let token = response.headers["x-subject-token"], !token.isEmpty else {
            throw ProviderError(.uncertain, "Keystone: the answer has no token; check the address")
        }
        let endpoint = try endpoint(in: tokenResponse, credentials, isSecure: keystone.hasPrefix("https:"))
        let session = Session(credentials: credentials, token: token, endpoint: endpoint)
        cached.withLock { $0 = session }
        return session
    }

    private func endpoint(
        in tokenResponse: TokenResponse,
        _ credentials: OpenRC,
        isSecure: Bool
    ) throws(ProviderError) -> String {
        if let endpoint = configuration.endpoint { return endpoint }
        let region = configuration.region ?? credentials["REGION_NAME"]
        // Older openrc files use `publicURL` instead of `public`.
        let interface =
            configuration.interface?.rawValue ?? String((credentials["INTERFACE"] ?? "public").prefix { $0 != "U" })
        let computeEndpoints = (tokenResponse.token.catalog ?? []).filter { $0.type == "compute" }.flatMap(\.endpoints)
        let matchingEndpoints = computeEndpoints.filter {
            $0.interface == interface && (region == nil || $0.region == region)
        }
        guard Set(matchingEndpoints.map(\.region)).count == 1,
            let url = matchingEndpoints.first.flatMap({ baseURL($0.url) })
        else {
            let offers = computeEndpoints.map { "\($0.region ?? "") \($0.interface)" }.sorted().joined(separator: ", ")
            let detail = computeEndpoints.isEmpty ? "has no compute service" : "offers compute as \(printable(offers))"
            throw ProviderError(.refused, "Keystone's catalog \(detail); set region and interface, or endpoint")
        }
        // Refuse a silent downgrade to HTTP, which would expose tokens and the nodes' private keys.
        guard !isSecure || url.hasPrefix("https:") else {
            let remedy = "to use it anyway, put it in the setting endpoint"
            throw ProviderError(.refused, "Keystone's catalog names \(printable(url)), without TLS; \(remedy)")
        }
        return url
    }
}
