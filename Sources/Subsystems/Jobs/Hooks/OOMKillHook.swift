import JobModel
import ClusterState
import ResourceSamples

/// Reports processes that were killed for lack of memory (OOM), unless the main program was the victim.
struct OOMKillHook: JobHook {
    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        let record = await context.newestState.job(key.job)
        // A migration or a stopping checkpoint ends the container with SIGKILL, and its exit is not the job's.
        let continues =
            record?.migrations.current != nil || record?.checkpoints.open != nil
            || record?.incarnation != key.incarnation
        if case .signalled(_, isOutOfMemory: true) = exit, context.container?.exit?.isSuccess != true, !continues {
            return []
        }
        guard let lastSample, let warning = context.memoryWarning(record, lastSample)
        else { return [] }
        return [.job(.note([warning]))]
    }
}

extension RunContext {
    /// A warning about the OOM kills that were not reported yet.
    func memoryWarning(_ record: JobRecord?, _ sample: CgroupSample) -> Decision? {
        guard let record, let reported = container?.reportedOOMKills, sample.memoryKills > reported else {
            return nil
        }
        container?.reportedOOMKills = sample.memoryKills
        container?.lastOOMReport = now()
        let shortage = OOMKills(
            killedCount: sample.memoryKills - reported,
            node: sample.isMachineOutOfMemory ? node : nil,
            memoryLimit: record.specification.resources.hardMemoryLimit(for: record.memoryLimit)
        )
        return JobEvent.processesKilled(shortage).decision(for: record.id, at: now())
    }
}
