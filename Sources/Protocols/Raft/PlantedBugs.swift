/// Known Raft implementation mistakes, which tests enable one at a time to prove that the simulator finds each.
///
/// The type is visible only to this module and its tests. No bug is enabled unless a test enables it.
struct PlantedBugs: OptionSet, Sendable {
    let rawValue: UInt32

    /// A voter forgets whom it voted for in this term.
    static let votesTwice = PlantedBugs(rawValue: 1 << 0)
    /// Votes are given to candidates with older logs.
    static let ignoresOlderLog = PlantedBugs(rawValue: 1 << 1)
    /// Entries of earlier terms are committed by counting replicas (Raft, section 5.4.2, figure 8).
    static let commitsOldTermByCounting = PlantedBugs(rawValue: 1 << 2)
    /// A leader counts itself towards an entry's quorum before the entry is on its disk.
    static let countsItselfEarly = PlantedBugs(rawValue: 1 << 3)
    /// A follower keeps entries that conflict with the leader's.
    static let keepsConflicts = PlantedBugs(rawValue: 1 << 4)
    /// A heartbeat carries a commit index beyond the follower's match index.
    static let commitsUnmatched = PlantedBugs(rawValue: 1 << 5)
    /// Reads are answered without asking a quorum.
    static let readsWithoutQuorum = PlantedBugs(rawValue: 1 << 6)
    /// Reads are answered before an entry of the leader's term is committed.
    static let readsBeforeFirstCommit = PlantedBugs(rawValue: 1 << 7)
    /// The lease never ends.
    static let staleLease = PlantedBugs(rawValue: 1 << 8)
    /// The leader keeps its lease after sending TimeoutNow.
    static let leaseSurvivesTransfer = PlantedBugs(rawValue: 1 << 9)
    /// Only the incoming voters of a joint membership are counted.
    static let ignoresOutgoingVoters = PlantedBugs(rawValue: 1 << 11)
    /// A second change of the membership begins before the first is committed.
    static let overlapsChanges = PlantedBugs(rawValue: 1 << 12)
    /// The membership in a snapshot is ignored.
    static let forgetsMembershipOfSnapshot = PlantedBugs(rawValue: 1 << 14)
    /// Learners count towards check-quorum and the lease.
    static let countsLearners = PlantedBugs(rawValue: 1 << 13)
    /// Marks that a test has planted a bug in the node's caller, so the node must not trap on a broken invariant.
    static let inCaller = PlantedBugs(rawValue: 1 << 15)
}
