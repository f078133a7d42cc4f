internal import LinuxSystem
internal import Synchronization

/// An HTTP client that runs libcurl on dedicated threads, which exit when no request is waiting.
package final class CurlClient: HTTPClient {
    /// The client that all cloud providers share, so that one thread limit applies to all their requests.
    package static let shared = CurlClient()

    private typealias Outcome = Result<HTTPResponse, HTTPError>

    private final class Call: Sendable {
        let request: HTTPRequest
        let deadline: ContinuousClock.Instant
        let outcome: AsyncStream<Outcome>.Continuation
        let isAbandoned = Atomic(false)

        init(
            _ request: HTTPRequest,
            until deadline: ContinuousClock.Instant,
            _ outcome: AsyncStream<Outcome>.Continuation
        ) {
            self.request = request
            self.deadline = deadline
            self.outcome = outcome
        }
    }

    private let timeLimit: Duration
    private let responseLimitBytes: Int
    private let threadLimit: Int
    private let state = Mutex<(waiting: [Call], threadCount: Int)>(([], 0))

    /// Creates a client.
    ///
    /// Requests beyond `threadLimit` are queued, and their time in the queue counts towards `timeLimit`.
    package init(timeLimit: Duration = .seconds(60), responseLimitBytes: Int = 8 << 20, threadLimit: Int = 32) {
        self.timeLimit = timeLimit
        self.responseLimitBytes = responseLimitBytes
        self.threadLimit = threadLimit
    }

    package func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse {
        guard !Task.isCancelled else { throw .cancelled }
        // A stream ends when its reader is cancelled, so the caller never waits for the libcurl thread to notice the
        // cancellation.
        let (outcomes, continuation) = AsyncStream.makeStream(of: Outcome.self)
        let call = Call(request, until: .now + timeLimit, continuation)
        try enqueue(call)
        for await outcome in outcomes { return try outcome.get() }
        call.isAbandoned.store(true, ordering: .relaxed)
        throw .cancelled
    }

    private func enqueue(_ call: Call) throws(HTTPError) {
        try state.withLock { state throws(HTTPError) in
            if state.threadCount < threadLimit {
                do throws(SystemError) { try SystemThread.start(name: "http") { self.work() } } catch {
                    throw HTTPError(.uncertain, error.description)
                }
                state.threadCount += 1
            }
            state.waiting.append(call)
        }
    }

    private func work() {
        while let call = next() {
            let transfer = CurlTransfer(limitBytes: responseLimitBytes) { call.isAbandoned.load(ordering: .relaxed) }
            do throws(HTTPError) {
                call.outcome.yield(.success(try transfer.run(call.request, within: call.deadline - .now)))
            } catch {
                call.outcome.yield(.failure(error))
            }
        }
    }

    private func next() -> Call? {
        state.withLock { state in
            guard state.waiting.isEmpty else { return state.waiting.removeFirst() }
            state.threadCount -= 1
            return nil
        }
    }
}
