import Dispatch

/// A serial executor outside the cooperative thread pool, for work that may compute for seconds.
///
/// That pool has one thread per core, so two such computations would delay the heartbeats of a small machine.
package final class DedicatedExecutor: SerialExecutor {
    private let queue: DispatchQueue

    package init(name: String) { queue = DispatchQueue(label: name) }

    /// Runs one step of an actor that uses this executor.
    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { unsafe job.runSynchronously(on: self.asUnownedSerialExecutor()) }
    }

    /// Runs a computation, and leaves the caller's actor free meanwhile.
    package func run<Value: Sendable>(_ work: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in queue.async { continuation.resume(returning: work()) } }
    }
}
