import JobModel
import ClusterState
import ResourceSamples

/// Reports the use of a job that filled its node before it could be held, so that it restarts with that much.
struct MemoryShortageHook: JobHook {
    let host: (any MemoryGrowthHost)?

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: HookContext
    ) async -> [Command] {
        guard lastSample?.isMachineOutOfMemory == true, let used = host?.excessiveMemoryUse(of: key) else { return [] }
        return [
            .memory(.reportMemoryShortage(job: key.job, incarnation: key.incarnation, used: used, time: context.now()))
        ]
    }
}
