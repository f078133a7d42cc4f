/// Runs a pass at once, and again whenever it is woken or the time that it asked for has passed.
struct Wakeup: Sendable {
    private let signal = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

    /// Asks for a pass; several requests during one pass cause one more.
    func wake() { signal.continuation.yield() }

    /// Returns when the task is cancelled; `pass` says after how long it wants to run again.
    func run(_ pass: @Sendable () async -> Duration?) async {
        var timer: Task<Void, any Error>?
        defer { timer?.cancel() }
        wake()
        for await _ in signal.stream where !Task.isCancelled {
            timer?.cancel()
            timer = await pass().map { delay in
                Task(name: "function.timer") {
                    try await Task.sleep(for: delay)
                    wake()
                }
            }
        }
    }
}
