package import ClusterModel
package import HTTPClient

/// Verifies ID tokens, and caches their providers' signing keys.
package actor IDTokenVerifier {
    private struct ProviderKeys {
        var metadata: Claims
        var keys: [SigningKey]
        var time: Timestamp
    }

    /// The longest time for which a withdrawn key is still accepted.
    private static let cacheLifetime = Duration.seconds(3600)

    private let http: any HTTPClient
    private let minimumFetchInterval: Duration
    private var cache: [OpenIDProvider: ProviderKeys] = [:]
    private var fetches: [OpenIDProvider: Task<Result<ProviderKeys, OpenIDError>, Never>] = [:]
    private var lastFetch: [String: ContinuousClock.Instant] = [:]

    /// Creates a verifier.
    ///
    /// `minimumFetchInterval` is the minimum interval between two key downloads from one provider.
    package init(http: any HTTPClient = OpenIDProvider.http, minimumFetchInterval: Duration = .seconds(1)) {
        self.http = http
        self.minimumFetchInterval = minimumFetchInterval
    }

    /// Parses a token, and verifies that the provider issued it for this client.
    package func verify(
        _ text: String,
        of provider: OpenIDProvider,
        now: Timestamp
    ) async throws(OpenIDError) -> IDToken {
        let token = try IDToken(text, of: provider, now: now)
        if let cached = cache[provider], now - cached.time < Self.cacheLifetime, token.isSigned(byOneOf: cached.keys) {
            return token
        }
        guard token.isSigned(byOneOf: try await fetch(provider, now: now).keys) else {
            throw OpenIDError("the ID token is not signed with a key of \(provider.issuer)")
        }
        return token
    }

    /// Fetches the userinfo claims for the subject of a verified token.
    package func userinfo(
        for token: IDToken,
        accessToken: String,
        of provider: OpenIDProvider
    ) async throws(OpenIDError) -> Claims {
        let url = try provider.endpoint("userinfo_endpoint", in: cache[provider]?.metadata ?? .other)
        let claims = try await provider.get(url, bearer: accessToken, with: http)
        guard claims["sub"]?.text?.utf8.elementsEqual(token.subject.utf8) == true else {
            throw OpenIDError("the access token and the ID token belong to different users")
        }
        return claims
    }

    /// A confidential client that shares this verifier's cached metadata.
    package func confidentialClient(
        of provider: OpenIDProvider,
        secret: String,
        scopes: [String],
        now: Timestamp
    ) async throws(OpenIDError) -> ConfidentialClient {
        let metadata: Claims
        if let cached = cache[provider], now - cached.time < Self.cacheLifetime {
            metadata = cached.metadata
        } else {
            metadata = try await fetch(provider, now: now).metadata
        }
        return ConfidentialClient(provider: provider, secret: secret, scopes: scopes, metadata: metadata, http: http)
    }

    /// Throws unless the provider answers and has a key that can be used.
    package func probe(_ provider: OpenIDProvider, now: Timestamp) async throws(OpenIDError) {
        guard try await fetch(provider, now: now).keys.isEmpty else { return }
        throw OpenIDError("the provider \(provider.issuer) publishes no key for RS256 or ES256")
    }

    /// Downloads a provider's metadata and keys.
    ///
    /// Concurrent callers share one download.
    private func fetch(_ provider: OpenIDProvider, now: Timestamp) async throws(OpenIDError) -> ProviderKeys {
        let task = fetches[provider] ?? Task(name: "openid.keys") { await download(provider, now: now) }
        fetches[provider] = task
        return try await task.value.get()
    }

    private func download(_ provider: OpenIDProvider, now: Timestamp) async -> Result<ProviderKeys, OpenIDError> {
        if let last = lastFetch[provider.issuer] { try? await Task.sleep(until: last + minimumFetchInterval) }
        defer { (fetches[provider], lastFetch[provider.issuer]) = (nil, .now) }
        do {
            let metadata = try await provider.discover(with: http)
            let set = try await provider.get(provider.endpoint("jwks_uri", in: metadata), with: http)
            let keys = (set["keys"]?.elements ?? []).prefix(64).compactMap(SigningKey.init)
            let fresh = ProviderKeys(metadata: metadata, keys: keys, time: now)
            cache[provider] = fresh
            return .success(fresh)
        } catch {
            return .failure(error)
        }
    }
}
