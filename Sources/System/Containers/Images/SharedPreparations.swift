/// Deduplicates concurrent preparations of one image; cancelling one request does not affect the others.
actor SharedPreparations<Key: Hashable & Sendable> {
    typealias Report = @Sendable (String) async -> Void
    typealias Work = @Sendable (_ report: @escaping Report) async throws -> PreparedImage

    private enum Event: Sendable {
        case progress(String)
        case ended(Result<PreparedImage, any Error>)
    }

    private struct Preparation {
        /// The request with whose credentials and disk quota the work runs.
        let starter: Int
        let task: Task<Void, Never>
        var waiters: [Int: AsyncStream<Event>.Continuation] = [:]
    }

    /// How long work continues without a request, since a job is often submitted again at once.
    private let grace: Duration
    private var preparations: [Key: Preparation] = [:]
    private var lastRequest = 0

    init(grace: Duration = .seconds(30)) { self.grace = grace }

    /// Runs `work`, or waits for the work that runs under the same key.
    func run(_ key: Key, report: Report?, _ work: @escaping Work) async throws -> PreparedImage {
        lastRequest += 1
        let request = lastRequest
        defer { leave(key, request) }
        while true {
            try Task.checkCancellation()
            let (events, waiter) = AsyncStream.makeStream(of: Event.self, bufferingPolicy: .bufferingNewest(8))
            if preparations[key] == nil { start(key, for: request, work) }
            preparations[key]?.waiters[request] = waiter
            for await event in events {
                switch event {
                case .progress(let text): await report?(text)
                case .ended(let result): return try result.get()
                }
            }
        }
    }

    private func start(_ key: Key, for request: Int, _ work: @escaping Work) {
        let task = Task(name: "image.prepare") {
            do {
                let image = try await work { await self.broadcast($0, key) }
                finish(key, .success(image))
            } catch { finish(key, .failure(error)) }
        }
        preparations[key] = Preparation(starter: request, task: task)
    }

    private func broadcast(_ text: String, _ key: Key) {
        for (_, waiter) in preparations[key]?.waiters ?? [:] { waiter.yield(.progress(text)) }
    }

    /// Wakes the waiting requests; a request that gets no result starts the work again.
    private func finish(_ key: Key, _ result: Result<PreparedImage, any Error>) {
        guard let preparation = preparations.removeValue(forKey: key) else { return }
        var isForAll = true
        if case .failure(let error) = result {
            // Other errors may be the starter's own: its job has ended, its secret is gone, or its quota is used up.
            let code = (error as? ContainerError)?.code
            let isOfImage = code == .imageMissing || code == .imageInvalid || code == .timedOut
            isForAll = isOfImage && preparation.waiters[preparation.starter] != nil
        }
        for (request, waiter) in preparation.waiters {
            if isForAll || request == preparation.starter { waiter.yield(.ended(result)) }
            waiter.finish()
        }
    }

    private func leave(_ key: Key, _ request: Int) {
        preparations[key]?.waiters[request] = nil
        guard let preparation = preparations[key], preparation.waiters.isEmpty else { return }
        Task(name: "image.abandon") {
            try? await Task.sleep(for: grace)
            if preparations[key]?.waiters.isEmpty == true { preparation.task.cancel() }
        }
    }
}
