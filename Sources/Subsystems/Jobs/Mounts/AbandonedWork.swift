/// The error for work that did not return after its cancellation, because a file server blocks its thread.
struct AbandonedWork: Error, CustomStringConvertible {
    /// How long cancelled work may take to return.
    static let timeout = Duration.seconds(5)

    var description: String { "it was cancelled, and a file system did not answer in time" }
}

extension Task where Failure == any Error {
    /// Waits for a task that a file server may block, since such a thread cannot be interrupted.
    ///
    /// Cancelling the caller cancels the task. If it does not return soon, this throws ``AbandonedWork`` and leaves
    /// it running.
    func valueUnlessAbandoned(after timeout: Duration = AbandonedWork.timeout) async throws -> Success {
        let (results, sink) = AsyncStream<Result<Success, any Error>>.makeStream()
        Task<Void, Never>(name: "blocking.result") { sink.yield(await result) }
        // A separate task, because a cancelled one stops reading a stream at once.
        let reader = Task(name: "blocking.wait") {
            for await result in results { return try result.get() }
            throw AbandonedWork()
        }
        return try await withTaskCancellationHandler {
            try await reader.value
        } onCancel: {
            cancel()
            Task<Void, Never>(name: "blocking.timeout") {
                try? await Task<Never, Never>.sleep(for: timeout)
                sink.finish()
            }
        }
    }
}
