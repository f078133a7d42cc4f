import ClusterState
import JobModel
import LinuxSystem

/// Creates a job's volumes at their first use, and has those that it can write held to their quotas.
struct VolumeHook: JobHook {
    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in runner: JobRunner) async throws {
        guard !record.specification.volumes.isEmpty else { return }
        if await runner.newestState.changesVolumes(byStarting: record) {
            try await commit(.useVolumes(job: record.id, time: runner.now()), in: runner)
        }
        plan.volumes = await runner.newestState.volumeFolders(of: record, on: runner.node)
        for folder in try plan.volumes.get() where folder.volume.measurement == nil {
            let known = await runner.newestState.volumes.folderNames
            try await tryOnThread {
                try folder.requireNoPredecessor(except: known)
                try folder.create()
            }
            let volume = folder.volume
            let empty = Volume.Measurement(used: .zero, node: runner.node, time: runner.now())
            try await commit(.volumeMeasured(id: volume.id, number: volume.number, measurement: empty), in: runner)
        }
    }

    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in runner: JobRunner) async {
        let written = record.writtenVolumes
        runner.container?.writtenVolumes = written
        for id in written { runner.controller.watchQuota(of: id) }
    }

    private func commit(_ command: VolumeCommand, in runner: JobRunner) async throws {
        guard let outcome = await runner.report([.volume(command)]).last else { throw CancellationError() }
        if let refusal = outcome.refusal { throw refusal }
    }
}
