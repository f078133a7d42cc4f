/// Bugs in the code around a correct Raft, which tests inject one at a time to prove that the simulation detects each.
package struct ClusterBugs: OptionSet, Sendable {
    package let rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    // Log persistence.
    /// Reports entries as persisted before the disk has synced.
    package static let forgetsSync = ClusterBugs(rawValue: 1 << 0)
    /// Sends messages before persisting.
    package static let sendsEarly = ClusterBugs(rawValue: 1 << 1)
    /// Does not store term and vote.
    package static let losesHardState = ClusterBugs(rawValue: 1 << 2)
    /// Appends conflicting entries without truncating the ones that they replace.
    package static let forgetsTruncation = ClusterBugs(rawValue: 1 << 3)

    // The state machine.
    /// Does not load a received snapshot into the state machine.
    package static let forgetsRestore = ClusterBugs(rawValue: 1 << 8)
    /// A snapshot lacks what the last applied batch changed.
    package static let snapshotLacksLastEntries = ClusterBugs(rawValue: 1 << 9)
    /// A replay after a restart stores its decisions once more.
    package static let storesDecisionsTwice = ClusterBugs(rawValue: 1 << 10)
    /// Reads its own clock while it applies a command.
    package static let readsClockWhileApplying = ClusterBugs(rawValue: 1 << 11)

    // Clients.
    /// Acknowledges a submission once it is appended, before it is committed.
    package static let acknowledgesBeforeCommit = ClusterBugs(rawValue: 1 << 16)
    /// A follower serves reads from its local state.
    package static let readsFromFollower = ClusterBugs(rawValue: 1 << 17)
    /// A leader serves reads without confirming its leadership.
    package static let readsWithoutConfirmation = ClusterBugs(rawValue: 1 << 18)
    /// A retried submission loses its idempotency key.
    package static let dropsIdempotencyKey = ClusterBugs(rawValue: 1 << 19)

    // Fencing.
    /// A node runs containers without a lease.
    package static let ignoresFence = ClusterBugs(rawValue: 1 << 24)
    /// Only the agent enforces the lease, and not the containers' supervisors.
    package static let fencesInAgentOnly = ClusterBugs(rawValue: 1 << 25)
    /// A lease counts from the reply's arrival instead of from the request.
    package static let countsLeaseFromAnswer = ClusterBugs(rawValue: 1 << 26)
    /// A lease takes effect before the log index in its grant is applied.
    package static let ignoresIndexOfGrant = ClusterBugs(rawValue: 1 << 27)
    /// A node is declared lost after only half of the required delay.
    package static let declaresLostEarly = ClusterBugs(rawValue: 1 << 28)
    /// A new leader measures a node's silence from before its own term began.
    package static let keepsLivenessOverTerms = ClusterBugs(rawValue: 1 << 29)
    /// A leader grants leases without confirming its leadership.
    package static let grantsWithoutConfirmation = ClusterBugs(rawValue: 1 << 30)
    /// A restarted agent does not look for the containers that it started before.
    package static let forgetsContainers = ClusterBugs(rawValue: 1 << 31)
    /// A leader gives the jobs of a silent node to others without waiting.
    package static let takesJobsOfSilentNode = ClusterBugs(rawValue: 1 << 32)
    /// A deposed leader forwards its uncommitted decisions to the next leader.
    package static let forwardsStaleDecisions = ClusterBugs(rawValue: 1 << 33)
    /// An agent without a lease thaws a container because its possibly stale state still assigns the job to it.
    package static let thawsWithoutLease = ClusterBugs(rawValue: 1 << 38)
    /// A leader counts a node's announced pause in lease renewals as silence.
    package static let countsPauseAsSilence = ClusterBugs(rawValue: 1 << 37)

    // Sites.
    /// A leader waits for the cluster's partition timeout instead of the site's.
    package static let ignoresSiteTimeout = ClusterBugs(rawValue: 1 << 34)
    /// A leader relies on a lowered partition timeout before the site's nodes have confirmed it.
    package static let lowersTimeoutUnconfirmed = ClusterBugs(rawValue: 1 << 35)
    /// A node confirms a lowered timeout without shortening the leases that its supervisors hold.
    package static let keepsLongLease = ClusterBugs(rawValue: 1 << 36)

    // Membership.
    /// Messages from a revoked node are still accepted.
    package static let listensToRevoked = ClusterBugs(rawValue: 1 << 40)
    /// The choice of voters assumes that all members are responsive.
    package static let choosesVotersBlindly = ClusterBugs(rawValue: 1 << 41)

    // Arrays and schedules.
    /// A new leader computes a schedule's next run from the current time.
    package static let countsRunsFromElection = ClusterBugs(rawValue: 1 << 48)
    /// A new leader forgets an array's progress.
    package static let restartsArrays = ClusterBugs(rawValue: 1 << 49)
    /// A new leader treats the tasks that its predecessor assigned as done.
    package static let treatsStartedTasksAsDone = ClusterBugs(rawValue: 1 << 50)

    // Services, functions, gangs and datasets.
    /// A node proposes that an instance is ready only to its own log, and does not forward that to the leader.
    package static let reportsHealthLocally = ClusterBugs(rawValue: 1 << 52)
    /// A new leader makes calls only for the files that arrive after its election.
    package static let listsFromElection = ClusterBugs(rawValue: 1 << 53)
    /// A node starts a member of a gang without waiting for the others.
    package static let startsMembersEarly = ClusterBugs(rawValue: 1 << 54)
    /// A node reports a job's exit without waiting until its output is in the catalog.
    package static let reportsExitBeforeOutput = ClusterBugs(rawValue: 1 << 55)
}
