import JobModel
import ClusterState
import ResourceSamples

/// Reports the peak memory usage of a job that exhausted its node's memory, so that it restarts with a higher limit.
///
/// A job with `resources.maxMemory` is normally paused when it exceeds its limit. This hook covers the case in which
/// the node ran out of memory first.
struct MemoryShortageHook: JobHook {
    let host: (any MemoryGrowthHost)?

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        guard lastSample?.isMachineOutOfMemory == true, let used = host?.excessiveMemoryUse(of: key) else { return [] }
        return [
            .memory(.reportMemoryShortage(job: key.job, incarnation: key.incarnation, used: used, time: context.now()))
        ]
    }
}
