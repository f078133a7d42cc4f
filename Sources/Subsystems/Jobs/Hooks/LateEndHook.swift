import JobModel
import ClusterState

/// Explains why a job ended after its deadline although it got the CPU time that it had declared.
struct LateEndHook: JobHook {
    /// A sentence on the CPU that other programs took from the job, or an empty string.
    let describeExternalLoad: @NodeActor (JobID) -> String

    func cleanup(_ key: ContainerKey, in context: HookContext) async {
        guard let record = await context.newestState.job(key.job), record.state == .completed,
            let ended = record.ended, let deadline = record.deadline, ended > deadline,
            !record.specification.hasFixedCPUs,
            case .cpuTime(let amount, _) = record.specification.objective,
            // Not granted in time, it was told so at the deadline; that it needed more comes on top.
            record.metDeadline == true || record.ledger.total.inSeconds > amount.inSeconds * 1.1
        else { return }
        let outside = describeExternalLoad(key.job)
        let event = JobEvent.endedLate(
            by: ended - deadline,
            used: record.ledger.total,
            declared: amount,
            outside: outside
        )
        await context.note(event)
    }
}
