import ClusterState
import JobModel
import LinuxSystem
import Replication
import Transport

import struct Containers.PreparedImage

/// Gets volumes for the folders of `VOLUME` in the image of a service's instance.
struct ImageVolumeHook: JobHook {
    /// The agent's state folder; nil if the node has none.
    let stateFolder: String?
    let volumes: VolumeHook

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        guard record.instance != nil, let stateFolder, await context.newestState.hasNewestFormat,
            case let folders = record.specification.unkeptFolders(among: plan.image?.volumes ?? []), !folders.isEmpty
        else { return }
        let space = try await tryOnThread { try FileSystem.space(at: stateFolder) }
        let report = ImageVolumeReport(
            job: record.id,
            incarnation: plan.key.incarnation,
            folders: folders,
            localPath: stateFolder,
            localLimit: VolumeStorage.userLimit(onDisk: space.total),
            time: context.now()
        )
        guard let outcome = await context.report([.volume(.addImageVolumes(report: report))]).last else {
            throw CancellationError()
        }
        if let refusal = outcome.refusal, refusal.code != .stale { throw refusal }
        guard outcome.refusal == nil, let bound = await context.newestState.job(record.id), bound.state == .starting,
            bound.incarnation == plan.key.incarnation
        else {
            try await Task.sleep(for: .milliseconds(500))
            throw RPCFailure(.unavailable, "the volumes for its image are in use, or on another node")
        }
        plan.specification.volumes = bound.specification.mainContainerOnly.volumes
        plan.specification.container.hostname = bound.specification.container.hostname
        try await volumes.prestart(&plan, of: bound, in: context)
    }
}
