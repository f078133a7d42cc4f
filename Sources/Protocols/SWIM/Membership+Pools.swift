import ClusterModel

/// Bridging: sharing membership between pools.
///
/// Each pool detects the failures of its own members. A node in two pools copies changes from one into the other, where
/// gossip and anti-entropy spread them. Entries are ordered by incarnation and then by status, so the result does not
/// depend on their route or order.
extension Membership {
    /// The most pools whose bucket fingerprints are sent in reply to one digest.
    private static let differingLimit = 3
    /// The most concurrent exchanges about other pools.
    private static let exchangeLimit = 4
    /// The most changes that are gossiped at once; larger batches, as when two pools meet, are left to anti-entropy.
    private static let newsLimit = 256

    /// Switches to a new configuration, such as the WAN settings when a second site joins.
    ///
    /// - Throws: `MembershipConfigurationError`, and nothing is changed, for a value out of its range.
    package mutating func adopt(
        _ configuration: MembershipConfiguration,
        now: ContinuousClock.Instant
    ) throws(MembershipConfigurationError) {
        guard configuration != self.configuration else { return }
        try configuration.validate()
        advance(to: now)
        self.configuration = configuration
        timings = Timings(configuration)
        refreshSubjects()
        settle()
    }

    /// The known members of any pool, including this one, sorted by key.
    package func members(of pool: PoolName) -> [Member] {
        guard pool != self.pool else { return allMembers() }
        guard let table = elsewhere[pool] else { return [] }
        return table.ring.compactMap { table[$0] }
    }

    /// The other known pools, sorted by name.
    package var otherPools: [PoolName] { elsewhere.keys.sorted() }

    /// Members of other pools that are known, of every status.
    package var elsewhereCount: Int { elsewhere.values.reduce(0) { $0 + $1.count } }

    /// Removes all other pools except these.
    package mutating func keep(pools: Set<PoolName>) {
        elsewhere = elsewhere.filter { pools.contains($0.key) }
        elsewhereChanges = elsewhereChanges.filter { pools.contains($0.key) }
    }

    // MARK: Between two pools of one node

    /// Starts or stops bridging to another pool; at the start, all known members count as changed.
    package mutating func setBridging(_ isBridging: Bool) {
        guard isBridging != self.isBridging else { return }
        self.isBridging = isBridging
        members.changes = isBridging ? Set(members.ring) : nil
        elsewhereChanges = [:]
        guard isBridging else { return }
        for (pool, table) in elsewhere { elsewhereChanges[pool] = Set(table.ring) }
    }

    /// Returns and clears the changes to pass to this node's other pool; empty unless bridging.
    package mutating func takeChanges() -> [PoolEntry] {
        guard let changes = members.changes, !changes.isEmpty || !elsewhereChanges.isEmpty else { return [] }
        members.changes = []
        var found: [PoolEntry] = []
        for key in changes.sorted() {
            guard let member = members[key] else { continue }
            found.append(PoolEntry(pool: pool, entry: entry(member)))
        }
        for pool in elsewhereChanges.keys.sorted() {
            for key in elsewhereChanges[pool, default: []].sorted() {
                guard let member = elsewhere[pool]?[key] else { continue }
                found.append(PoolEntry(pool: pool, entry: entry(member)))
            }
        }
        elsewhereChanges = [:]
        return found
    }

    /// Applies entries from the node's other pool, and gossips them in this one.
    package mutating func tell(_ entries: [PoolEntry], now: ContinuousClock.Instant) {
        advance(to: now)
        for entry in entries { hear(entry, isNews: entries.count <= Self.newsLimit, ofSameFacts: false) }
    }

    // MARK: Hearing

