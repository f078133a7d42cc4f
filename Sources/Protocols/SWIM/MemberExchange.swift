package import WireFormat

/// A subset of the 256 buckets of the member table.
package struct BucketSet: Sendable, Hashable {
    private var words: [UInt64]

    private init(words: [UInt64]) { self.words = words }

    /// The empty set.
    package static let none = BucketSet(words: [0, 0, 0, 0])
    /// All buckets.
    package static let all = BucketSet(words: [.max, .max, .max, .max])

    /// Adds a bucket, 0 to 255.
    package mutating func insert(_ bucket: Int) { words[bucket >> 6] |= 1 << UInt64(bucket & 63) }
    /// Whether the set contains a bucket.
    package func contains(_ bucket: Int) -> Bool { words[bucket >> 6] & 1 << UInt64(bucket & 63) != 0 }
    /// Whether the set is empty.
    package var isEmpty: Bool { words.allSatisfy { $0 == 0 } }

    fileprivate func encode(into bytes: inout [UInt8]) {
        for word in words { bytes.appendInteger(word) }
    }

    fileprivate static func decode(_ bytes: Span<UInt8>, at offset: inout Int) throws(DecodeError) -> BucketSet {
        var words: [UInt64] = []
        for _ in 0..<4 { words.append(try bytes.readInteger(at: &offset)) }
        return BucketSet(words: words)
    }
}

/// A push-pull exchange over a stream, used when member tables differ and when a member joins.
///
/// The request has the sender's entries in the differing buckets. The reply has the entries that the requester lacks or
/// has in an older version.
package struct MemberExchange: Sendable, Hashable {
    /// Whether the exchange is a request or a reply.
    package enum Part: UInt8, Sendable {
        case request = 1
        case answer = 2
        /// The request and reply about another pool's members.
        case poolRequest = 3
        case poolAnswer = 4

        var isAboutOtherPool: Bool { self == .poolRequest || self == .poolAnswer }
    }

    /// One member as the sender sees it.
    package struct Entry: Sendable, Hashable {
        package var member: GossipEntry
        package var status: MemberStatus
        /// The seconds since the member died or left, so that all nodes forget it at about the same time.
        package var ageSeconds: UInt32

        package init(_ member: GossipEntry, status: MemberStatus, ageSeconds: UInt32 = 0) {
            self.member = member
            self.status = status
            self.ageSeconds = ageSeconds
        }
    }

    package var part: Part
    package var sender: MemberKey
    package var buckets: BucketSet
    /// The members, starting with the sender itself; empty in an exchange about another pool.
    package var entries: [Entry]
    /// The `PoolName.tag` of the other pool; 0 for the common pool, or if no other pool is involved.
    package var tag: UInt32 = 0
    /// The sender's entries for the other pool.
    package var pools: [PoolEntry] = []

    package init(part: Part, sender: MemberKey, buckets: BucketSet, entries: [Entry]) {
        self.part = part
        self.sender = sender
        self.buckets = buckets
        self.entries = entries
    }

    /// An exchange about another pool.
    package init(part: Part, sender: MemberKey, tag: UInt32, buckets: BucketSet, pools: [PoolEntry]) {
        precondition(part.isAboutOtherPool)
        self.part = part
        self.sender = sender
        self.buckets = buckets
        entries = []
        self.tag = tag
        self.pools = pools
    }

    /// Encodes the exchange, dropping trailing entries to fit in `limit` bytes.
    package func encoded(limit: Int) -> [UInt8] {
        var bytes = GossipDatagram.header(sender: sender)
        bytes.append(part.rawValue)
        if part.isAboutOtherPool { bytes.appendInteger(tag) }
        buckets.encode(into: &bytes)
        let countOffset = bytes.count
        bytes.appendInteger(UInt32(0))
        var count: UInt32 = 0
        func add(_ write: (inout [UInt8]) -> Void) -> Bool {
            let end = bytes.count
            write(&bytes)
            guard bytes.count <= limit else {
                bytes.removeSubrange(end...)
                return false
            }
            count += 1
            return true
        }
        for entry in entries {
            let fits = add { bytes in
                bytes.append(entry.member)
                bytes.append(entry.status.rawValue)
                bytes.appendInteger(entry.ageSeconds)
            }
            guard fits else { break }
        }
        for poolEntry in pools {
            guard add({ $0.append(poolEntry) }) else { break }
        }
        for index in 0..<4 { bytes[countOffset + index] = UInt8(truncatingIfNeeded: count >> UInt32(24 - 8 * index)) }
        return bytes
    }

    /// Decodes an exchange, and rejects all of it if any entry is invalid.
    ///
    /// `expected` is `request` or `answer`, and also accepts `poolRequest` or `poolAnswer` respectively.
    package static func decode(
        _ bytes: Span<UInt8>,
        expecting expected: Part
    ) throws(DecodeError) -> MemberExchange {
        var offset = 0
        let sender = try GossipDatagram.readHeader(bytes, at: &offset)
        let number = try bytes.readInteger(UInt8.self, at: &offset)
        guard let part = Part(rawValue: number), part == expected || part.rawValue == expected.rawValue + 2 else {
            throw .invalid(field: "part of an exchange", value: UInt64(number))
        }
        let tag = part.isAboutOtherPool ? try bytes.readInteger(UInt32.self, at: &offset) : 0
        let buckets = try BucketSet.decode(bytes, at: &offset)
        let count = Int(try bytes.readInteger(UInt32.self, at: &offset))
        // An entry takes at least 24 bytes, so reject an impossible count before reserving memory for it.
        guard count <= bytes.count / 24 else {
            throw .tooLong(field: "entries", count: count, limit: bytes.count / 24)
        }
        if part.isAboutOtherPool {
            var pools: [PoolEntry] = []
            pools.reserveCapacity(count)
            for _ in 0..<count {
                let poolEntry = try bytes.readPoolEntry(at: &offset)
                guard poolEntry.pool.tag == tag else { throw .invalid(field: "pool of an entry", value: UInt64(tag)) }
                pools.append(poolEntry)
            }
            try bytes.requireEnd(at: offset)
            return MemberExchange(part: part, sender: sender, tag: tag, buckets: buckets, pools: pools)
        }
        var entries: [Entry] = []
        entries.reserveCapacity(count)
        for _ in 0..<count { entries.append(try bytes.readStatusEntry(at: &offset)) }
        try bytes.requireEnd(at: offset)
        guard let first = entries.first, MemberKey(first.member.node) == sender else {
            throw .invalid(field: "first entry of an exchange", value: sender.rawValue)
        }
        return MemberExchange(part: part, sender: sender, buckets: buckets, entries: entries)
    }
}
