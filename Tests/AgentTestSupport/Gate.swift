import Synchronization

/// A place where a step waits until the test has seen it there and lets it go.
final class Gate: Sendable {
    private struct State {
        var isOpen = false
        var arrivals = 0
        var waiting: [Int: CheckedContinuation<Void, any Error>] = [:]
        var spectators: [Int: (count: Int, continuation: CheckedContinuation<Void, Never>)] = [:]
        var last = 0
    }

    private let state = Mutex(State())

    /// Whether waiting tasks behave like threads that a file server blocks.
    private let ignoresCancellation: Bool

    init(ignoringCancellation: Bool = false) { ignoresCancellation = ignoringCancellation }

    /// Waits until the gate is opened; a task that is cancelled goes no further.
    func pass() async throws {
        let number = state.withLock { state in
            state.last += 1
            return state.last
        }
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Void, any Error>) in
                let (isOpen, spectators) = state.withLock { state in
                    state.arrivals += 1
                    let seen = state.spectators.filter { $0.value.count <= state.arrivals }
                    for number in seen.keys { state.spectators[number] = nil }
                    if !state.isOpen { state.waiting[number] = continuation }
                    return (state.isOpen, seen)
                }
                for spectator in spectators.values { spectator.continuation.resume() }
                if isOpen { return continuation.resume() }
                if Task.isCancelled { cancel(number) }
            }
        } onCancel: {
            cancel(number)
        }
    }

    private func cancel(_ number: Int) {
        if ignoresCancellation { return }
        state.withLock { $0.waiting.removeValue(forKey: number) }?.resume(throwing: CancellationError())
    }

    /// Waits until that many steps have come here, now or before; a test that is out of time waits no longer.
    func reached(_ count: Int = 1) async {
        let number = state.withLock { state in
            state.last += 1
            return state.last
        }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let isThere = state.withLock { state in
                    if state.arrivals >= count || Task.isCancelled { return true }
                    state.spectators[number] = (count, continuation)
                    return false
                }
                if isThere { continuation.resume() }
            }
        } onCancel: {
            state.withLock { $0.spectators.removeValue(forKey: number) }?.continuation.resume()
        }
    }

    /// How many steps have come here.
    var arrivals: Int { state.withLock { $0.arrivals } }

    /// Lets go whoever waits and whoever comes.
    func open() {
        let waiting = state.withLock { state in
            state.isOpen = true
            defer { state.waiting = [:] }
            return Array(state.waiting.values)
        }
        for one in waiting { one.resume() }
    }
}
