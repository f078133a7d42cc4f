internal import HTTPClient

/// How long a provider waits for a cloud that is busy, or does not show yet what it has made.
package struct CloudTimeouts: Sendable {
    /// Between the tries of one call, each shortened by chance by up to half, so that callers do not return together.
    package var pauses: [Duration]
    /// How long after it was asked for a machine may still appear.
    package var settlingTime: Duration

    package init(pauses: [Duration] = [0.5, 1, 2, 4, 8].map { .seconds($0) }, settlingTime: Duration = .seconds(120)) {
        (self.pauses, self.settlingTime) = (pauses, settlingTime)
    }

    /// Waits after a try, counted from 0; false when that was the last.
    func pause(after attempt: Int) async throws(ProviderError) -> Bool {
        guard attempt < pauses.count else { return false }
        do { try await Task.sleep(for: pauses[attempt] * Double.random(in: 0.5...1)) } catch {
            throw ProviderError(.cancelled)
        }
        return true
    }
}

extension ProviderError {
    /// The same words where a machine may exist, which `refused` would deny.
    var doubted: ProviderError { ProviderError(.uncertain, description) }
}
