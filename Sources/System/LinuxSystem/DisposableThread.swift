internal import Synchronization

extension SystemThread {
    /// Runs `body` on a throwaway thread, which it may sandbox or move into a namespace, and blocks until it returns.
    ///
    /// That thread must not resume a task, which could start another thread that inherits the change.
    static func runOnDisposable<Value: Sendable>(
        name: String,
        _ body: @escaping @Sendable () throws -> Value
    ) throws -> Value {
        let done = try ThreadEvent()
        let result = Mutex<Result<Value, any Error>?>(nil)
        try start(name: name) {
            let outcome = Result(catching: body)
            result.withLock { $0 = outcome }
            done.signal()
        }
        while true {
            _ = done.wait(within: .seconds(3600))
            if let outcome = result.withLock({ $0 }) { return try outcome.get() }
        }
    }
}
