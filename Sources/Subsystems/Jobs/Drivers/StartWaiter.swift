import ClusterState
import JobModel
import LinuxSystem
import Logging

/// Waits for the start of a container, and lets a stop end the job even if a file server blocks that start.
///
/// A thread that waits for a file server cannot be interrupted. Such a start is abandoned, and cleaned up when it
/// returns.
@NodeActor struct StartWaiter {
    /// How long a cancelled start may take to return before it is abandoned.
    private static let cancellationTimeout = Duration.seconds(5)

    let runner: JobRunner
    let key: ContainerKey

    /// Returns the result of the start, or throws `CancellationError` if it is abandoned.
    func wait<Value: Sendable>(for start: Task<Value, any Error>, of record: JobRecord) async throws -> Value {
        guard record.specification.touchesNodePaths else {
            await runner.onAbort { _ in start.cancel() }
            return try await start.value
        }
        let (results, sink) = AsyncStream<Result<Value, any Error>>.makeStream()
        Task(name: "container.start.result") { sink.yield(await start.result) }
        await runner.onAbort { [timeout = Self.cancellationTimeout] _ in
            guard !start.isCancelled else { return }
            start.cancel()
            Task(name: "container.start.timeout") {
                try? await Task.sleep(for: timeout)
                sink.finish()
            }
        }
        for await result in results { return try result.get() }
        runner.logger.warning("job.start.abandoned", metadata: ["job": "\(key)"])
        let host = runner.host
        await (host as? SystemContainerHost)?.disableBlockedStart(of: key)
        Task(name: "container.start.abandoned") {
            // A start that fails removes its own container.
            guard case .success = await start.result else { return }
            await bestEffort("remove an abandoned container", of: key) {
                try await host.stop(key, grace: .zero)
                try await host.remove(key)
            }
        }
        throw CancellationError()
    }
}
