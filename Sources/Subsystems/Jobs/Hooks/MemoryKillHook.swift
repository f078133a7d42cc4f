import JobModel
import ClusterState
import ResourceSamples

/// Warns of processes that were killed for lack of memory (OOM), unless the container's exit says so itself.
struct MemoryKillHook: JobHook {
    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in runner: JobRunner
    ) async -> [Command] {
        if case .signalled(_, isOutOfMemory: true) = exit { return [] }
        guard let lastSample, let warning = runner.memoryWarning(await runner.newestState.job(key.job), lastSample)
        else { return [] }
        return [.job(.note([warning]))]
    }
}
