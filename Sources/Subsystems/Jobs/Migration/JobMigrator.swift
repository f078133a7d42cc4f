import ClusterState
import JobModel

/// Takes this node's next step in the live migration of a job.
///
/// The destination prepares first. The source then freezes and dumps the container, and commits the hand-over to the
/// Raft log. The destination restores the container and fetches the remaining memory. The job never runs on both nodes:
/// the destination restores only after the hand-over is committed, and a source that has proposed the hand-over thaws
/// its container only if the log says that the job still belongs to the source.
@NodeActor struct JobMigrator: RunnerComponent {
    let runner: JobRunner

    var outgoing: OutgoingMigration { OutgoingMigration(runner: runner) }
    private var incoming: IncomingMigration { IncomingMigration(runner: runner) }

    /// Starts the step that the migration requires of this node; false if the job must be reconciled as usual instead.
    func perform(_ task: MigrationTask, _ record: JobRecord, _ migration: Migration) -> Bool {
        let containerStatus = runner.container
        switch task {
        case .prepare, .await:
            // A container from the job's earlier run on this node must be gone first.
            if let containerStatus {
                if containerStatus.exit == nil { runner.stop(containerStatus.key, grace: .zero) }
            } else if task == .prepare {
                if controller.mayStartContainers { incoming.prepare(record, migration) }
            } else {
                incoming.receive(record, migration)
            }
            return true
        case .handOver(let incarnation):
            // A user's pending request, such as a checkpoint, comes first.
            guard record.request == nil, let containerStatus, containerStatus.key.incarnation == incarnation,
                containerStatus.exit == nil
            else {
                return false
            }
            // A container cannot be dumped until its own post-copy has ended.
            if runner.postCopy == nil { outgoing.handOver(record, containerStatus.key, migration) }
            return true
        case .hold(let incarnation):
            if let containerStatus, containerStatus.key.incarnation == incarnation, containerStatus.exit == nil {
                outgoing.resumeInterrupted(containerStatus.key, migration: migration.number, record)
            }
            return true
        case .receive(let incarnation):
            if let containerStatus {
                if containerStatus.key.incarnation != incarnation {
                    if containerStatus.exit == nil { runner.stop(containerStatus.key, grace: .zero) }
                } else if containerStatus.exit == nil {
                    // A previous agent restored the container, but did not report it.
                    let started = Command.job(.started(job: record.id, incarnation: incarnation, time: now()))
                    runner.runOperation(.report) { [self] in await report([started]) }
                }
            } else if fence.mayRun {
                incoming.receive(record, migration)
            }
            return true
        case .drain(let incarnation):
            guard let containerStatus, containerStatus.key.incarnation == incarnation, containerStatus.exit == nil
            else { return false }
            // During the post-copy the job is reconciled like any other.
            guard runner.postCopy == nil else { return false }
            let postCopyTotals = runner.migrationStatistics.take()
            let sent = postCopyTotals?.sent ?? migration.handover?.bytes ?? .zero
            runner.runOperation(.report) { [self] in
                await report([
                    .migration(
                        .migrationDrained(
                            job: record.id,
                            number: migration.number,
                            sent: sent,
                            pageWait: postCopyTotals?.pageWait,
                            time: now()
                        )
                    )
                ])
            }
            return true
        }
    }
}
