internal import Glibc
internal import LinuxSystem
internal import Synchronization

/// Dedicated threads for blocking or CPU-heavy work.
///
/// Swift's cooperative pool has one thread per core for the whole agent, so compression there would delay urgent work
/// such as resizing containers.
enum WorkerThreads {
    private final class Work: Sendable {
        let niceness: Int
        let body: @Sendable () -> Void
        init(niceness: Int, body: @escaping @Sendable () -> Void) {
            self.niceness = niceness
            self.body = body
        }
    }

    /// Runs `body` on a dedicated thread, and suspends until it returns.
    ///
    /// The flag tells `body` if the task is cancelled. The thread releases its references to `body` and the result
    /// before the caller resumes. An ``ImageStore`` that `body` captured therefore closes as soon as the caller
    /// releases it.
    @concurrent
    static func run<Result: Sendable>(
        _ body: @escaping @Sendable (CancellationFlag) throws -> Result
    ) async throws -> Result {
        let flag = CancellationFlag()
        let once = Once(body)
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Void, any Error>) in
                do throws(SystemError) {
                    let thread = try start(niceness: 0) {
                        once.run(flag)
                        continuation.resume()
                    }
                    pthread_detach(thread)
                } catch {
                    continuation.resume(throwing: error)
                }
            }
        } onCancel: {
            flag.set()
        }
        return try once.take()
    }

    /// Holds a closure until it has run, and its result until it is taken.
    private final class Once<Output: Sendable>: Sendable {
        private let body: Mutex<(@Sendable (CancellationFlag) throws -> Output)?>
        private let result = Mutex<Result<Output, any Error>?>(nil)

        init(_ body: @escaping @Sendable (CancellationFlag) throws -> Output) { self.body = Mutex(body) }

        func run(_ flag: CancellationFlag) {
            let closure = body.withLock { body in
                defer { body = nil }
                return body
            }
            guard let closure else { preconditionFailure("a body was run twice") }
            let outcome = Result { try closure(flag) }
            result.withLock { $0 = outcome }
        }

        /// Returns the result; passing it through the continuation would let the worker thread retain it.
        func take() throws -> Output {
            let outcome = result.withLock { result in
                defer { result = nil }
                return result
            }
            guard let outcome else { preconditionFailure("a result is taken before its body has run, or twice") }
            return try outcome.get()
        }
    }

    /// Runs `body` on up to `count` threads, as many as can be started, and waits for all of them.
    static func parallel(count: Int, niceness: Int, _ body: @escaping @Sendable () -> Void) {
        guard count > 1 else {
            body()
            return
        }
        let threads = (0..<count).compactMap { _ in try? start(niceness: niceness, body) }
        if threads.isEmpty { body() }
        for thread in threads { pthread_join(thread, nil) }
    }

    private static func start(niceness: Int, _ body: @escaping @Sendable () -> Void) throws(SystemError) -> pthread_t {
        let work = unsafe Unmanaged.passRetained(Work(niceness: niceness, body: body))
        var thread = pthread_t()
        let code = unsafe pthread_create(
            &thread,
            nil,
            { argument in
                guard let argument = unsafe argument else { return nil }
                let work = unsafe Unmanaged<Work>.fromOpaque(argument).takeRetainedValue()
                // Linux has a nice value per thread. A failure only leaves the priority unchanged.
                if work.niceness > 0 {
                    _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, Int32(work.niceness))
                }
                work.body()
                return nil
            },
            work.toOpaque()
        )
        guard code == 0 else {
            unsafe work.release()
            throw SystemError("start a thread", "", code: code)
        }
        return thread
    }
}

/// Tells a worker thread that the calling task was cancelled.
final class CancellationFlag: Sendable {
    private let value = Atomic(false)
    func set() { value.store(true, ordering: .relaxed) }
    var isSet: Bool { value.load(ordering: .relaxed) }

    func check() throws {
        if isSet { throw ImageStoreError(.cancelled, "The operation was cancelled.") }
    }
}

/// A work queue for several threads, which stops at the first error.
final class SharedWork<Item: Sendable>: Sendable {
    private let items: [Item]
    private let next = Atomic(0)
    private let failure = Mutex<(any Error)?>(nil)
    private let cancellation: CancellationFlag

    init(_ items: [Item], cancellation: CancellationFlag) {
        self.items = items
        self.cancellation = cancellation
    }

    /// Runs `body` for each item on up to `threads` threads; throws the first error, after which no further item is
    /// begun.
    ///
    /// `make` creates each thread's private state.
    func forEach<ThreadBuffers>(
        threads: Int,
        niceness: Int,
        make: @escaping @Sendable () throws -> ThreadBuffers,
        _ body: @escaping @Sendable (ThreadBuffers, Item) throws -> Void
    ) throws {
        WorkerThreads.parallel(count: min(threads, items.count), niceness: niceness) {
            do {
                let buffers = try make()
                while let item = self.take() { try body(buffers, item) }
            } catch {
                self.failure.withLock { $0 = $0 ?? error }
            }
        }
        if let error = failure.withLock({ $0 }) { throw error }
        try cancellation.check()
    }

    private func take() -> Item? {
        guard !cancellation.isSet, failure.withLock({ $0 == nil }) else { return nil }
        let index = next.wrappingAdd(1, ordering: .relaxed).oldValue
        return index < items.count ? items[index] : nil
    }
}
