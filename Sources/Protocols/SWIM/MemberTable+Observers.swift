/// Assigns each member its observers, the members that probe it regularly.
///
/// Each member probes its predecessors in the ring of sorted member keys. Members with equal tables compute the same
/// ring, so this needs no coordination. The Rapid membership protocol uses a separate ring per observer. A single ring
/// is enough here, because keys are hashes, so neighbours in the ring are unlikely to fail together.
extension MemberTable {
    /// The most steps in a walk around the ring, which bounds the cost when many members are dead.
    private static let walkLimit = 256

    /// The members that `observer` probes: its live predecessors in the ring, up to the `count`-th that is not suspect.
    ///
    /// A suspected member is still probed but does not count as an observer, so the next member in the ring takes over
    /// its probing even before it is declared dead.
    /// - Returns: nearest first, at most four times `count`.
    package func subjects(of observer: MemberKey, count: Int) -> [MemberKey] {
        var found: [MemberKey] = []
        guard count > 0, ring.count > 1, slot(of: observer) != nil else { return found }
        var index = lowerBound(of: observer)
        var healthy = 0
        for _ in 0..<min(ring.count - 1, Self.walkLimit) where healthy < count && found.count < 4 * count {
            index = index == 0 ? ring.count - 1 : index - 1
            guard let member = self[ring[index]], member.status.isLive else { continue }
            found.append(member.key)
            if member.status == .alive { healthy += 1 }
        }
        return found
    }

    /// The alive members that probe `subject`, nearest first.
    package func observers(of subject: MemberKey, count: Int) -> [Member] {
        var found: [Member] = []
        guard count > 0, ring.count > 1 else { return found }
        var index = lowerBound(of: subject)
        if index == ring.count || ring[index] != subject { index -= 1 }
        for _ in 0..<min(ring.count - 1, Self.walkLimit) where found.count < count {
            index = index + 1 >= ring.count ? 0 : index + 1
            guard let member = self[ring[index]], member.status == .alive else { continue }
            found.append(member)
        }
        return found
    }
}
