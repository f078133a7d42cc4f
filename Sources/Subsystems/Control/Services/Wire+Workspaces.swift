package import ClusterState
import ControlMessages
import JobModel
import SwiftProtobuf

extension ServiceView {
    /// The state of a workspace, as shown to its owner.
    package enum WorkspaceState: String {
        case starting, restoring, running, stopping, asleep, removing
    }

    /// What the workspace is doing.
    package var workspaceState: WorkspaceState {
        if isRemoving { return .removing }
        if status.desired == 0 { return instances.allSatisfy(\.isAsleep) ? .asleep : .stopping }
        guard let job = instances.last else { return .starting }
        if job.isServing { return job.state == .migrating ? .restoring : .running }
        return job.checkpoints.newestGood != nil || job.instance?.isStopping == true ? .restoring : .starting
    }

    var wireWorkspace: WireWorkspace {
        var wire = WireWorkspace()
        guard let workspace = settings.workspace else { return wire }
        wire.id = record.id.rawValue
        wire.name = workspace.name
        wire.user = record.submitter.rawValue
        wire.template = workspace.template
        wire.path = workspace.path
        wire.datasets = workspace.datasets
        wire.state = workspaceState.rawValue
        wire.port = UInt32(clamping: settings.port ?? 0)
        wire.hasHome_p = record.specification.volumes.contains { $0.name == VolumeMount.home }
        let resources = record.specification.resources
        wire.vcpus = resources.cpus.rawValue
        wire.memoryBytes = UInt64(clamping: resources.memory?.rawValue ?? 0)
        wire.gpus = UInt32(clamping: resources.gpuFallback?.count ?? resources.gpus)
        guard let job = instances.last else {
            if !mayAddInstances { wire.message = record.lockMessage ?? record.message }
            return wire
        }
        wire.jobID = job.id.rawValue
        wire.message = message(about: job)
        if job.state.mayHaveContainer { wire.node = job.node?.rawValue ?? "" }
        if let instance = job.instance { wire.isFailing = !instance.wasReady && instance.restarts >= 3 }
        if job.blockers.lock != nil { wire.isFailing = true }
        return wire
    }

    private func message(about job: JobRecord) -> String {
        if let message = job.lockMessage ?? job.blockers.fullVolume?.message { return message }
        let failure = job.instance?.lastFailure
        switch workspaceState {
        case .running where job.instance?.sleepFailed != nil:
            return "It keeps running, because its checkpoint failed: \(failure ?? "see its history")"
        case .running, .asleep, .removing: return ""
        case .starting where job.state == .running: return failure ?? ""
        case .starting, .restoring, .stopping: return job.state == .running ? "" : job.message
        }
    }
}

extension WorkspaceTemplate {
    var wire: WireWorkspaceTemplate {
        .with {
            $0.name = name
            $0.summary = summary
            $0.text = text
        }
    }
}
