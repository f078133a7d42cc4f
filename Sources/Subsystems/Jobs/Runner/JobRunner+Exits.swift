package import JobModel
import ClusterState
import Glibc
import ResourceSamples

// Determining why a container ended, in particular whether the OOM killer caused it.
extension JobRunner {
    /// The exit that is reported for the job, considering GPU faults, quotas and OOM kills.
    ///
    /// When the whole node runs out of memory, a killed job normally counts as lost and uses no retry. A job that held
    /// at least half of the node's memory could fill the node again and again, so it counts as out of memory in two
    /// cases: it has no memory limit, or it has `maxMemory` and was within its current limit. (A job with `maxMemory`
    /// that was above its limit restarts with more memory instead.)
    func exitCause(_ exit: ContainerExit, _ last: CgroupSample?) async -> ContainerExit {
        if let cause = await gpuCause(of: exit) { return cause }
        if let cause = container?.killCause,
            [.killed, .exited(code: ContainerExit.killedShellCode)].contains(exit)
        {
            return cause
        }
        let exit = await applyingFailOnOOM(applyingOOMKills(exit, last, container), last)
        guard exit == .killed, let last, last.isMachineOutOfMemory,
            exhaustedNodeMemory(last, before: container?.recentSamples.last),
            let record = await newestState.job(job), record.checkpoints.open?.stops != true
        else { return exit }
        if record.memoryLimit != nil {
            guard record.specification.resources.maxMemory != nil, let key = container?.key,
                host.abilities.memoryGrowth?.excessiveMemoryUse(of: key) == nil
            else { return exit }
        }
        return .signalled(number: SIGKILL, isOutOfMemory: true)
    }

    /// Replaces the exit code of a job with `failOnOOM` if a process of its run was killed, on any of its nodes.
    private func applyingFailOnOOM(_ exit: ContainerExit, _ last: CgroupSample?) async -> ContainerExit {
        switch exit {
        case .exited: break
        case .signalled where container?.isStoppedForOOM == true: break
        default: return exit
        }
        let state = await newestState
        guard let record = state.job(job), record.specification.failsOnOOM else { return exit }
        if let last, last.memoryKills > 0 {
            return .signalled(number: SIGKILL, isOutOfMemory: !last.isMachineOutOfMemory)
        }
        let wasKilled = ([record] + state.siblings(of: record)).contains { $0.result.oomKillReported != nil }
        return wasKilled ? .signalled(number: SIGKILL, isOutOfMemory: true) : exit
    }

    /// Corrects an exit with the cgroup's count of OOM kills.
    ///
    /// The count covers the container's whole life, so a kill that was reported over a minute ago does not explain the
    /// exit. A signal other than SIGKILL never counts as an OOM kill.
    private func applyingOOMKills(
        _ exit: ContainerExit,
        _ last: CgroupSample?,
        _ status: ContainerStatus?
    ) -> ContainerExit {
        let isRecent =
            if let last, let status {
                last.memoryKills > status.reportedOOMKills || now() - status.lastOOMReport < .seconds(60)
            } else { true }
        return switch exit {
        case .exited(code: ContainerExit.killedShellCode) where isRecent && last.map { $0.memoryKills > 0 } ?? false:
            .signalled(number: SIGKILL, isOutOfMemory: last?.isMachineOutOfMemory != true)
        case .signalled(let number, isOutOfMemory: true):
            .signalled(number: number, isOutOfMemory: number == SIGKILL && isRecent)
        default: exit
        }
    }

    /// Whether the container held at least half of the node's memory when it was killed.
    ///
    /// The peak counts only if it rose since the previous sample, because an old peak may have been page cache.
    private func exhaustedNodeMemory(_ last: CgroupSample, before: CgroupSample?) -> Bool {
        guard let peak = last.memoryPeak else { return true }
        let highest = before.map { peak > ($0.memoryPeak ?? .zero) ? peak : $0.memory } ?? peak
        return highest.rawValue >= settings.memory.rawValue / 2
    }

    /// Reports OOM kills in a container that is still running, and stops it if the job must fail for them.
    func handleOOMKills(_ state: ClusterState) {
        guard let status = container, status.exit == nil, status.recentSamples.count > 1 else { return }
        // Use the previous sample. A kill in the newest sample may be about to end the container, and then the exit
        // reports it.
        let sample = status.recentSamples[status.recentSamples.count - 2]
        guard let record = state.job(job), sample.memoryKills > 0 || record.result.oomKillReported != nil else {
            return
        }
        if let warning = context.memoryWarning(record, sample) {
            container?.pendingReport = Task(name: "job.note") {
                await status.pendingReport?.value
                await report([.job(.note([warning]))])
            }
        }
        // The surviving processes would hang, or overwrite files with results of incomplete input. The user of an
        // interactive job sees the kill, and keeps the session.
        guard record.specification.failsOnOOM, !record.specification.container.isAttended, operation == nil,
            record.task == .run(status.key.incarnation), record.state == .running, record.migrations.current == nil
        else { return }
        container?.isStoppedForOOM = true
        stop(status.key, grace: record.specification.stopGrace)
    }
}

extension ContainerExit {
    /// An exit by SIGKILL that is not attributed to the job's memory use.
    package static var killed: ContainerExit { .signalled(number: SIGKILL, isOutOfMemory: false) }
    /// The exit code of a shell whose child was ended by SIGKILL.
    fileprivate static let killedShellCode = 128 + SIGKILL

    /// Describes the exit for users.
    package var message: String {
        switch self {
        case .exited(let code): "exit code \(code)"
        case .signalled(let number, let isOutOfMemory):
            isOutOfMemory ? "killed by the kernel: out of memory" : "ended by signal \(number)"
        case .notStarted(let reason): "not started: \(reason)"
        case .fenced: "ended by its node, which had lost contact with the cluster"
        case .shutdown: "stopped because its node shut down"
        case .lost: "lost: no exit was recorded"
        case .outOfGPUMemory(let used, _): "killed for using \(used) of GPU memory"
        case .volumeFull(let name, _, _): "killed because volume '\(name)' is over its quota"
        case .outOfDisk(_, _, let fileCount?): "killed for creating \(fileCount) files"
        case .outOfDisk(let used, _, nil): "killed for using \(used) of disk"
        }
    }
}
