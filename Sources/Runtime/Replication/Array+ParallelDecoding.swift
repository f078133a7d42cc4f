import Dispatch
import Synchronization

/// A computation on a thread of its own; `concurrentPerform` would take the threads that heartbeats need.
private final class BackgroundWork<Value: Sendable>: Sendable {
    private let queue = DispatchQueue(label: "godwit-decode")
    private let result = Mutex<Value?>(nil)

    init(_ work: @escaping @Sendable () -> Value) {
        queue.async { [self] in
            let value = work()
            result.withLock { $0 = value }
        }
    }

    func wait() -> Value {
        guard let value = queue.sync(execute: { result.withLock { $0 } }) else {
            preconditionFailure("a serial queue runs its work in order")
        }
        return value
    }
}

extension Array where Element: Sendable {
    /// Decodes the elements on other threads, and passes them to `use` in order, up to the first error.
    ///
    /// It blocks the caller. Only four batches are decoded ahead, which bounds the memory. A single batch is decoded
    /// on the caller's thread.
    func decodeInParallel<Value: Sendable>(
        batchSize: Int,
        with decode: @escaping @Sendable (Element) throws -> Value,
        then use: (Value) -> Void
    ) throws {
        guard count > batchSize else { return try forEach { use(try decode($0)) } }
        var rest = self[...]
        var running: [BackgroundWork<[Result<Value, any Error>]>] = []
        repeat {
            while running.count < 4, !rest.isEmpty {
                let batch = rest.prefix(Swift.max(1, batchSize))
                rest = rest.dropFirst(batch.count)
                running.append(BackgroundWork { batch.map { element in Result { try decode(element) } } })
            }
            for result in running.removeFirst().wait() { use(try result.get()) }
        } while !running.isEmpty || !rest.isEmpty
    }
}
