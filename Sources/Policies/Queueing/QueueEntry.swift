package import ClusterModel

/// A waiting or running job as the scheduling queue sees it.
///
/// Times and durations are in seconds.
package struct QueueEntry: Sendable {
    /// The members (containers) of a multi-node job, which start together and each request the entry's `size`.
    package struct Gang: Sendable, Hashable {
        /// The number of members.
        package let count: Int
        let spansSites: Bool
        /// Whether members may share nodes when the pool has too few.
        let sharesNodes: Bool

        package init(count: Int, spansSites: Bool = false, sharesNodes: Bool = false) {
            self.count = count
            self.spansSites = spansSites
            self.sharesNodes = sharesNodes
        }
    }

    /// The duration assumed for a job without a time limit.
    ///
    /// It is a year rather than infinity, so that such jobs are expected to end in the order in which they started.
    package static var unknownDuration: Double { 365 * 86400 }

    package var id: JobID
    /// The array or function that the job belongs to.
    package var array: JobID?
    /// The resource request, which is per member for a gang.
    package var size: ResourceVector
    /// An upper bound on the run time, on which backfill relies.
    package var duration = QueueEntry.unknownDuration
    /// The likely run time, on which start estimates rely.
    package var expectedDuration = QueueEntry.unknownDuration
    /// The index returned by ``SchedulingQueue/addAccount(weight:quota:)``.
    package var account = 0
    /// The index of the pool of nodes on which the job may run.
    package var pool = 0
    /// The index returned by ``LicenceTimelines/requestIndex(for:)``, or 0 for a job without licences.
    package var licences = 0
    /// Jobs with a higher priority go first.
    package var priority = 0
    package var rank = Rank()
    /// The deadline, or infinity if there is none.
    package var deadline = Double.infinity
    /// Whether admission has guaranteed the deadline, which puts the job ahead of all priorities.
    package var hasAdmittedDeadline = false
    /// Whether the job needs dedicated vCPUs, and may get a backfill reservation; other jobs share a node's vCPUs.
    package var holdsCPU = true
    /// Whether the job may overlap a distant reservation, because it can be moved before that begins.
    package var isPreemptible = false
    /// Whether the job needs nodes to itself.
    package var isExclusive = false
    /// Whether the job is a service instance, which holds its resources until it is stopped.
    package var neverEnds = false
    /// The CPU guaranteed to a service instance.
    ///
    /// Gangs may not take it, although ordinary jobs may share it.
    package var guaranteedMilliCPUs: Int64 = 0
    /// Whether the entry counts against the quota of jobs.
    ///
    /// Of the members of a running gang, only the first counts.
    package var countsAsJob = true
    /// The gang, or nil for a job on one node.
    package var gang: Gang?

    package init(id: JobID, size: ResourceVector) {
        self.id = id
        self.size = size
    }

    /// The resources allocated on each of the job's nodes.
    package var nodeAllocation: ResourceVector {
        Self.nodeAllocation(size, holdsCPU: holdsCPU, isExclusive: isExclusive)
    }

    /// The resources counted against the account's quota and fair share.
    var accountCharge: ResourceVector { Self.accountCharge(size, gang: gang, countsAsJob: countsAsJob) }

    /// The resources used on all of the job's nodes together.
    var totalResources: ResourceVector { Self.nodeAllocation(accountCharge, holdsCPU: holdsCPU, isExclusive: false) }

    static func accountCharge(_ size: ResourceVector, gang: Gang?, countsAsJob: Bool = true) -> ResourceVector {
        var accountCharge = size
        if let gang { accountCharge = size * gang.count }
        accountCharge.jobs = countsAsJob ? size.jobs : 0
        return accountCharge
    }

    static func nodeAllocation(_ size: ResourceVector, holdsCPU: Bool, isExclusive: Bool) -> ResourceVector {
        ResourceVector(
            milliCPUs: holdsCPU ? size.milliCPUs : 0,
            memoryBytes: size.memoryBytes,
            gpus: size.gpus,
            jobs: isExclusive ? ResourceVector.unlimited.jobs : size.jobs
        )
    }

    var hasUnknownDuration: Bool { duration == Self.unknownDuration }
}

/// The sort key among jobs of equal priority and fair share: deadline, then weight, then age.
package struct Rank: Sendable, Comparable {
    /// The job's deadline, or a later time that keeps it behind an admitted job which it must not overtake.
    var effectiveDeadline = -Double.infinity
    /// Jobs with a higher weight go first.
    package var weight = 1.0
    /// The submission time in any unit; earlier jobs go first.
    package var submitted: Int64 = 0
    /// The task's index in its array.
    package var index = 0
    /// The insertion order, which makes every rank unique.
    var serial = 0

    package static func < (left: Rank, right: Rank) -> Bool {
        if left.effectiveDeadline != right.effectiveDeadline { return left.effectiveDeadline < right.effectiveDeadline }
        if left.weight != right.weight { return left.weight > right.weight }
        if left.submitted != right.submitted { return left.submitted < right.submitted }
        return left.index != right.index ? left.index < right.index : left.serial < right.serial
    }
}
