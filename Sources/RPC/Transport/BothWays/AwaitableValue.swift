import Synchronization

/// A value that an event loop changes and tasks wait on: a condition variable that blocks no thread.
final class AwaitableValue<Value: Sendable>: Sendable {
    private struct State {
        var value: Value
        /// Tells a task that is about to wait whether it has missed a change.
        var changeCount: UInt64 = 0
        var waiters: [CheckedContinuation<Void, Never>] = []
    }

    private let state: Mutex<State>

    init(_ value: Value) { state = Mutex(State(value: value)) }

    var value: Value { state.withLock { $0.value } }

    /// Changes the value, and wakes all waiters.
    func change<Outcome: Sendable>(_ body: (inout Value) -> Outcome) -> Outcome {
        let (outcome, waiters) = state.withLock { state in
            defer { state.waiters = [] }
            state.changeCount += 1
            return (body(&state.value), state.waiters)
        }
        for waiter in waiters { waiter.resume() }
        return outcome
    }

    /// Runs `attempt` under the lock, now and after each change, until it returns a value or the task is cancelled.
    func wait<Outcome: Sendable>(for attempt: (inout Value) throws -> Outcome?) async throws -> Outcome {
        while true {
            try Task.checkCancellation()
            let (outcome, seen) = try state.withLock { state in (try attempt(&state.value), state.changeCount) }
            if let outcome { return outcome }
            await withTaskCancellationHandler {
                await withCheckedContinuation { (waiter: CheckedContinuation<Void, Never>) in
                    let hasChanged = state.withLock { state in
                        guard state.changeCount == seen else { return true }
                        state.waiters.append(waiter)
                        return false
                    }
                    if hasChanged { waiter.resume() }
                }
            } onCancel: {
                change { _ in }
            }
        }
    }
}
