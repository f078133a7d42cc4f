package import JobModel

/// A group of users with a common fair share and quota, like an account in Slurm.
package struct ShareAccount: Sendable, Codable, Equatable {
    /// The account whose settings hold for each user who is in none.
    package static let standard = AccountID(rawValue: "default")

    package var name: AccountID
    /// Its fair share, against the weights of the others; 0.01...10000.
    package var weight: Double
    package var quota: Quota
    /// Who may use it; sorted.
    package var members: [UserID]
    /// The highest priority that members may give their jobs.
    package var highestPriority = 0
    /// Whether its members see the work that is charged to it, although `privacy` is enforced; nil is no.
    package var sharesWork: Bool?
    /// Whether it has had members, so that it is not the personal account of the user with its name; version 11.
    package var isGroup: Bool?
    /// Who has been removed from it, sorted; version 11.
    ///
    /// It distinguishes their work from that of administrators, who need no membership.
    package var formerMembers: [UserID]?

    package init(name: AccountID, weight: Double = 1, quota: Quota = Quota(), members: [UserID] = []) {
        self.name = name
        self.weight = weight
        self.quota = quota
        self.members = members
    }

    /// Whether a user may use it.
    package func hasMember(_ user: UserID) -> Bool {
        members.contains(user) || (isGroup != true && name.rawValue == user.rawValue)
    }

    /// Whether a user's work that is charged to it may not start.
    package func excludes(_ user: UserID) -> Bool {
        (formerMembers?.contains(user) == true || name.rawValue == user.rawValue) && !hasMember(user)
    }
}

/// The limits on what the jobs of an account hold at once; nil means unlimited.
package struct Quota: Sendable, Codable, Equatable {
    package var vcpus: VCPUCount?
    package var memory: ByteCount?
    /// Devices of any kind; fractions from version 10.
    package var gpus: Double?
    /// The number of jobs, not counting queued ones.
    package var jobs: Int?
    /// The time limit of each job.
    package var timeLimit: Duration?

    private enum CodingKeys: String, CodingKey {
        case vcpus, memory, gpus, jobs
        case timeLimit = "longestRun"
    }

    package init(
        vcpus: VCPUCount? = nil,
        memory: ByteCount? = nil,
        gpus: Double? = nil,
        jobs: Int? = nil,
        timeLimit: Duration? = nil
    ) {
        self.vcpus = vcpus
        self.memory = memory
        self.gpus = gpus
        self.jobs = jobs
        self.timeLimit = timeLimit
    }

    /// The first limit that these amounts are over, such as `4.00 vCPUs`; nil when they fit.
    package func exceeded(by amounts: Amounts) -> String? {
        if let vcpus, amounts.vcpus > vcpus.rawValue + 1e-6 { return "\(vcpus) vCPUs" }
        if let memory, amounts.memory > Double(memory.rawValue) { return "\(memory) of memory" }
        if let gpus, amounts.gpus > gpus + 1e-9 { return gpus == 1 ? "1 GPU" : "\(gpus.documentText) GPUs" }
        if let jobs, amounts.jobs > Double(jobs) { return jobs == 1 ? "1 job" : "\(jobs) jobs" }
        return nil
    }
}

/// A named queue for a set of nodes, like a partition in Slurm.
package struct JobQueue: Sendable, Codable, Equatable {
    package var name: QueueID
    /// The labels that select the queue's nodes, sorted by key.
    package var labels: [Label]
    /// Added to the priority of each job.
    package var priority: Int
    package var timeLimit: Duration?
    /// Who may use it, sorted; empty means all.
    package var accounts: [AccountID] = []
    /// The accounts that had work in it when it was closed to them, sorted; version 11.
    package var formerAccounts: [AccountID]?
    /// Whether it gets the jobs that name none.
    package var isDefault = false
    /// Whether the queue accepts jobs but starts none.
    package var isStopped = false

    private enum CodingKeys: String, CodingKey {
        case name, labels, priority, accounts, formerAccounts, isDefault, isStopped
        case timeLimit = "longestRun"
    }

    package init(name: QueueID, labels: [Label] = [], priority: Int = 0) {
        self.name = name
        self.labels = labels
        self.priority = priority
    }

    /// Whether an account may use it.
    package func admits(_ account: AccountID) -> Bool { accounts.isEmpty || accounts.contains(account) }

    /// Whether a node with these labels is one of its own.
    package func isServed(by found: [Label]) -> Bool { labels.allSatisfy(found.contains) }
}

/// Capacity that is kept free for the jobs that name it, or for maintenance.
package struct Reservation: Sendable, Codable, Equatable {
    package var name: ReservationID
    package var start: Timestamp
    package var end: Timestamp
    /// Sorted.
    package var nodes: [NodeID]
    /// The resources reserved on each node; nil reserves whole nodes.
    package var each: Amounts?
    /// Whose jobs may name it, sorted; none for maintenance.
    package var accounts: [AccountID]

    package init(
        name: ReservationID,
        start: Timestamp,
        end: Timestamp,
        nodes: [NodeID],
        each: Amounts? = nil,
        accounts: [AccountID] = []
    ) {
        self.name = name
        self.start = start
        self.end = end
        self.nodes = nodes
        self.each = each
        self.accounts = accounts
    }
}
