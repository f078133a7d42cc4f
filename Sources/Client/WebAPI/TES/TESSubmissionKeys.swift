/// The idempotency keys of GA4GH Task Execution Service (TES) submissions that are not yet confirmed to the client.
///
/// After a timeout or a 5xx response, the py-tes client resubmits its task to the legacy API path. Reusing the first
/// request's key keeps the task from running twice.
actor TESSubmissionKeys {
    /// The number of keys to keep; the oldest is evicted first.
    private static let capacity = 2000
    private static let lifetime = Duration.seconds(120)

    private var unconfirmedKeys: [(request: String, key: String, expiry: ContinuousClock.Instant)] = []

    /// Returns the idempotency key for a submission; `request` is a digest of the caller and the task.
    func key(for request: String, isLegacy: Bool, now: ContinuousClock.Instant) -> String {
        if isLegacy, let index = unconfirmedKeys.firstIndex(where: { $0.request == request && $0.expiry > now }) {
            return unconfirmedKeys.remove(at: index).key
        }
        let key = String(UInt128.random(in: .min ... .max), radix: 16)
        if !isLegacy { unconfirmedKeys = unconfirmedKeys.suffix(Self.capacity) + [(request, key, now + Self.lifetime)] }
        return key
    }

    func markConfirmed(_ key: String) { unconfirmedKeys.removeAll { $0.key == key } }
}
