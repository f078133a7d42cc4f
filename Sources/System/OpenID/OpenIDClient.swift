import ClusterModel
import Digests
package import HTTPClient

/// Gets an ID token for a user.
package struct OpenIDClient: Sendable {
    /// The tokens that a provider issues.
    package struct Tokens: Sendable {
        /// The ID token.
        package let id: String
        /// The access token for the userinfo endpoint; may be empty.
        package let access: String
    }

    /// A login that the user confirms on another device (RFC 8628).
    package struct DeviceRequest: Sendable {
        /// The verification URL that the user opens.
        package let verificationURL: String
        /// The code that the user enters or confirms on that page.
        package let userCode: String
        fileprivate let code: String
        fileprivate let verifier: String
        fileprivate let interval: Double
        fileprivate let lifetime: Double
    }

    static let deviceGrant = "urn:ietf:params:oauth:grant-type:device_code"

    private let provider: OpenIDProvider
    private let relay: (any OpenIDRelay)?
    private let scope: String
    private let metadata: Claims
    private let http: any HTTPClient

    /// Discovers the provider's endpoints.
    ///
    /// `scopes` are requested in addition to `openid`. A client with a secret needs a `relay`.
    package init(
        _ provider: OpenIDProvider,
        scopes: [String],
        relay: (any OpenIDRelay)? = nil,
        http: any HTTPClient = OpenIDProvider.http
    ) async throws(OpenIDError) {
        let all = try await provider.discover(with: http)
        // Keep only these entries to save memory, because a web server holds one client per pending login.
        let names = ["authorization_endpoint", "device_authorization_endpoint", "token_endpoint"]
        metadata = .object(names.reduce(into: [:]) { $0[$1] = all[$1] })
        self.provider = provider
        self.http = http
        self.relay = relay
        scope = Self.scope(with: scopes)
    }

    static func scope(with scopes: [String]) -> String {
        (["openid"] + scopes.filter { $0 != "openid" }).joined(separator: " ")
    }

    private static func challenge(for verifier: String) throws -> String {
        let digest = try RunningDigest()
        digest.update(Array(verifier.utf8))
        return base64URL(digest.bytes())
    }

    // MARK: The code flow

    /// Builds the authorization URL for the user's browser.
    ///
    /// `verifier` is the PKCE code verifier (RFC 7636).
    package func authorizationURL(redirect: String, state: String, nonce: String, verifier: String) throws -> String {
        let endpoint = try provider.endpoint("authorization_endpoint", in: metadata)
        let challenge = try Self.challenge(for: verifier)
        let query = OpenIDProvider.encode([
            ("response_type", "code"), ("client_id", provider.clientID), ("scope", scope), ("redirect_uri", redirect),
            ("state", state), ("nonce", nonce), ("code_challenge", challenge),
            ("code_challenge_method", "S256"),
        ])
        return endpoint + (endpoint.contains("?") ? "&" : "?") + query
    }

    /// Exchanges the authorization code in a redirect's query for tokens.
    ///
    /// The caller must have checked `state`.
    package func redeem(
        _ query: [String: String],
        redirect: String,
        verifier: String
    ) async throws(OpenIDError) -> Tokens {
        // RFC 9207: an authorization code from one provider must not be sent to another provider.
        guard query["iss"] ?? provider.issuer == provider.issuer else {
            throw OpenIDError("the response does not come from \(provider.issuer)")
        }
        guard let code = query["code"] else { throw Self.loginError(.object(query.mapValues(Claims.text))) }
        return try Self.tokens(
            in: await post([
                "grant_type": "authorization_code", "code": code, "code_verifier": verifier, "redirect_uri": redirect,
            ])
        )
    }

    // MARK: The device flow

    /// Whether the provider supports the device flow.
    package var hasDeviceFlow: Bool { metadata["device_authorization_endpoint"] != nil }

    /// Begins a login on another device.
    ///
    /// RFC 8628 has no PKCE, but Keycloak requires it, and other providers must ignore unknown parameters.
    package func requestDeviceCode(verifier: String) async throws -> DeviceRequest {
        let challenge = try Self.challenge(for: verifier)
        let response = try await post(["scope": scope, "code_challenge": challenge, "code_challenge_method": "S256"])
        guard response["error"]?.text == nil else { throw Self.loginError(response) }
        // Google uses the last name, which is from a draft of the standard.
        let addresses = ["verification_uri_complete", "verification_uri", "verification_url"]
        guard let code = response["device_code"]?.text, let userCode = response["user_code"]?.text,
            let address = addresses.compactMap({ response[$0]?.text }).first
        else { throw OpenIDError("the provider gave no device code with an address; log in with --browser") }
        return DeviceRequest(
            verificationURL: address,
            userCode: userCode,
            code: code,
            verifier: verifier,
            interval: min(max(response["interval"]?.number ?? 5, 1), 60),
            lifetime: min(response["expires_in"]?.number ?? 600, 1800)
        )
    }

    /// Polls until the user has confirmed or refused, or the code has expired.
    package func wait(
        for request: DeviceRequest,
        sleep: (Duration) async throws -> Void = { try await Task.sleep(for: $0) }
    ) async throws -> Tokens {
        var interval = request.interval
        var waited = 0.0
        let form = ["grant_type": Self.deviceGrant, "device_code": request.code, "code_verifier": request.verifier]
        while waited < request.lifetime {
            try await sleep(.seconds(interval))
            waited += interval
            let response: Claims
            do { response = try await post(form) } catch {
                guard error.isTransient else { throw error }
                continue
            }
            switch response["error"]?.text {
            case "authorization_pending": continue
            case "slow_down": interval += 5
            default: return try Self.tokens(in: response)
            }
        }
        throw OpenIDError("the code has expired before the login was confirmed; log in again")
    }

    private func post(_ form: [String: String]) async throws(OpenIDError) -> Claims {
        guard let relay else { return try await provider.post(form, metadata: metadata, with: http) }
        let fields = try await relay.post(form)
        return .object(fields.mapValues(Claims.text))
    }

    private static func tokens(in response: Claims) throws(OpenIDError) -> Tokens {
        guard let id = response["id_token"]?.text else { throw loginError(response) }
        return Tokens(id: id, access: response["access_token"]?.text ?? "")
    }

    private static func loginError(_ response: Claims) -> OpenIDError {
        let details = [response["error"]?.text, response["error_description"]?.text].compactMap(\.self)
        guard !details.isEmpty else {
            return OpenIDError("the provider gave no ID token; allow the scope openid for the client")
        }
        let cause = details.joined(separator: ": ")
        let isAboutClient = ["invalid_client", "unauthorized_client", "client_secret"].contains { cause.contains($0) }
        let remedy =
            isAboutClient ? "; have an administrator check the client's allowed flows, ID and --client-secret" : ""
        return OpenIDError("the provider refused the login (\(printable(cause)))\(remedy)")
    }
}
