import ClusterState
import JobModel
import Replication
import Storage

/// Checks the jobs that a reconnecting worker wants to keep in its view, so that it cannot get others by naming them.
///
/// A job that is left out is safe: its record does not name the worker, which stops its container and keeps its data.
struct KeptJobs {
    /// The most jobs whose histories are read for one request.
    private static let historyLimit = 256
    private static let decisionLimit = 10_000
    private static let placements: Set<Decision.Kind> = [.placed, .started, .restored, .migrated, .adopted]

    let replica: Replica

    /// Those of the jobs that the worker may read, has now, or had according to their histories.
    func allowed(among jobs: [JobID], on worker: NodeID) async -> [JobID] {
        guard !jobs.isEmpty else { return [] }
        var (allowed, others) = Self.partition(jobs, on: worker, in: await replica.state)
        for job in others.suffix(Self.historyLimit) where await wasPlaced(job, on: worker) { allowed.append(job) }
        return allowed
    }

    private static func partition(
        _ jobs: [JobID],
        on worker: NodeID,
        in state: ClusterState
    ) -> (allowed: [JobID], others: [JobID]) {
        guard state.visibility(for: state.viewer(ofWorker: worker)).isRestricted else { return (jobs, []) }
        let records = jobs.compactMap { state.job($0) }
        return (records.filter { $0.involves(worker) }.map(\.id), records.filter { !$0.involves(worker) }.map(\.id))
    }

    private func wasPlaced(_ job: JobID, on worker: NodeID) async -> Bool {
        let history = (try? await replica.decisions(of: job, limit: Self.decisionLimit)) ?? []
        return history.contains { Self.placements.contains($0.decision.kind) && $0.decision.reason?.node == worker }
    }
}
