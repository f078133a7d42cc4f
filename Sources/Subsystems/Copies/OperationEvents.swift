/// The event loop of one operation, which feeds the results of I/O and timer expirations to its state machine.
package struct OperationEvents<Event: Sendable>: Sendable {
    private let stream: AsyncStream<Event>
    private let continuation: AsyncStream<Event>.Continuation

    /// The buffer is small, because an operation has only a few pending events.
    package init() { (stream, continuation) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(64)) }

    /// Queues an event for the operation; never waits.
    package func send(_ event: Event) { continuation.yield(event) }

    func finish() { continuation.finish() }

    /// Calls `body` with each event, and with nil at the start and at each deadline, until it returns true.
    package func drive(
        deadline: @escaping @Sendable () async -> ContinuousClock.Instant?,
        _ body: @escaping @Sendable (Event?) async -> Bool
    ) async {
        // The timer and the events share one stream, so they are handled in order.
        let (merged, merge) = AsyncStream<Event?>.makeStream(bufferingPolicy: .bufferingNewest(128))
        let reader = Task(name: "operation.answers") {
            for await event in stream { merge.yield(event) }
        }
        var timer: Task<Void, Never>?
        func resetTimer() async {
            timer?.cancel()
            guard let deadline = await deadline() else { return }
            timer = Task(name: "operation.deadline") {
                guard (try? await Task.sleep(until: deadline, clock: .continuous)) != nil else { return }
                merge.yield(nil)
            }
        }
        var isFinished = await body(nil)
        if !isFinished {
            await resetTimer()
            for await event in merged {
                isFinished = await body(event)
                if isFinished { break }
                await resetTimer()
            }
        }
        timer?.cancel()
        reader.cancel()
        continuation.finish()
    }
}
