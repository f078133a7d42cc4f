import ClusterState
import JobModel

/// Decides at which history writes a node also logs the CPU time of its running jobs.
///
/// The interval grows with the cluster. It shrinks again near a deadline, because the leader plans with these readings.
struct LedgerSchedule {
    /// The number of readings within the time to the nearest deadline.
    private static let readingsUntilDeadline = 50

    /// When the ledgers were last logged.
    var lastWrite: ContinuousClock.Instant?

    /// Whether the ledgers are due, given the time until each job's deadline.
    func isDue(
        at moment: ContinuousClock.Instant,
        scale: ClusterScale,
        timesLeft: @autoclosure () -> [Duration]
    ) -> Bool {
        guard let lastWrite, scale.ledgerPeriod > ClusterScale().ledgerPeriod else { return true }
        let age = lastWrite.duration(to: moment)
        // A deadline that passed long ago needs no more readings than a distant one.
        return age >= scale.ledgerPeriod
            || timesLeft().contains { age * Self.readingsUntilDeadline >= max($0, .zero - $0) }
    }

    /// The time until the deadlines of a node's containers, and of their gangs, arrays and workflows.
    static func timesLeft(on node: NodeID, in state: ClusterState, now: Timestamp) -> [Duration] {
        var times: [Duration] = []
        for job in state.jobs(in: .on(node)) where job.state.mayHaveContainer {
            for record in sequence(first: job, next: { $0.parent.flatMap { state.job($0) } }) {
                if let deadline = record.deadline ?? record.sharedDeadline { times.append(deadline - now) }
            }
        }
        return times
    }
}
