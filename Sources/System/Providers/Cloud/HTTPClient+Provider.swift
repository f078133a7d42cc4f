internal import HTTPClient

extension HTTPClient {
    /// Sends a request on behalf of a provider.
    func call(_ request: HTTPRequest) async throws(ProviderError) -> HTTPResponse {
        do { return try await send(request) } catch { throw ProviderError(error) }
    }
}

extension ProviderError {
    init(_ error: HTTPError) { self.init(error.kind == .refused ? .refused : .uncertain, error.description) }
}
