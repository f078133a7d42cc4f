import Checkpointing
import ClusterState
import Copies
import JobModel
import Logging

// Starting an instance from a sibling's checkpoint. For the replicated state that is an ordinary start.
extension JobRunner {
    /// Whether the container runs as a clone; if not, nothing of it exists and it can be started cold.
    func startClone(_ plan: ContainerPlan, of record: JobRecord) async -> Bool {
        guard record.instance != nil, let host = host.checkpoints,
            let (source, entry) = await newestState.cloneSource(for: record)
        else { return false }
        let failure: String
        do {
            try await checkMounts(of: record)
            try await copies.obtain(source, entry.generation)
            let shell = RestoreShell(
                RestoreRequest(job: source, candidates: [CheckpointRecord(entry, of: source)], startsOver: false),
                plan: plan,
                limits: settings.restoreLimits,
                host: host,
                images: images,
                logger: logger,
                // Post-copy would tie the clone's life to another job's checkpoint.
                lazyObstacle: "it is a clone",
                onDamage: { [copies] in _ = await copies.foundDamage(source, $0, reason: $1) }
            )
            await offerGivingUp { shell.giveUp($0) }
            switch await shell.run() {
            case .running:
                await note(.cloned(from: source, generation: entry.generation))
                return true
            case .failed(let reason, _): failure = reason
            case .startOver(let passedOver): failure = passedOver.last?.reason ?? "the restore failed"
            }
        } catch { failure = (error as? RestoreProblem)?.reason ?? "\(error)" }
        await note(.cloneFailed(failure))
        return false
    }
}