    /// Merges an entry about a member of another pool.
    ///
    /// `ofSameFacts` accepts a higher version of identical facts. Members of one pool need that for their views to
    /// converge. A bridge ignores it, because load changes raise the version but are not sent to other pools.
    mutating func hear(_ claim: PoolEntry, isNews: Bool = true, ofSameFacts: Bool = true) {
        guard claim.pool != pool, state != .left else { return }
        let news = claim.entry.member
        guard news.facts.bytes.count <= configuration.factsByteLimit else { return }
        let key = MemberKey(news.node)
        let age = Int64(claim.entry.ageSeconds) * 1_000_000_000
        guard let member = elsewhere[claim.pool]?[key] else { return admit(claim, age: age, isNews: isNews) }
        guard member.node == news.node else { return }
        let isLater =
            news.incarnation > member.incarnation
            || news.incarnation == member.incarnation && claim.entry.status.order > member.status.order
        let hasFacts =
            news.facts.version > member.facts.version && (ofSameFacts || news.facts.bytes != member.facts.bytes)
        guard isLater || hasFacts else { return }
        let before = member.status
        let moment = clock - age
        elsewhere[claim.pool]?.update(key) {
            if isLater {
                $0.incarnation = news.incarnation
                $0.status = claim.entry.status
                $0.endpoint = news.endpoint
                if $0.status != before { $0.changedAt = moment }
            }
            if hasFacts { $0.facts = news.facts }
        }
        note(key, of: claim.pool, isNews: isNews)
        let change: MemberChange? =
            switch (before, claim.entry.status) {
            case _ where !isLater: .factsChanged
            case (.alive, .alive): nil
            case (.suspect, .alive): .refuted
            case (_, .alive): .returned
            case (let old, let new) where old == new: nil
            case (_, .suspect): .suspected
            case (_, .dead): .died
            case (_, .left): .left
            }
        if let change, let member = elsewhere[claim.pool]?[key] {
            report(.changedElsewhere(claim.pool, member, change))
        }
    }

    private mutating func admit(_ claim: PoolEntry, age: Int64, isNews: Bool) {
        let rest = configuration.deadRetention.wholeNanoseconds - age
        // Skip old tombstones, which would otherwise circulate forever, as `remember` does for this pool.
        guard claim.entry.status.isLive || rest > configuration.deadRetention.wholeNanoseconds / 2 else { return }
        guard elsewhereCount < configuration.memberLimit,
            elsewhere[claim.pool] != nil || elsewhere.count < GossipLimits.poolCount
        else { return report(.tableFull(refused: claim.entry.member.node)) }
        var member = Member(
            node: claim.entry.member.node,
            endpoint: claim.entry.member.endpoint,
            incarnation: claim.entry.member.incarnation,
            status: claim.entry.status,
            facts: claim.entry.member.facts
        )
        member.changedAt = clock - age
        elsewhere[claim.pool, default: MemberTable()].insert(member)
        note(member.key, of: claim.pool, isNews: isNews)
        if member.status.isLive { report(.changedElsewhere(claim.pool, member, .joined)) }
    }

    private mutating func note(_ key: MemberKey, of pool: PoolName, isNews: Bool) {
        if isBridging { elsewhereChanges[pool, default: []].insert(key) }
        guard isNews, let member = elsewhere[pool]?[key] else { return }
        // The key combines member and pool, so that each pair has its own pending update.
        spread(
            .poolEntry(PoolEntry(pool: pool, entry: entry(member))),
            about: MemberKey(rawValue: mixed(key.rawValue ^ pool.hash))
        )
    }

    /// Removes the expired tombstones of other pools.
    mutating func sweepElsewhere() {
        let retention = configuration.deadRetention.wholeNanoseconds
        for (pool, table) in elsewhere {
            for key in table.deadKeys + table.leftKeys {
                guard let member = table[key], clock - member.changedAt >= retention else { continue }
                elsewhere[pool]?.remove(key)
            }
            if elsewhere[pool]?.count == 0 { elsewhere[pool] = nil }
        }
    }

    // MARK: Comparing

    /// The fingerprints of other pools, as many as a datagram carries.
    ///
    /// Nil if there are no other pools, so that a single-pool cluster sends nothing extra.
    mutating func poolDigest() -> GossipMessage? {
        guard !elsewhere.isEmpty else { return nil }
        let pools = elsewhere.sorted { $0.key < $1.key }
        let start = pools.count > GossipLimits.digestCount ? Int(random(Int64(pools.count))) : 0
        let chosen = (0..<min(pools.count, GossipLimits.digestCount)).map { pools[(start + $0) % pools.count] }
        return .poolDigest(
            chosen.map { PoolFingerprint(tag: $0.key.tag, root: $0.value.root) },
            isWhole: chosen.count == pools.count
        )
    }

