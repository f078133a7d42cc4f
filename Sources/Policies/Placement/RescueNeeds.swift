import ClusterState
import JobModel

/// Finds what a ``RescuePlan`` may have to act on, and reads only jobs with deadlines and the jobs beside them.
enum RescueNeeds {
    /// The most waiting jobs per call; each is checked against every node.
    private static let waitingLimit = 16
    /// The most jobs without a first placement that are read.
    private static let searchLimit = 1000

    /// The queued jobs that free capacity would help to meet their deadlines, earliest deadline first.
    static func waitingJobs(in state: ClusterState, now: Timestamp) -> [(record: JobRecord, job: PlacementCandidate)] {
        let queued: [JobRecord] =
            Array(state.jobs(in: .activeQueued)) + state.jobs(in: .waitingDeadline).prefix(searchLimit)
        let waiting = queued.filter { record in
            record.state == .queued && record.assignment == nil && record.plannedDeadline.map { $0 > now } == true
                && record.attempts.notBefore.map { $0 <= now } ?? true
                && state.unavailableCheckpointNodes(for: record).isEmpty
        }.sorted { ($0.deadline ?? now, $0.id) < ($1.deadline ?? now, $1.id) }
        return waiting.prefix(waitingLimit).compactMap { record in
            let job = PlacementCandidate(record, now: now).withRunTimeAsDemand
            return job.demand != nil && RescuePlan.lacksOnlyCapacity(record, state, now: now) ? (record, job) : nil
        }
    }

    /// Whether some node cannot meet all of its deadlines.
    static func hasOverloadedNode(in state: ClusterState, now: Timestamp) -> Bool {
        func host(of job: JobRecord) -> NodeID? { job.state.mayHaveContainer ? job.node : job.assignedNode }
        return Set(state.jobs(in: .activeDeadline).compactMap(host)).contains { node in
            guard let record = state.node(node) else { return false }
            let jobs = state.jobs(in: .on(node)).filter { host(of: $0) == node && !$0.specification.isRemoteCall }
            return RescuePlan.cpuShortfall(jobs.map { PlacementCandidate($0, now: now) }, on: NodeView(record)) > 0
        }
    }
}
