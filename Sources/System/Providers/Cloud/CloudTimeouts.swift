internal import HTTPClient

/// How long a provider waits for a cloud that is throttled or eventually consistent.
package struct CloudTimeouts: Sendable {
    /// The delays between attempts; jitter shortens each by up to half.
    package var retryDelays: [Duration]
    /// How long a requested machine may take to appear in the cloud's listings.
    package var visibilityDelay: Duration

    package init(
        retryDelays: [Duration] = [0.5, 1, 2, 4, 8].map { .seconds($0) },
        visibilityDelay: Duration = .seconds(120)
    ) {
        self.retryDelays = retryDelays
        self.visibilityDelay = visibilityDelay
    }

    /// Sleeps before the retry of `attempt`, counted from 0; returns false if no retries are left.
    func waitForRetry(after attempt: Int) async throws(ProviderError) -> Bool {
        guard attempt < retryDelays.count else { return false }
        do { try await Task.sleep(for: retryDelays[attempt] * Double.random(in: 0.5...1)) } catch {
            throw ProviderError(.cancelled)
        }
        return true
    }
}

extension ProviderError {
    /// This error with the kind `uncertain`, for failures after which the machine may exist nevertheless.
    var asUncertain: ProviderError { ProviderError(.uncertain, description) }
}
