/// A dump that begins while its container still runs, and waits when all that is left needs a frozen one.
final class EarlyDump<Value: Sendable>: Sendable {
    private let task: Task<Value, any Error>
    private let ready: AsyncStream<Void>
    private let proceed: AsyncStream<Void>.Continuation

    /// `body` dumps, and calls what it is given at that point.
    init(_ body: @escaping @Sendable (_ whenReady: @escaping DumpPause) async throws -> Value) {
        let ready = AsyncStream<Void>.makeStream()
        let proceed = AsyncStream<Void>.makeStream()
        self.ready = ready.stream
        self.proceed = proceed.continuation
        task = Task(name: "dump.early") {
            defer { ready.continuation.finish() }
            return try await body {
                ready.continuation.yield()
                for await _ in proceed.stream { return }
                throw CancellationError()
            }
        }
    }

    deinit { proceed.finish() }

    /// Returns when the container should be frozen; throws what has kept the dump from coming so far.
    func waitUntilReady() async throws {
        for await _ in ready { return }
        try Task.checkCancellation()
        _ = try await task.value
    }

    /// Lets it go on, and waits for its end; cancelling the task cancels it.
    func finish() async throws -> Value {
        proceed.yield()
        return try await withTaskCancellationHandler {
            try await task.value
        } onCancel: {
            task.cancel()
        }
    }

    /// Calls it off, and waits until nothing of it runs.
    func cancel() async {
        proceed.finish()
        task.cancel()
        _ = await task.result
    }
}
