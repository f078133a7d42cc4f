import LinuxSystem
import Synchronization
import Transport

/// Runs blocking calls on the storage of volumes, and stops waiting for those that a file server does not answer.
final class StorageThreads: Sendable {
    /// Shows that a call advances, and throws once nobody waits for it any more.
    typealias Proceed = @Sendable () throws -> Void

    private final class Call: Sendable {
        let state = Mutex((lastSign: ContinuousClock.now, isAbandoned: false, hasEnded: false))
    }

    /// How many abandoned calls a storage may have, since a thread in the kernel cannot be ended.
    static let abandonedLimit = 8

    private let abandonedCounts = Mutex<[String: Int]>([:])

    /// Runs `body` on a thread, and throws if it neither returns nor calls `proceed` for as long as `timeout`.
    func run<Value: Sendable>(
        on storage: String,
        timeout: Duration = .seconds(60),
        _ body: @escaping @Sendable (_ proceed: Proceed) throws -> Value
    ) async throws -> Value {
        let silence = RPCFailure(
            .deadlineExceeded,
            "storage '\(storage)' does not answer; try again, or have an administrator check its file server"
        )
        guard abandonedCounts.withLock({ $0[storage, default: 0] }) < Self.abandonedLimit else { throw silence }
        let call = Call()
        let results = AsyncStream<Result<Value, any Error>>.makeStream()
        try SystemThread.start(name: "godwit-volume") { [self] in
            let result = Result {
                try body {
                    try call.state.withLock {
                        if $0.isAbandoned { throw CancellationError() }
                        $0.lastSign = .now
                    }
                }
            }
            call.state.withLock {
                $0.hasEnded = true
                if $0.isAbandoned { abandonedCounts.withLock { $0[storage, default: 0] -= 1 } }
            }
            results.continuation.yield(result)
        }
        let timer = Task(name: "volume.timeout") {
            while case let end = call.state.withLock({ $0.lastSign }) + timeout, end > .now {
                try await Task.sleep(until: end)
            }
            results.continuation.finish()
        }
        defer { timer.cancel() }
        for await result in results.stream { return try result.get() }
        call.state.withLock {
            $0.isAbandoned = true
            if !$0.hasEnded { abandonedCounts.withLock { $0[storage, default: 0] += 1 } }
        }
        try Task.checkCancellation()
        throw silence
    }
}
