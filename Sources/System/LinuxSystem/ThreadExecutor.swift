/// Runs each step of a task on a new thread, for tasks whose calls may block on a file server.
package final class ThreadExecutor: TaskExecutor {
    /// The one instance.
    package static let shared = ThreadExecutor()

    /// Runs a job on a new thread, or on Swift's global executor if no thread can be started.
    package func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        do throws(SystemError) {
            try SystemThread.start(name: "godwit-paths") { [self] in
                unsafe job.runSynchronously(on: asUnownedTaskExecutor())
            }
        } catch { globalConcurrentExecutor.enqueue(job) }
    }

    /// Runs `body` on this executor, outside the caller's actor, and forwards cancellation to it.
    package static func run<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value
    {
        let task = Task(executorPreference: shared) { try await body() }
        return try await withTaskCancellationHandler(operation: { try await task.value }, onCancel: { task.cancel() })
    }
}
