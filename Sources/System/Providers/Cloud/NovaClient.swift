internal import HTTPClient
internal import FoundationEssentials
internal import Synchronization

/// A client for Nova, OpenStack's compute service, and for Neutron and Glance; it authenticates through Keystone.
final class NovaClient: Sendable {
    /// A service by its type in Keystone's catalog.
    enum Service: String {
        case compute, network, image

        var name: String { self == .compute ? "Nova" : self == .network ? "Neutron" : "Glance" }
        /// The API version that follows the catalog's URL; Nova's is a part of that URL.
        var version: String { self == .compute ? "" : self == .network ? "/v2.0" : "/v2" }
    }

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
                case 409 where message.lowercased().contains("quota"): (.refused, "ask for a higher quota")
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
        let details: TokenResponse.Token
        /// Whether Keystone was reached over TLS.
        let isSecure: Bool
    }

    private struct TokenResponse: Decodable {
        struct Endpoint: Decodable {
            let interface: String
            let region: String?
            let url: String
        }
        struct Entry: Decodable {
            let type: String
            let endpoints: [Endpoint]
        }
        struct Project: Decodable { let id: String }
        struct Token: Decodable {
            let catalog: [Entry]?
            let project: Project?
        }
        let token: Token
    }

    let configuration: OpenStackProvider.Configuration
    private let http: any HTTPClient
    private let cached = Mutex<Session?>(nil)

    init(_ configuration: OpenStackProvider.Configuration, http: any HTTPClient) {
        self.configuration = configuration
        self.http = http
    }

    /// The ID of the credentials' project.
    func project() async throws(ProviderError) -> String {
        let credentials = try OpenRC(from: configuration.credentials)
        let known = cached.withLock { $0?.credentials == credentials ? $0 : nil }
        let session = if let known { known } else { try await logIn(credentials) }
        guard let id = session.details.project?.id else {
            throw ProviderError(.refused, "Keystone's token has no project; set OS_PROJECT_NAME")
        }
        return id
    }

    func call(
        _ method: String,
        _ path: String,
        of service: Service = .compute,
        body: String? = nil,
        hiding secrets: [String] = []
    ) async throws(ProviderError) -> Reply {
        let credentials = try OpenRC(from: configuration.credentials)
        var cachedSession = cached.withLock { $0?.credentials == credentials ? $0 : nil }
        while true {
            let session = if let cachedSession { cachedSession } else { try await logIn(credentials) }
            let headers = ["X-Auth-Token": session.token, "OpenStack-API-Version": "compute 2.90"]
            let response = try await send(
                HTTPRequest(method, try endpoint(of: service, session) + path, headers: headers, body: body),
                credentials
            )
            guard response.status == 401, cachedSession != nil else {
                let subject = "\(service.name) \(method) \(printable(String(path.prefix { $0 != "?" })))"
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
        let session = Session(
            credentials: credentials,
            token: token,
            details: tokenResponse.token,
            isSecure: keystone.hasPrefix("https:")
        )
        // A session without Nova is not kept, so that a corrected catalog is read.
        _ = try endpoint(of: .compute, session)
        cached.withLock { $0 = session }
        return session
    }

    private func endpoint(of service: Service, _ session: Session) throws(ProviderError) -> String {
        if service == .compute, let endpoint = configuration.endpoint { return endpoint }
        let credentials = session.credentials
        let region = configuration.region ?? credentials["REGION_NAME"]
        // Older openrc files use `publicURL` instead of `public`.
        let interface =
            configuration.interface?.rawValue ?? String((credentials["INTERFACE"] ?? "public").prefix { $0 != "U" })
        let endpoints = (session.details.catalog ?? []).filter { $0.type == service.rawValue }.flatMap(\.endpoints)
        let matchingEndpoints = endpoints.filter {
            $0.interface == interface && (region == nil || $0.region == region)
        }
        guard Set(matchingEndpoints.map(\.region)).count == 1,
            let url = matchingEndpoints.first.flatMap({ baseURL($0.url) })
        else {
            let offers = endpoints.map { "\($0.region ?? "") \($0.interface)" }.sorted().joined(separator: ", ")
            let detail = endpoints.isEmpty ? "has no \(service) service" : "offers \(service) as \(printable(offers))"
            throw ProviderError(.refused, "Keystone's catalog \(detail); set region and interface, or endpoint")
        }
        // Refuse a silent downgrade to HTTP, which would expose tokens and the nodes' private keys.
        guard !session.isSecure || url.hasPrefix("https:") else {
            let remedy =
                service == .compute
                ? "to use it anyway, put it in the setting endpoint" : "choose another interface, or tell the operator"
            throw ProviderError(.refused, "Keystone's catalog names \(printable(url)), without TLS; \(remedy)")
        }
        return url.hasSuffix(service.version) ? url : url + service.version
    }
}