    /// Replies with the bucket fingerprints of a few pools on which the sender differs.
    mutating func compare(_ fingerprints: [PoolFingerprint], isWhole: Bool, reply: inout Reply) {
        var differing: [(tag: UInt32, buckets: [UInt64])] = []
        let none = [UInt64](repeating: 0, count: MemberTable.bucketCount)
        for print in fingerprints where print.tag != pool.tag {
            let table = elsewhere.first { $0.key.tag == print.tag }?.value
            if table?.root ?? 0 != print.root { differing.append((print.tag, table?.buckets ?? none)) }
        }
        if isWhole {
            let told = Set(fingerprints.map(\.tag))
            for (pool, table) in elsewhere.sorted(by: { $0.key < $1.key })
            where !told.contains(pool.tag) && table.root != 0 {
                differing.append((pool.tag, table.buckets))
            }
        }
        guard !differing.isEmpty else { return }
        statistics.differences += 1
        // Starts at a random pool, so that one that cannot be repaired does not starve the others.
        let start = Int(random(Int64(differing.count)))
        for offset in 0..<min(differing.count, Self.differingLimit) {
            let (tag, buckets) = differing[(start + offset) % differing.count]
            sendAlone(.poolBuckets(tag: tag, buckets.map { UInt32(truncatingIfNeeded: $0) }), to: reply.source)
        }
    }

    mutating func takeBuckets(_ buckets: [UInt32], ofPool tag: UInt32, from source: MemberEndpoint) {
        guard tag != pool.tag else { return }
        let table = elsewhere.first { $0.key.tag == tag }?.value ?? MemberTable()
        var differing = BucketSet.none
        for (index, bucket) in buckets.enumerated() where bucket != UInt32(truncatingIfNeeded: table.buckets[index]) {
            differing.insert(index)
        }
        guard !differing.isEmpty, exchanges.count(where: { $0.tag != nil }) < Self.exchangeLimit,
            !exchanges.contains(where: { $0.tag == tag })
        else { return }
        let request = MemberExchange(
            part: .poolRequest,
            sender: key,
            tag: tag,
            buckets: differing,
            pools: poolEntries(tag: tag, in: differing, unknownTo: [:])
        )
        begin(Exchange(id: nextSequence(), isJoin: false, tag: tag), request, with: source)
    }

    // MARK: Exchanging

    private func poolEntries(
        tag: UInt32,
        in buckets: BucketSet,
        unknownTo peer: [MemberKey: MemberExchange.Entry]
    ) -> [PoolEntry] {
        guard let (pool, table) = elsewhere.first(where: { $0.key.tag == tag }) else { return [] }
        var found: [PoolEntry] = []
        for bucket in 0..<MemberTable.bucketCount where buckets.contains(bucket) {
            for member in table.members(inBucket: bucket) {
                let isNews = peer[member.key].map { theirs in
                    member.incarnation > theirs.member.incarnation
                        || member.incarnation == theirs.member.incarnation && member.status.order > theirs.status.order
                        || member.facts.version > theirs.member.facts.version
                }
                if isNews ?? true { found.append(PoolEntry(pool: pool, entry: entry(member))) }
            }
        }
        return found
    }

    mutating func answerPoolExchange(_ exchange: MemberExchange) -> MemberExchange {
        var theirs: [MemberKey: MemberExchange.Entry] = [:]
        for claim in exchange.pools { theirs[MemberKey(claim.entry.member.node)] = claim.entry }
        let answer = poolEntries(tag: exchange.tag, in: exchange.buckets, unknownTo: theirs)
        merge(pools: exchange.pools)
        return MemberExchange(
            part: .poolAnswer,
            sender: key,
            tag: exchange.tag,
            buckets: exchange.buckets,
            pools: answer
        )
    }

    mutating func merge(pools: [PoolEntry]) {
        for claim in pools { hear(claim, isNews: pools.count <= Self.newsLimit) }
    }
}

extension MemberStatus {
    /// The precedence of statuses with the same incarnation, where the higher value wins.
    var order: UInt8 {
        switch self {
        case .alive: 0
        case .suspect: 1
        case .dead: 2
        case .left: 3
        }
    }
}
