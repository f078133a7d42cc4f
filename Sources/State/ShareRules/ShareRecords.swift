package import JobModel

/// A group of users with a common fair share and quota, like an account in Slurm.
package struct ShareAccount: Sendable, Codable, Equatable {
    /// The account whose settings apply to every user who belongs to no account.
    package static let defaultName = AccountID(rawValue: "default")

    package var name: AccountID
    /// The fair-share weight relative to other accounts, from 0.01 to 10,000.
    package var weight: Double
    package var quota: Quota
    /// The users who may use the account, sorted.
    package var members: [UserID]
    /// The highest priority that members may give their jobs.
    package var highestPriority = 0
    /// Whether members see each other's jobs in this account even if `privacy` is enforced; nil means false.
    package var sharesWork: Bool?
    /// Whether this is a group account, not a personal one; it stays true once the account has had a member.
    ///
    /// If so, it is not the personal account of a user with the same name.
    package var isGroup: Bool?
    /// The users who have been removed from the account, sorted.
    ///
    /// The list distinguishes these users' jobs from the jobs of administrators, who may use the account without being
    /// members.
    @OmitEmpty package var formerMembers: [UserID] = []
    /// The only sites at which the account's jobs may run, sorted by name; nil allows every site.
    package var sites: [SiteAgreement]?
    /// The users who see and may stop the account's work, sorted; nil unless the account is for teaching.
    ///
    /// It is empty if the account stays one for teaching after its last teacher has left.
    package var teachers: [UserID]?

    package init(name: AccountID, weight: Double = 1, quota: Quota = Quota(), members: [UserID] = []) {
        self.name = name
        self.weight = weight
        self.quota = quota
        self.members = members
    }

    /// Whether a user may use the account.
    package func hasMember(_ user: UserID) -> Bool {
        members.contains(user) || (isGroup != true && name.rawValue == user.rawValue)
    }

    /// Whether the user has lost access to the account, so that the user's jobs in it may not start.
    package func excludes(_ user: UserID) -> Bool {
        (formerMembers.contains(user) || name.rawValue == user.rawValue) && !hasMember(user)
    }
}

/// The limits on what the jobs of an account hold at once; nil means unlimited.
package struct Quota: Sendable, Codable, Equatable {
    package var vcpus: VCPUCount?
    package var memory: ByteCount?
    /// The number of GPUs of any model.
    ///
    /// Fractions need state format 10.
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
    package func limitExceeded(by amounts: Amounts) -> String? {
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
    /// The accounts that may use the queue, sorted; empty means all accounts.
    package var accounts: [AccountID] = []
    /// The accounts that still had jobs in the queue when they lost access to it, sorted.
    @OmitEmpty package var formerAccounts: [AccountID] = []
    /// Whether jobs that specify no queue go to this queue.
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

    /// Whether an account may use the queue.
    package func admits(_ account: AccountID) -> Bool { accounts.isEmpty || accounts.contains(account) }

    /// Whether a node with these labels belongs to the queue.
    package func isServed(by found: [Label]) -> Bool { labels.allSatisfy(found.contains) }
}

/// Capacity that is kept free for the jobs that name it, or for maintenance.
package struct Reservation: Sendable, Codable, Equatable {
    package var name: ReservationID
    package var start: Timestamp
    package var end: Timestamp
    /// The reserved nodes, sorted.
    package var nodes: [NodeID]
    /// The resources reserved on each node; nil reserves whole nodes.
    package var each: Amounts?
    /// The accounts whose jobs may use the reservation, sorted; empty for maintenance.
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

extension ShareAccount {
    /// Whether a user is one of the account's teachers.
    package func isTaught(by user: UserID?) -> Bool { user.map { teachers?.contains($0) == true } ?? false }
}
