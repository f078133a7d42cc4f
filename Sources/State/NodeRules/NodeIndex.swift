import ClusterModel

/// The indexes and totals of a ``NodeTable``, which are derived from its records and are not stored.
struct NodeIndex: Sendable, Equatable {
    private struct MemberEntry: Comparable {
        let member: UInt64
        let node: NodeID

        init?(_ record: NodeRecord?) {
            guard let record, record.state != .left else { return nil }
            member = record.member
            node = record.node
        }

        static func < (left: Self, right: Self) -> Bool { (left.member, left.node) < (right.member, right.node) }
    }

    /// The nodes that have not left, sorted.
    private var memberEntries: [MemberEntry] = []
    /// The sorted names at each site; no list is empty.
    private(set) var nodesBySite: [SiteID: [NodeID]] = [:]
    /// How many live nodes without an owner support each state format; no count is 0.
    private(set) var liveCountsByVersion: [Int: Int] = [:]
    private(set) var ownedCount = 0

    /// The number of nodes that have not left.
    var currentCount: Int { memberEntries.count }

    func node(withMember member: UInt64) -> NodeID? {
        let entry = memberEntries[memberEntries.firstSortedIndex(where: { $0.member >= member })...].first
        return entry?.member == member ? entry?.node : nil
    }

    /// Accounts for a change of one node's record.
    mutating func replace(_ old: NodeRecord?, by new: NodeRecord?) {
        if MemberEntry(old) != MemberEntry(new) {
            if let entry = MemberEntry(old) { memberEntries.removeSorted(entry) }
            if let entry = MemberEntry(new) { memberEntries.insertSorted(entry) }
        }
        if let old, old.site != new?.site {
            nodesBySite[old.site]?.removeSorted(old.node)
            if nodesBySite[old.site]?.isEmpty == true { nodesBySite[old.site] = nil }
        }
        if let new, new.site != old?.site { nodesBySite[new.site, default: []].insertSorted(new.node) }
        if let old { count(old, times: -1) }
        if let new { count(new, times: 1) }
    }

    private mutating func count(_ record: NodeRecord, times: Int) {
        if record.owner != nil {
            ownedCount += times
        } else if record.state.isLive {
            let total = liveCountsByVersion[record.speaks, default: 0] + times
            liveCountsByVersion[record.speaks] = total == 0 ? nil : total
        }
    }
}

extension Array where Element: Comparable {
    fileprivate mutating func insertSorted(_ element: Element) {
        insert(element, at: firstSortedIndex(where: { $0 >= element }))
    }

    fileprivate mutating func removeSorted(_ element: Element) {
        remove(at: firstSortedIndex(where: { $0 >= element }))
    }
}
