import ClusterModel

/// The open connections of a listener, and which of them is closed when there are too many.
///
/// There is no fixed limit per address, because behind a reverse proxy all clients share one address.
struct ConnectionTable<ID: Hashable> {
    /// The client address or user that a connection counts against.
    enum Holder: Hashable {
        case network(IPPrefix?)
        case user(String)

        /// Groups IPv6 clients by their /64 prefix, because one client can use every address in it.
        ///
        /// An IPv4-mapped address such as `::ffff:192.0.2.1` counts as its IPv4 address.
        init(address: String) {
            let parsed = IPAddress(String(address.dropFirst(address.hasPrefix("::ffff:") ? 7 : 0)))
            self = .network(parsed.map { IPPrefix($0, length: $0.isIPv6 ? 64 : nil).network })
        }
    }

    private let limit: Int
    /// Oldest first.
    private var entries: [(id: ID, holder: Holder)] = []
    private var counts: [Holder: Int] = [:]

    init(limit: Int) { self.limit = limit }

    /// Adds a connection; at the limit, returns the one to close, which may be the new one.
    ///
    /// It picks the newest connection of the address or user with the most connections, which spares long transfers.
    mutating func add(_ id: ID, of holder: Holder) -> ID? {
        entries.append((id, holder))
        counts[holder, default: 0] += 1
        guard entries.count > limit else { return nil }
        let highestCount = counts.values.max()
        let evictedID = entries.last { counts[$0.holder] == highestCount }?.id ?? id
        remove(evictedID)
        return evictedID
    }

    /// Counts a connection against another holder from now on.
    mutating func assign(_ id: ID, to holder: Holder) {
        guard let index = entries.lastIndex(where: { $0.id == id }) else { return }
        release(entries[index].holder)
        entries[index].holder = holder
        counts[holder, default: 0] += 1
    }

    mutating func remove(_ id: ID) {
        guard let index = entries.lastIndex(where: { $0.id == id }) else { return }
        release(entries.remove(at: index).holder)
    }

    private mutating func release(_ holder: Holder) {
        counts[holder] = counts[holder].flatMap { $0 > 1 ? $0 - 1 : nil }
    }
}
