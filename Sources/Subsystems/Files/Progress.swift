import JobModel
import Synchronization

/// The progress of a transfer, in bytes.
package final class Progress: Sendable {
    private let bytes = Mutex<(done: Int64, total: Int64?)>((0, nil))

    package init() {}

    /// The number of bytes transferred so far.
    package var transferredBytes: Int64 { bytes.withLock(\.done) }
    /// The total number of bytes, if known.
    package var total: Int64? { bytes.withLock(\.total) }

    /// Sets the bytes so far and the total.
    package func update(_ done: Int64, of total: Int64?) { bytes.withLock { $0 = (done, total) } }

    /// Counts the bytes of one of several parallel transfers.
    package func add(_ count: Int64) { bytes.withLock { $0.done += count } }

    /// Runs a transfer, and reports its progress as in "1 GiB of 4 GiB".
    ///
    /// The interval doubles from 3 s to 10 minutes, because each report adds a line to the job's history.
    static func reporting<Value>(
        _ report: @escaping @Sendable (String) async -> Void,
        _ body: (Progress) async throws -> Value
    ) async rethrows -> Value {
        let progress = Progress()
        let reporter = Task(name: "file.progress") {
            var intervals = Backoff(first: .seconds(3), maximum: .seconds(600))
            while true {
                try await Task.sleep(for: intervals.next())
                let (done, total) = progress.bytes.withLock { $0 }
                if done > 0 {
                    await report("\(ByteCount.bytes(done))\(total.map { " of \(ByteCount.bytes($0))" } ?? "")")
                }
            }
        }
        defer { reporter.cancel() }
        return try await body(progress)
    }
}
