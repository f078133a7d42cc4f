/// A loop that runs a pass at once, and again when it is woken or its timer fires.
package struct WakeableLoop: Sendable {
    private let signal = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    package init() {}

    /// Asks for a pass; several requests during one pass cause only one further pass.
    package func wake() { signal.continuation.yield() }

    /// Runs until the task is cancelled.
    ///
    /// `pass` returns the delay until its next run, or nil to wait for `wake`.
    package func run(_ pass: @Sendable () async -> Duration?) async {
        var timer: Task<Void, any Error>?
        defer { timer?.cancel() }
        wake()
        for await _ in signal.stream where !Task.isCancelled {
            timer?.cancel()
            timer = await pass().map { delay in
                Task(name: "loop.timer") {
                    try await Task.sleep(for: delay)
                    wake()
                }
            }
        }
    }
}
