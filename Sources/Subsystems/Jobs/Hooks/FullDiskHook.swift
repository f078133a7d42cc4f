import ClusterState
import JobModel
import LinuxSystem
import ResourceSamples

import class Containers.ContainerRuntime

/// Puts a job's result in doubt if its program succeeds while the node's disk is exhausted.
///
/// Many programs ignore failed writes. An isolated job does not get here, because the runtime knows whether it is to
/// blame, and ends it as out of disk or lost.
struct FullDiskHook: JobHook {
    /// The agent's state folder; nil if the node has none.
    let stateFolder: String?

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        guard exit.isSuccess, let stateFolder, await onThread({ ContainerRuntime.isDiskExhausted(at: stateFolder) }),
            let record = await context.newestState.job(key.job), record.incarnation == key.incarnation,
            record.state == .running, !record.specification.execution.isExternallyManaged
        else { return [] }
        await context.reportDoubt(Doubt(.output, "Its node's disk was full when it ended, so writes may have failed"))
        return []
    }
}
