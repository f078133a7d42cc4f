import JobModel
import ClusterState

/// Explains why a job ended after its deadline although it got the CPU time that it had declared.
struct MissedDeadlineHook: JobHook {
    /// Returns a sentence about the CPU time that other programs took from the job, or an empty string.
    let describeExternalLoad: @NodeActor (JobID) -> String

    func cleanup(_ key: ContainerKey, in context: RunContext) async {
        guard let record = await context.newestState.job(key.job), record.state == .completed,
            let ended = record.ended, let deadline = record.deadline, ended > deadline,
            !record.specification.hasFixedCPUs,
            case .cpuTime(let amount, _) = record.specification.objective,
            // A job that did not get its CPU time was warned at the deadline. Warn again only if it also used over 10%
            // more CPU time than it declared.
            record.progress.metDeadline == true || record.progress.ledger.total.inSeconds > amount.inSeconds * 1.1
        else { return }
        let externalLoad = describeExternalLoad(key.job)
        let event = JobEvent.endedLate(
            by: ended - deadline,
            used: record.progress.ledger.total,
            declared: amount,
            externalLoad: externalLoad
        )
        await context.recordEvent(event)
    }
}
