import JobModel
import ClusterState
import QoS
import Replication
import ResourceSamples

// Why a container ended, as it counts for the job, and what its story says of that.
extension NodeController {
    /// An end as it counts for the job.
    ///
    /// A job without a memory limit may take all that its node has. When the kernel ends it for that, its retries are
    /// used up: as a container that others took from it, it would fill the node again and again. One that had less than
    /// half of the memory was not the one that filled it.
    func causeOfEnd(_ exit: ContainerExit, _ last: CgroupSample?, _ job: JobID) async -> ContainerExit {
        let exit = settled(exit, last, containers[job])
        guard exit == .signalled(number: 9, isOutOfMemory: false), let last, last.isMachineOutOfMemory,
            filledNode(last, before: containers[job]?.recent.last),
            let record = await newestState.job(job), record.memoryLimit == nil, record.openCheckpoint?.stops != true
        else { return exit }
        return .signalled(number: 9, isOutOfMemory: true)
    }

    /// An end with what the kernel's count of processes that it killed for want of memory has to do with it.
    ///
    /// The count is of the whole container: a kill that is told for a minute is no reason for an end by another signal,
    /// or by the same. A shell that waited for the killed process reports 128 + 9.
    private func settled(_ exit: ContainerExit, _ last: CgroupSample?, _ status: ContainerStatus?) -> ContainerExit {
        let isRecent =
            if let last, let status {
                last.memoryKills > status.toldMemoryKills || now() - status.memoryKillsToldAt < .seconds(60)
            } else { true }
        return switch exit {
        case .exited(code: 137) where isRecent && last.map { $0.memoryKills > 0 } ?? false:
            .signalled(number: 9, isOutOfMemory: last?.isMachineOutOfMemory != true)
        case .signalled(let number, isOutOfMemory: true):
            .signalled(number: number, isOutOfMemory: number == 9 && isRecent)
        default: exit
        }
    }

    /// Whether a container had at least half of the node's memory when it was ended, by its last reading and the one
    /// before that.
    ///
    /// The highest that it ever had counts only when that is new: it may be of files that the job read long ago, whose
    /// memory the kernel takes back.
    private func filledNode(_ last: CgroupSample, before: CgroupSample?) -> Bool {
        guard let peak = last.memoryPeak else { return true }
        let highest = before.map { peak > ($0.memoryPeak ?? .zero) ? peak : $0.memory } ?? peak
        return highest.rawValue >= settings.memory.rawValue / 2
    }

    /// Tells of processes that the kernel ended for want of memory, when the container's end does not say so itself.
    func memoryWarning(_ job: JobID, _ exit: ContainerExit, _ last: CgroupSample) async -> Decision? {
        if case .signalled(_, isOutOfMemory: true) = exit { return nil }
        return memoryWarning(await newestState.job(job), last)
    }

    /// Tells of such processes of which nothing was told yet.
    private func memoryWarning(_ record: JobRecord?, _ sample: CgroupSample) -> Decision? {
        guard let record, let told = containers[record.id]?.toldMemoryKills, sample.memoryKills > told else {
            return nil
        }
        containers[record.id]?.toldMemoryKills = sample.memoryKills
        containers[record.id]?.memoryKillsToldAt = now()
        let shortage = MemoryShortage(
            killed: sample.memoryKills - told,
            node: sample.isMachineOutOfMemory ? node : nil,
            memoryLimit: record.memoryLimit
        )
        return Decision(time: now(), job: record.id, kind: .warned, sentence: shortage.sentence)
    }

    /// Tells of such processes while their container runs on, since what waits for them may wait for ever.
    func tellMemoryKills(_ state: ClusterState) {
        for (job, status) in containers where status.exit == nil && status.recent.count > 1 {
            // A reading ago: a container that ends with them says more itself.
            let sample = status.recent[status.recent.count - 2]
            guard sample.memoryKills > 0, let warning = memoryWarning(state.job(job), sample) else { continue }
            containers[job]?.telling = Task(name: "job.note") {
                await status.telling?.value
                await report([.job(.note([warning]))])
            }
        }
    }

    /// Says why a job ended after its deadline although it was granted in time what it had declared.
    func noteLateEnd(of job: JobID) async {
        guard let record = await newestState.job(job), record.state == .completed,
            let ended = record.ended, let deadline = record.deadline, ended > deadline,
            case .cpuTime(let amount, _) = record.specification.objective,
            // Not granted in time, it was told so at the deadline; that it needed more comes on top.
            record.metDeadline == true || record.ledger.total.inSeconds > amount.inSeconds * 1.1
        else { return }
        let used = record.ledger.total.inSeconds.text(decimals: 0)
        let sentence =
            "The job ended \((ended - deadline).text) after its deadline: it used \(used) s of CPU time, and "
            + "\(amount.inSeconds.text(decimals: 0)) s were declared." + qos.outsideText(job)
        await report([.job(.note([Decision(time: now(), job: job, kind: .warned, sentence: sentence)]))])
    }
}

extension ContainerExit {
    /// How a container ended, for people; empty when it has not.
    package var sentence: String {
        switch self {
        case .exited(let code): "exit code \(code)"
        case .signalled(let number, let isOutOfMemory):
            isOutOfMemory ? "killed by the kernel: out of memory" : "ended by signal \(number)"
        case .notStarted(let reason): "not started: \(reason)"
        case .fenced: "ended by its node, which was out of touch with the cluster"
        case .shutdown: "stopped because its node shut down"
        case .lost: "lost: nobody saw it end"
        }
    }
}
