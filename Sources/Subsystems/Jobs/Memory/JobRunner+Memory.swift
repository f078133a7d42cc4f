import JobModel
import ClusterState
import Logging

// A container with `resources.maxMemory` is held (paused) instead of killed when it exceeds its memory limit. This file
// asks the leader for more memory for such a container.
extension JobRunner {
    /// Lets the container outgrow its limit during an outage of the agent or the leader, unless a memory quota applies.
    func updateMemoryHoldExpiry(_ record: JobRecord, in state: ClusterState) {
        let expires = state.shares.effectiveSettings(of: record.shareAccount).quota.memory == nil
        guard let status = container, status.exit == nil, status.memoryHoldExpires != expires,
            let host = host.abilities.memoryGrowth
        else { return }
        do {
            try host.setMemoryHoldExpires(expires, of: status.key)
            container?.memoryHoldExpires = expires
        } catch {
            logger.warning("memory.hold.failed", metadata: ["container": "\(status.key)", "error": "\(error)"])
        }
    }

    /// Reports the container's memory shortage, and renews its hold while the leader looks for more memory.
    ///
    /// Without a leader the hold is not renewed, so a container without a memory quota soon continues to run.
    func reportMemoryShortage(_ record: JobRecord) {
        guard let status = container, status.exit == nil, status.key.incarnation == record.incarnation,
            let host = host.abilities.memoryGrowth, let used = host.excessiveMemoryUse(of: status.key),
            let limit = record.memoryLimit(of: status.key.incarnation)
        else { return }
        // An operation, such as storing a checkpoint, may have kept a new limit from being written.
        guard limit == status.memoryLimit else { return applyLimits(record) }
        if record.resources.memoryShortage != nil, fence.mayRun {
            do { try host.renewMemoryHold(of: status.key) } catch {
                logger.warning("memory.hold.failed", metadata: ["container": "\(status.key)", "error": "\(error)"])
            }
        }
        let maximum = record.specification.resources.maxMemory ?? limit
        guard min(used, maximum) > record.resources.memoryShortage?.used ?? limit, !status.isReportingMemory else {
            return
        }
        container?.isReportingMemory = true
        let command = Command.memory(
            .reportMemoryShortage(job: job, incarnation: record.incarnation, used: used, time: now())
        )
        Task(name: "job.shortage") {
            await checkFrozenReads(of: status.key)
            await report([command])
            if container?.key == status.key { container?.isReportingMemory = false }
        }
    }
}
