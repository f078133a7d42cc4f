package import JobModel

// Queries about jobs.
extension ClusterState {
    var context: JobContext {
        JobContext(
            nodes: nodeTable,
            machines: machines,
            shares: shares,
            version: version,
            isPrivate: access.isEnforced(.privacy),
            recoveryTime: recovery?.time,
            stableAddressCount: network.stableAddressCount,
            attachments: features.attachments
        )
    }

    /// The usage of running jobs since their last usage records.
    package func openUsage(at time: Timestamp) -> [UsageRecord] { jobTable.openUsage(at: time, in: context) }

    /// A copy of the state with other job records, used to store a large state in parts.
    package func replacingJobs(by jobs: [JobRecord]) -> ClusterState {
        var state = self
        state.jobTable.replaceJobs(by: jobs)
        return state
    }

    /// Adds one part of a snapshot's job records.
    package mutating func loadJobs(_ jobs: [JobRecord]) { jobTable.load(jobs) }

    /// The bounds of the state.
    package var limits: StateLimits { jobTable.limits }

    /// The sequence number of the newest decision, which is an entry in a job's history.
    package var lastDecision: UInt64 { jobTable.lastDecision }

    /// A copy of every job record, in submission order.
    package var jobs: [JobRecord] { jobTable.jobs }

    /// A copy of every job that has not ended, in submission order.
    package var liveJobs: [JobRecord] { jobTable.liveJobs }

    /// The live jobs except ``waitingJobs``, in submission order.
    package var activeJobs: [JobRecord] { jobTable.activeJobs }

    /// The live jobs that run on a node, last ran on it, are assigned to it, or are migrating to or from it.
    package func activeJobs(on node: NodeID) -> [JobRecord] { Array(jobs(in: .on(node))) }

    /// The jobs that are waiting in the queue, in submission order.
    package var waitingJobs: JobSequence { jobs(in: .waiting) }

    /// The waiting jobs that have a deadline.
    package var waitingDeadlineJobs: [JobRecord] { Array(jobs(in: .waitingDeadline)) }

    /// The active jobs that have a deadline, followed by the waiting ones.
    package var deadlineJobs: [JobRecord] { Array(jobs(in: .activeDeadline)) + jobs(in: .waitingDeadline) }

    /// The number of ``waitingJobs``.
    package var waitingJobCount: Int { count(of: .waiting) }

    /// The jobs of a group in submission order, starting after `sortKey` if it is given.
    package func jobs(in group: JobGroup, after sortKey: JobSortKey? = nil) -> JobSequence {
        jobTable.jobs(in: group, after: sortKey)
    }

    /// Visits the jobs of a group in order of submission, without copying their records.
    package func visit(
        _ group: JobGroup,
        beyond sortKey: JobSortKey? = nil,
        newestFirst: Bool = false,
        while shouldContinue: (JobRecord) -> Bool
    ) { jobTable.visit(group, beyond: sortKey, newestFirst: newestFirst, while: shouldContinue) }

    /// How many jobs a group has.
    package func count(of group: JobGroup) -> Int { jobTable.count(of: group) }

    /// How many jobs are in a state.
    package func jobCount(in state: JobState) -> Int { jobTable.jobCount(in: state) }

    /// The jobs that changed between two states, sorted; the cost depends only on the number of changes.
    package func changedJobs(since older: ClusterState) -> [JobID] { jobTable.changedJobs(since: older.jobTable) }

    /// The live job that already has this name, and so prevents the user from giving it to a new job.
    package func conflictingJob(named name: String, for user: UserID) -> JobRecord? {
        jobTable.conflictingJob(named: name, for: user, in: context)
    }

    /// The job that `NAME` or `USER/NAME` means to a viewer, if it has not ended.
    package func liveJob(named name: String, for viewer: Visibility) throws(Refusal) -> JobRecord? {
        try jobTable.job(named: name, for: viewer).flatMap { $0.state.isFinal ? nil : $0 }
    }

