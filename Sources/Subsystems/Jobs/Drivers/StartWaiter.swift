import ClusterState
import JobModel
import LinuxSystem
import Logging

/// Waits for a step of a start or restore, and lets a stop end the job even if a file server blocks that step.
///
/// Such a step is abandoned, and its container is removed when it returns.
@NodeActor struct StartWaiter {
    let runner: JobRunner
    let plan: ContainerPlan

    /// Returns the result of the step, or throws `CancellationError` if it is abandoned.
    ///
    /// A stop calls `abort` with its reason, and cancels the step.
    func wait<Value: Sendable>(
        for step: Task<Value, any Error>,
        abort: @escaping @Sendable (String) -> Void = { _ in }
    ) async throws -> Value {
        let waiting =
            plan.specification.touchesNodePaths
            ? Task(name: "container.start.wait") { try await step.valueUnlessAbandoned() } : step
        await runner.onAbort { reason in
            abort(reason)
            waiting.cancel()
        }
        do { return try await waiting.value } catch is AbandonedWork {
            await abandon(step)
            throw CancellationError()
        }
    }

    private func abandon(_ step: Task<some Sendable, any Error>) async {
        let key = plan.key
        let host = runner.host
        runner.logger.warning("job.start.abandoned", metadata: ["job": "\(key)"])
        await host.disableBlockedStart(of: key)
        Task(name: "container.start.abandoned") {
            // A step that fails removes its own container.
            guard case .success = await step.result else { return }
            // This fails if the step has left no container.
            try? await host.stop(key, grace: .zero)
            await bestEffort("remove an abandoned container", of: key) { try await host.remove(key) }
        }
    }
}
