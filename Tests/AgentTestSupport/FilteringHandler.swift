import NIO
import Transport

/// Shows each request to a test, and refuses the calls that the test does not admit.
struct FilteringHandler: RPCHandler {
    let handler: any RPCHandler
    /// It may be called twice for one request.
    let admits: @Sendable (RPCRequest) -> Bool

    func answerInline(_ request: RPCRequest) -> ByteBuffer? { admits(request) ? handler.answerInline(request) : nil }

    func handle(_ call: RPCCall) async throws {
        guard admits(call.request) else { throw RPCFailure(.unavailable, "the test refuses it", isSafeToRetry: true) }
        try await handler.handle(call)
    }
}
