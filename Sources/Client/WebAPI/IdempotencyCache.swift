import ClusterModel
import Digests
import HTTPServer
import LinuxSystem
import NIOHTTP1
import Transport

/// Replays the first response to a repeated request, for methods that the cluster does not deduplicate itself.
actor IdempotencyCache {
    static let keyLimit = 64
    /// The maximum number of cached responses; the oldest is evicted first.
    private static let capacity = 2000

    private var entries: [String: (request: String, response: Task<Response, any Error>)] = [:]
    private var keysByAge: [String] = []

    /// Returns the cached response for an idempotency key, or calls `respond` and caches its response.
    ///
    /// `respond` runs to completion even if the client disconnects, so that the client's retry gets the outcome.
    func response(
        to request: String,
        key: String,
        of credential: Credential,
        _ respond: @escaping @Sendable () async throws -> Response
    ) async throws -> Response {
        let key = credential.id + " " + key
        let request = try RunningDigest.of(text: request)
        if let first = entries[key] {
            guard first.request == request else {
                throw APIError(
                    .unprocessableEntity,
                    "this Idempotency-Key was used for another request; use a new one",
                    code: .idempotencyKeyReused
                )
            }
            return try await first.response.value
        }
        let response = Task(name: "web.idempotent") { try await respond() }
        entries[key] = (request, response)
        keysByAge.append(key)
        if keysByAge.count > Self.capacity { entries[keysByAge.removeFirst()] = nil }
        do { return try await response.value } catch {
            // Keep a failure cached only if the request may have taken effect. Otherwise a retry must run it again.
            let failure = error as? RPCFailure
            if failure?.isSafeToRetry != false || ![.unavailable, .deadlineExceeded].contains(failure?.code) {
                entries[key] = nil
                keysByAge.removeAll { $0 == key }
            }
            throw error
        }
    }
}
