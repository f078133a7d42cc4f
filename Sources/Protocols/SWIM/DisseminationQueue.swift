/// The updates that wait to be gossiped; a newer update about a member replaces the older one.
///
/// The update that was sent least often goes first (SWIM, section 4.1), and each is sent a limited number of times.
/// `levels[n]` is the queue of updates that were sent n times.
package struct DisseminationQueue: Sendable {
    private struct Update: Sendable {
        var bytes: [UInt8]
        /// A sequence number that distinguishes this update's entry in `levels` from the entries of replaced updates.
        var stamp: UInt64
        var sendCount: Int
    }

    private struct Level: Sendable {
        var entries: [(key: MemberKey, stamp: UInt64)] = []
        var head = 0
        var isEmpty: Bool { head == entries.count }

        mutating func pop() -> (key: MemberKey, stamp: UInt64)? {
            guard head < entries.count else { return nil }
            defer {
                head += 1
                if head == entries.count {
                    entries.removeAll(keepingCapacity: false)
                    head = 0
                } else if head > 64, head * 2 > entries.count {
                    entries.removeSubrange(..<head)
                    head = 0
                }
            }
            return entries[head]
        }
    }

    /// How many oversized updates are skipped before a packet counts as full.
    private static let oversizedLimit = 8

    private var updates: [MemberKey: Update] = [:]
    private var levels: [Level] = []
    private var entryCount = 0
    private var stamp: UInt64 = 0
    private let limit: Int
    /// The number of updates that were dropped because the queue was full.
    package private(set) var droppedCount = 0

    package init(limit: Int) { self.limit = limit }

    /// The number of pending updates.
    package var count: Int { updates.count }
    /// Whether no updates are pending.
    package var isEmpty: Bool { updates.isEmpty }

    /// Whether an update about this member is pending.
    package func contains(_ key: MemberKey) -> Bool { updates[key] != nil }

    /// Queues an update about a member, replacing any earlier one.
    package mutating func add(_ message: GossipMessage, about key: MemberKey) {
        var bytes: [UInt8] = []
        message.encode(into: &bytes)
        if updates[key] == nil, updates.count >= limit { dropOldest() }
        stamp += 1
        updates[key] = Update(bytes: bytes, stamp: stamp, sendCount: 0)
        append(key, stamp: stamp, level: 0)
    }

    /// Removes the update about a member.
    package mutating func remove(_ key: MemberKey) { updates[key] = nil }

    /// Appends as many updates to `packet` as fit within `byteLimit`, starting with those sent least often.
    ///
    /// - Returns: the number of updates appended.
    @discardableResult
    package mutating func take(into packet: inout [UInt8], byteLimit: Int, transmitLimit: Int) -> Int {
        var taken: [(key: MemberKey, update: Update)] = []
        var oversizedUpdates: [(key: MemberKey, stamp: UInt64, level: Int)] = []
        var level = 0
        // The smallest update, a `left` message, takes 13 bytes.
        while level < levels.count, oversizedUpdates.count < Self.oversizedLimit, packet.count + 13 <= byteLimit {
            guard let entry = levels[level].pop() else {
                level += 1
                continue
            }
            guard let update = updates[entry.key], update.stamp == entry.stamp else { continue }
            guard packet.count + update.bytes.count <= byteLimit else {
                oversizedUpdates.append((entry.key, entry.stamp, level))
                continue
            }
            packet.append(contentsOf: update.bytes)
            taken.append((entry.key, update))
        }
        for oversized in oversizedUpdates { append(oversized.key, stamp: oversized.stamp, level: oversized.level) }
        for (key, var update) in taken {
            update.sendCount += 1
            if update.sendCount >= transmitLimit {
                updates[key] = nil
            } else {
                updates[key] = update
                append(key, stamp: update.stamp, level: update.sendCount)
            }
        }
        if updates.isEmpty {
            levels.removeAll(keepingCapacity: false)
            entryCount = 0
        }
        return taken.count
    }

    private mutating func append(_ key: MemberKey, stamp: UInt64, level: Int) {
        while levels.count <= level { levels.append(Level()) }
        levels[level].entries.append((key, stamp))
        entryCount += 1
        // Replaced entries are removed lazily, once there are more than three for each pending update.
        guard entryCount > 4 * updates.count + 64 else { return }
        for index in levels.indices {
            levels[index].entries.removeSubrange(..<levels[index].head)
            levels[index].head = 0
            levels[index].entries.removeAll { updates[$0.key]?.stamp != $0.stamp }
        }
        entryCount = levels.reduce(0) { $0 + $1.entries.count }
    }

    /// Drops the update that was sent most often, which most members already have.
    private mutating func dropOldest() {
        for level in levels.indices.reversed() {
            while let entry = levels[level].pop() {
                guard let update = updates[entry.key], update.stamp == entry.stamp else { continue }
                updates[entry.key] = nil
                droppedCount += 1
                return
            }
        }
    }
}
