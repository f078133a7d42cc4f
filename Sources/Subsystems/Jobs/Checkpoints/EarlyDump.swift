/// Starts runc and CRIU while the container still runs, which shortens the freeze.
///
/// The dump pauses at the first step that needs a frozen container.
final class EarlyDump<Value: Sendable>: Sendable {
    private let task: Task<Value, any Error>
    private let ready: AsyncStream<Void>
    private let proceed: AsyncStream<Void>.Continuation

    /// `body` runs the dump, and calls `beforeFreeze` where it must pause.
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

    /// Returns when the dump is ready for the freeze; throws if it has failed before that.
    func waitUntilReady() async throws {
        for await _ in ready { return }
        try Task.checkCancellation()
        _ = try await task.value
    }

    /// Resumes the dump and waits for its end; cancelling the task cancels the dump.
    func finish() async throws -> Value {
        proceed.yield()
        return try await withTaskCancellationHandler {
            try await task.value
        } onCancel: {
            task.cancel()
        }
    }

    /// Cancels the dump and waits until it has stopped.
    func cancel() async {
        proceed.finish()
        task.cancel()
        _ = await task.result
    }
}
