internal import JobModel

/// Chooses what to evict from a cache whose entries share parts, such as layers.
struct ImageEviction {
    /// An image, or a blob of an unfinished pull.
    struct Entry {
        var parts: Set<String>
        var lastUsed: Timestamp
        var isKept: Bool
    }

    var entries: [Entry] = []
    /// All parts on the disk.
    var sizes: [String: ByteCount] = [:]

    /// The parts that no entry needs once the least recently used entries have been evicted down to `limit`.
    func unneededParts(limit: ByteCount) -> Set<String> {
        var users: [String: Int] = [:]
        for part in entries.flatMap(\.parts) { users[part, default: 0] += 1 }
        var total = users.keys.reduce(ByteCount.zero) { $0 + (sizes[$1] ?? .zero) }
        for entry in entries.sorted(by: { $0.lastUsed < $1.lastUsed }) where total > limit && !entry.isKept {
            for part in entry.parts {
                users[part, default: 0] -= 1
                if users[part] == 0 { total = total - (sizes[part] ?? .zero) }
            }
        }
        return Set(sizes.keys.filter { users[$0, default: 0] == 0 })
    }
}
