import ClusterState
import JobModel
import LinuxSystem

/// Creates a job's volumes at their first use, and starts enforcing the quotas of the writable ones.
struct VolumeHook: JobHook {
    let watchQuota: @NodeActor (VolumeID) -> Void

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        guard !record.specification.volumes.isEmpty else { return }
        if await context.newestState.changesVolumes(byStarting: record) {
            try await commit(.useVolumes(job: record.id, time: context.now()), in: context)
        }
        plan.volumes = await context.newestState.volumeFolders(of: record, on: context.node)
        for folder in try plan.volumes.get() where folder.volume.measurement == nil {
            let known = await context.newestState.volumes.folderNames
            try await tryOnThread {
                try folder.requireNoPredecessor(except: known)
                try folder.create()
            }
            let volume = folder.volume
            let empty = Volume.Measurement(used: .zero, node: context.node, time: context.now())
            try await commit(.volumeMeasured(id: volume.id, number: volume.number, measurement: empty), in: context)
        }
    }

    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: RunContext) async {
        // An instance may have got the volumes of its image during the start.
        let record = await context.newestState.job(record.id) ?? record
        let written = record.writtenVolumes
        context.container?.writtenVolumes = written
        context.container?.fullVolume = record.blockers.fullVolume?.name
        for id in written { watchQuota(id) }
    }

    private func commit(_ command: VolumeCommand, in context: RunContext) async throws {
        guard let outcome = await context.report([.volume(command)]).last else { throw CancellationError() }
        if let refusal = outcome.refusal { throw refusal }
    }
}