    /// The archive sequence number of the most recently archived job.
    package var lastArchived: UInt64 { jobTable.lastArchived }

    /// The greatest number that a job or task has had.
    package var lastJobNumber: Int { jobTable.lastNumber }

    /// The job or task with a number; nil when the state does not have it.
    package func job(numbered number: JobNumber) -> JobRecord? { jobTable.job(numbered: number) }

    /// The number of ended jobs above the retention limit.
    package var surplusJobCount: Int { jobTable.surplusJobCount }

    /// Sums over the active jobs.
    package var activeTotals: ActiveTotals { jobTable.activeTotals }

    /// How many jobs have not ended.
    package var liveJobCount: Int { jobTable.liveJobCount }

    /// How many jobs are known.
    package var jobCount: Int { jobTable.jobCount }

    /// Checkpoints whose files are to be deleted.
    package var retiringCheckpoints: [(job: JobID, generation: CheckpointGeneration)] { jobTable.retiringCheckpoints }

    /// The IP addresses that jobs hold or have requested, and that are therefore unavailable.
    package var usedAddresses: Set<IPv4Address> { jobTable.usedAddresses }

    /// The Unix user and host paths that a job may use now; nil for a job without a Unix user.
    package func securityContext(of job: JobRecord) -> SecurityContext? {
        job.account.map { access.securityContext(of: job.submitter, boundTo: $0) }
    }

    /// An error message if no node allows the Linux capabilities that a job adds.
    package func refusal(ofCapabilitiesOf job: JobSpecification) -> String? {
        let wanted = job.container.nonDefaultCapabilities
        guard !wanted.isEmpty, nodes.allSatisfy({ job.container.capability(refusedBy: $0.labels) != nil }) else {
            return nil
        }
        return "No node allows a job to add \(wanted.joined(separator: " and ")). Ask for less in `capabilities.add`, "
            + "or ask an administrator to extend `limits.capabilities` of an agent."
    }

    /// The longest stop grace period of a job and its children; nil if none sets one.
    package func stopGracePeriod(of job: JobRecord) -> Duration? {
        // Array tasks and scheduled runs inherit the grace period of their parent.
        let steps = job.role.hasDistinctChildren ? Array(jobs(in: .children(of: job.id))) : []
        return ([job] + steps).compactMap(\.specification.container.stopGrace).max()
    }

    /// The record of a job.
    package func job(_ id: JobID) -> JobRecord? { jobTable.job(id) }

    /// The job that a user submitted with this idempotency key, as long as the state retains the key.
    package func job(submittedBy user: UserID, withKey key: String) -> JobID? {
        jobTable.job(submittedBy: user, withKey: key)
    }

    /// Finds the job that a user means by a name, ID or number.
    ///
    /// The order is: the name of a live job, an ID, the name of the newest ended job, a number, and a unique ID prefix.
    package func resolve(_ reference: String, for viewer: Viewer = .agent) throws(Refusal) -> JobRecord {
        try jobTable.resolve(reference, for: visibility(for: viewer))
    }

    /// The jobs that a drain waits for: those that have or are about to have a container on the node, in submission
    /// order.
    package func jobsLeft(on node: NodeID) -> [JobRecord] { jobTable.jobsLeft(on: node) }

    /// The unavailable nodes that hold the checkpoint which a queued job needs.
    ///
    /// It is empty if any holder is available, or if the job needs no checkpoint.
    package func unavailableCheckpointNodes(for job: JobRecord) -> [NodeID] {
        jobTable.unavailableCheckpointNodes(for: job, in: context)
    }

    /// Why a job with its own IP address cannot start in a node's network; nil if it can, or has no address.
    package func addressBlocker(to record: JobRecord, on network: NodeNetwork?) -> String? {
        jobTable.addressBlocker(to: record, on: network)
    }
}
