/// Retries a resumable transfer after transient failures.
///
/// Only attempts without progress count towards the limit, so a long transfer survives many interruptions.
package struct TransferRetries: Sendable {
    /// The delays between attempts; the sequence restarts after an attempt that made progress.
    var delays: [Duration]

    package init(delays: [Duration] = [1, 2, 4, 8, 15].map { .seconds($0) }) { self.delays = delays }

    /// Runs `body` until it succeeds or the attempts are used up; `bytesSoFar` reports the transfer's progress.
    package func run<Value>(bytesSoFar: () -> Int64 = { 0 }, _ body: () async throws -> Value) async throws -> Value {
        var remainingPauses = delays[...]
        var furthestOffset = bytesSoFar()
        for _ in 0..<1000 {
            do { return try await body() } catch let problem as FileProblem where problem.isTransient {
                if bytesSoFar() > furthestOffset {
                    remainingPauses = delays[...]
                    furthestOffset = bytesSoFar()
                }
                guard let pause = remainingPauses.popFirst() else {
                    throw FileProblem("\(problem) (\(delays.count + 1) tries)")
                }
                try await Task.sleep(for: pause)
            }
        }
        throw FileProblem("the connection was interrupted 1,000 times")
    }
}
