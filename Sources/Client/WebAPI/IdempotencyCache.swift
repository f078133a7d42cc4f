import ClusterModel
import Digests
import HTTPServer
import LinuxSystem
import NIOHTTP1
import Transport

/// Replays the first response to a repeated request, for methods that the cluster does not deduplicate itself.
actor IdempotencyCache {
    static let keyLimit = 64
    /// The oldest response is forgotten first.
    private static let capacity = 2000

    private var entries: [String: (request: String, response: Task<Response, any Error>)] = [:]
    private var order: [String] = []

    /// `respond` runs to its end even if the client goes away, so that the client's next attempt gets the outcome.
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
        order.append(key)
        if order.count > Self.capacity { entries[order.removeFirst()] = nil }
        do { return try await response.value } catch {
            // Only a failure that may have had an effect is kept; after any other the request can be tried again.
            let failure = error as? RPCFailure
            if failure?.wasNotBegun != false || ![.unavailable, .deadlineExceeded].contains(failure?.code) {
                entries[key] = nil
                order.removeAll { $0 == key }
            }
            throw error
        }
    }
}
