/// This node's suspicion of one member.
struct Suspicion: Sendable {
    let incarnation: MemberIncarnation
    /// In nanoseconds of the instance's own time.
    let startedAt: Int64
    /// Tells this suspicion's timers from those of an earlier one.
    let stamp: UInt32
    /// The members that could not reach it; at most K + 1, because more would not shorten the timeout.
    private(set) var accusers: [MemberKey] = []
    /// Whether this node itself could not reach it.
    var isOurs = false
    /// Whether a peer already considers it dead, which counts as all confirmations.
    var isReportedDead = false
    /// Times that the suspect was told.
    var noticeCount = 0

    init(incarnation: MemberIncarnation, startedAt: Int64, stamp: UInt32) {
        self.incarnation = incarnation
        self.startedAt = startedAt
        self.stamp = stamp
    }

    /// Adds new accusers, up to `limit`.
    ///
    /// - Returns: whether somebody was added. Only that is worth telling others (Lifeguard, section IV-B: the first K
    ///   independent suspicions).
    mutating func add(_ keys: [MemberKey], limit: Int) -> Bool {
        let before = accusers.count
        for key in keys where accusers.count < min(limit, GossipLimits.accuserCount) && !accusers.contains(key) {
            accusers.append(key)
        }
        return accusers.count > before
    }
}
