/// This node's suspicion of one member.
struct Suspicion: Sendable {
    let incarnation: MemberIncarnation
    /// The start time, in nanoseconds on `Membership.clock`.
    let startedAt: Int64
    /// Distinguishes this suspicion's timers from those of an earlier suspicion.
    let stamp: UInt32
    /// The members that could not reach the suspect.
    ///
    /// At most K + 1 are kept, where K is the number of confirmations that reduces the timeout to its minimum.
    private(set) var accusers: [MemberKey] = []
    /// Whether this node's own probe of the suspect failed.
    var hasOwnProbeFailed = false
    /// Whether a peer already considers the suspect dead, which counts as full confirmation.
    var isReportedDead = false
    /// The number of reminders sent to the suspect.
    var reminderCount = 0

    init(incarnation: MemberIncarnation, startedAt: Int64, stamp: UInt32) {
        self.incarnation = incarnation
        self.startedAt = startedAt
        self.stamp = stamp
    }

    /// Adds new accusers, up to `limit`.
    ///
    /// - Returns: whether an accuser was added. Only then is the suspicion gossiped again (Lifeguard, section IV-B: the
    ///   first K independent suspicions).
    mutating func add(_ keys: [MemberKey], limit: Int) -> Bool {
        let before = accusers.count
        for key in keys where accusers.count < min(limit, GossipLimits.accuserCount) && !accusers.contains(key) {
            accusers.append(key)
        }
        return accusers.count > before
    }
}
