package import ClusterModel

/// A job as the line sees it.
///
/// Moments and lengths are seconds.
package struct QueueEntry: Sendable {
    /// Members that start together, each with the ticket's size.
    package struct Gang: Sendable, Hashable {
        /// How many members.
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

    /// The length of a job that names none: a year, so that it ends after all that began before it.
    package static var unknownDuration: Double { 365 * 86400 }

    package var id: JobID
    /// The array whose task it is.
    package var array: JobID?
    /// What it asks for; of a gang, what each member does.
    package var size: ResourceVector
    /// It runs no longer; back-filling relies on that.
    package var duration = QueueEntry.unknownDuration
    /// How long it will probably run; estimates rely on that.
    package var expectedDuration = QueueEntry.unknownDuration
    /// As ``Line/addAccount(weight:quota:)`` gave it.
    package var account = 0
    /// The nodes that it may run on.
    package var pool = 0
    /// Higher goes first.
    package var priority = 0
    package var rank = Rank()
    /// Infinity without one.
    package var deadline = Double.infinity
    /// Whether its deadline was admitted.
    package var hasAdmittedDeadline = false
    /// Whether it waits for vCPUs of its own, and has room booked when it is first; other jobs share all vCPUs.
    package var holdsCPU = true
    /// Whether it may start in the way of a reservation that is still far.
    package var isPreemptible = false
    /// Whether it needs nodes without other jobs.
    package var isExclusive = false
    /// Whether it is an instance of a service, whose end nobody should wait for.
    package var neverEnds = false
    /// The thousandths of a vCPU that a gang must leave to an instance, also while other jobs share them.
    package var guaranteedMilliCPUs: Int64 = 0
    /// False for all running members of a gang but the first, since a quota counts them as one job.
    package var countsAsJob = true
    /// Nil for a job on one node.
    package var gang: Gang?

    package init(id: JobID, size: ResourceVector) {
        self.id = id
        self.size = size
    }

    /// What it takes of a node.
    package var need: ResourceVector { Self.need(size, holdsCPU: holdsCPU, isExclusive: isExclusive) }

    /// What counts against its account.
    var accountCharge: ResourceVector { Self.accountCharge(size, gang: gang, countsAsJob: countsAsJob) }

    /// What it uses of all its nodes together.
    var load: ResourceVector { Self.need(accountCharge, holdsCPU: holdsCPU, isExclusive: false) }

    static func accountCharge(_ size: ResourceVector, gang: Gang?, countsAsJob: Bool = true) -> ResourceVector {
        var accountCharge = size
        if let gang { accountCharge = size * gang.count }
        accountCharge.jobs = countsAsJob ? size.jobs : 0
        return accountCharge
    }

    static func need(_ size: ResourceVector, holdsCPU: Bool, isExclusive: Bool) -> ResourceVector {
        ResourceVector(
            milliCPUs: holdsCPU ? size.milliCPUs : 0,
            memoryBytes: size.memoryBytes,
            gpus: size.gpus,
            jobs: isExclusive ? ResourceVector.unlimited.jobs : size.jobs
        )
    }

    var hasUnknownDuration: Bool { duration == Self.unknownDuration }
}

/// The order among jobs of equal priority and share: by deadline, weight, age.
package struct Rank: Sendable, Comparable {
    /// The deadline, or that of the promise which it must not pass.
    var effectiveDeadline = -Double.infinity
    /// Higher goes first.
    package var weight = 1.0
    /// In any unit; earlier goes first.
    package var submitted: Int64 = 0
    /// Among the tasks of an array.
    package var index = 0
    /// Counts what enters the line, so that no two are equal.
    var serial = 0

    package static func < (left: Rank, right: Rank) -> Bool {
        if left.effectiveDeadline != right.effectiveDeadline { return left.effectiveDeadline < right.effectiveDeadline }
        if left.weight != right.weight { return left.weight > right.weight }
        if left.submitted != right.submitted { return left.submitted < right.submitted }
        return left.index != right.index ? left.index < right.index : left.serial < right.serial
    }
}
