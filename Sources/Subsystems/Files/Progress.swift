import JobModel
import Synchronization

/// How far a transfer has come, told ever less often: each word is a line of the job's story.
package final class Progress: Sendable {
    private let bytes = Mutex<(done: Int64, total: Int64?)>((0, nil))

    package init() {}

    /// The bytes so far.
    package var done: Int64 { bytes.withLock(\.done) }
    /// The bytes in all, if they are known.
    package var total: Int64? { bytes.withLock(\.total) }

    /// Sets both.
    package func note(_ done: Int64, of total: Int64?) { bytes.withLock { $0 = (done, total) } }

    /// Counts the bytes of one of several parallel transfers.
    package func add(_ count: Int64) { bytes.withLock { $0.done += count } }

    /// Runs a transfer; `tell` hears "1 GiB of 4 GiB" after 3 s, and after twice as long each time, up to 10 minutes.
    static func telling<Value>(
        _ tell: @escaping @Sendable (String) async -> Void,
        _ body: (Progress) async throws -> Value
    ) async rethrows -> Value {
        let progress = Progress()
        let teller = Task(name: "file.progress") {
            var pause = Duration.seconds(3)
            while true {
                try await Task.sleep(for: pause)
                pause = min(pause * 2, .seconds(600))
                let (done, total) = progress.bytes.withLock { $0 }
                if done > 0 {
                    await tell("\(ByteCount.bytes(done))\(total.map { " of \(ByteCount.bytes($0))" } ?? "")")
                }
            }
        }
        defer { teller.cancel() }
        return try await body(progress)
    }
}

/// Tries again what may pass.
package struct TransferRetries: Sendable {
    /// Between the tries; they begin anew after one that came further than all before.
    var pauses: [Duration]

    package init(pauses: [Duration] = [1, 2, 4, 8, 15].map { .seconds($0) }) { self.pauses = pauses }

    /// `reached` says how far it has come.
    package func run<Value>(reached: () -> Int64 = { 0 }, _ body: () async throws -> Value) async throws -> Value {
        var left = pauses[...]
        var furthest = reached()
        for _ in 0..<1000 {
            do { return try await body() } catch let problem as FileProblem where problem.mayPass {
                if reached() > furthest {
                    left = pauses[...]
                    furthest = reached()
                }
                guard let pause = left.popFirst() else { throw FileProblem("\(problem) (\(pauses.count + 1) tries)") }
                try await Task.sleep(for: pause)
            }
        }
        throw FileProblem("the connection broke off a thousand times")
    }
}
