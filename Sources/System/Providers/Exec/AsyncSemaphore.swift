internal import Synchronization

/// A first-in, first-out counting semaphore.
final class AsyncSemaphore: Sendable {
    private let state: Mutex<(freeCount: Int, waiting: [CheckedContinuation<Void, Never>])>

    init(limit: Int) { state = Mutex((limit, [])) }

    /// Waits for a slot, ignoring cancellation.
    ///
    /// The wait is bounded, because every holder has a timeout.
    func acquire() async {
        await withCheckedContinuation { continuation in
            state.withLock { state in
                guard state.freeCount > 0 else { return state.waiting.append(continuation) }
                state.freeCount -= 1
                continuation.resume()
            }
        }
    }

    func release() {
        state.withLock { state in
            if state.waiting.isEmpty { state.freeCount += 1 } else { state.waiting.removeFirst().resume() }
        }
    }
}
