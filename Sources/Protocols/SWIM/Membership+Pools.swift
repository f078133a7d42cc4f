import ClusterModel

/// Bridging: sharing membership between gossip pools, such as a site's pool and the common pool that links the sites.
///
/// Each pool detects the failures of its own members. A node in two pools copies changes from one into the other, where
/// gossip and anti-entropy spread them. Entries are ordered by incarnation and then by status, so the result does not
/// depend on their route or order.
extension Membership {
    /// The most pools whose bucket fingerprints are sent in reply to one digest.
    private static let differingPoolLimit = 3
    /// The most concurrent exchanges about other pools.
    private static let exchangeLimit = 4
    /// The most changes that are gossiped at once; larger batches, as when two pools meet, are left to anti-entropy.
    private static let gossipBatchLimit = 256

    /// Switches to a new configuration, such as the WAN settings when a second site joins.
    ///
    /// - Throws: `MembershipConfigurationError` if a value is out of range; the old configuration then remains.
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
        speedUpAntiEntropy()
    }

    /// The known members of any pool, including this one, sorted by key.
    package func members(of pool: PoolName) -> [Member] {
        guard pool != self.pool else { return allMembers() }
        guard let table = otherPoolTables[pool] else { return [] }
        return table.ring.compactMap { table[$0] }
    }

    /// The other known pools, sorted by name.
    package var otherPools: [PoolName] { otherPoolTables.keys.sorted() }

    /// Members of other pools that are known, of every status.
    package var otherPoolMemberCount: Int { otherPoolTables.values.reduce(0) { $0 + $1.count } }

    /// Removes all other pools except these.
    package mutating func keep(pools: Set<PoolName>) {
        otherPoolTables = otherPoolTables.filter { pools.contains($0.key) }
        otherPoolChanges = otherPoolChanges.filter { pools.contains($0.key) }
    }

    // MARK: Between two pools of one node

    /// Starts or stops bridging to another pool; at the start, all known members count as changed.
    package mutating func setBridging(_ isBridging: Bool) {
        guard isBridging != self.isBridging else { return }
        self.isBridging = isBridging
        members.changes = isBridging ? Set(members.ring) : nil
        otherPoolChanges = [:]
        guard isBridging else { return }
        for (pool, table) in otherPoolTables { otherPoolChanges[pool] = Set(table.ring) }
    }

    /// Returns and clears the changes to pass to this node's other pool; empty unless bridging.
    package mutating func takeChanges() -> [PoolEntry] {
        guard let changes = members.changes, !changes.isEmpty || !otherPoolChanges.isEmpty else { return [] }
        members.changes = []
        var found: [PoolEntry] = []
        for key in changes.sorted() {
            guard let member = members[key] else { continue }
            found.append(PoolEntry(pool: pool, entry: entry(member)))
        }
        for pool in otherPoolChanges.keys.sorted() {
            for key in otherPoolChanges[pool, default: []].sorted() {
                guard let member = otherPoolTables[pool]?[key] else { continue }
                found.append(PoolEntry(pool: pool, entry: entry(member)))
            }
        }
        otherPoolChanges = [:]
        return found
    }

    /// Applies entries from the node's other pool, and gossips them in this one.
    package mutating func mergeBridged(_ entries: [PoolEntry], now: ContinuousClock.Instant) {
        advance(to: now)
        for entry in entries {
            mergePoolEntry(entry, shouldGossip: entries.count <= Self.gossipBatchLimit, acceptsSameFacts: false)
        }
    }

    // MARK: Merging

    /// Merges an entry about a member of another pool.
    ///
    /// If `acceptsSameFacts` is true, a member's metadata (facts) is accepted with a higher version even if its bytes
    /// are unchanged. Members of one pool need that for their tables to converge. A bridging node passes false, because
    /// changes in a node's load raise the version although the load is not sent to other pools.
    mutating func mergePoolEntry(_ poolEntry: PoolEntry, shouldGossip: Bool = true, acceptsSameFacts: Bool = true) {
        guard poolEntry.pool != pool, state != .left else { return }
        let update = poolEntry.entry.member
        guard update.facts.bytes.count <= configuration.factsByteLimit else { return }
        let key = MemberKey(update.node)
        let age = Int64(poolEntry.entry.ageSeconds) * 1_000_000_000
        guard let member = otherPoolTables[poolEntry.pool]?[key] else {
            return admit(poolEntry, age: age, shouldGossip: shouldGossip)
        }
        guard member.node == update.node else { return }
        let isLater =
            update.incarnation > member.incarnation
            || update.incarnation == member.incarnation && poolEntry.entry.status.precedence > member.status.precedence
        let hasFacts =
            update.facts.version > member.facts.version
            && (acceptsSameFacts || update.facts.bytes != member.facts.bytes)
        guard isLater || hasFacts else { return }
        let before = member.status
        let moment = clock - age
        otherPoolTables[poolEntry.pool]?.update(key) {
            if isLater {
                $0.incarnation = update.incarnation
                $0.status = poolEntry.entry.status
                $0.endpoint = update.endpoint
                if $0.status != before { $0.changedAt = moment }
            }
            if hasFacts { $0.facts = update.facts }
        }
        recordChange(key, of: poolEntry.pool, shouldGossip: shouldGossip)
        let change: MemberChange? =
            switch (before, poolEntry.entry.status) {
            case _ where !isLater: .factsChanged
            case (.alive, .alive): nil
            case (.suspect, .alive): .refuted
            case (_, .alive): .returned
            case (let old, let new) where old == new: nil
            case (_, .suspect): .suspected
            case (_, .dead): .died
            case (_, .left): .left
            }
        if let change, let member = otherPoolTables[poolEntry.pool]?[key] {
            report(.changedInOtherPool(poolEntry.pool, member, change))
        }
    }

    private mutating func admit(_ poolEntry: PoolEntry, age: Int64, shouldGossip: Bool) {
        let remainingRetention = configuration.deadRetention.wholeNanoseconds - age
        // Skip old tombstones, which would otherwise circulate forever, as `storeTombstone` does for this pool.
        guard poolEntry.entry.status.isLive || remainingRetention > configuration.deadRetention.wholeNanoseconds / 2
        else { return }
        guard otherPoolMemberCount < configuration.memberLimit,
            otherPoolTables[poolEntry.pool] != nil || otherPoolTables.count < GossipLimits.poolCount
        else { return report(.tableFull(refused: poolEntry.entry.member.node)) }
        var member = Member(
            node: poolEntry.entry.member.node,
            endpoint: poolEntry.entry.member.endpoint,
            incarnation: poolEntry.entry.member.incarnation,
            status: poolEntry.entry.status,
            facts: poolEntry.entry.member.facts
        )
        member.changedAt = clock - age
        otherPoolTables[poolEntry.pool, default: MemberTable()].insert(member)
        recordChange(member.key, of: poolEntry.pool, shouldGossip: shouldGossip)
        if member.status.isLive { report(.changedInOtherPool(poolEntry.pool, member, .joined)) }
    }

    private mutating func recordChange(_ key: MemberKey, of pool: PoolName, shouldGossip: Bool) {
        if isBridging { otherPoolChanges[pool, default: []].insert(key) }
        guard shouldGossip, let member = otherPoolTables[pool]?[key] else { return }
        // The key combines member and pool, so that each pair has its own pending update.
        disseminate(
            .poolEntry(PoolEntry(pool: pool, entry: entry(member))),
            about: MemberKey(rawValue: mixed(key.rawValue ^ pool.hash))
        )
    }

    /// Removes the expired tombstones of other pools.
    mutating func sweepOtherPools() {
        let retention = configuration.deadRetention.wholeNanoseconds
        for (pool, table) in otherPoolTables {
            for key in table.deadKeys + table.leftKeys {
                guard let member = table[key], clock - member.changedAt >= retention else { continue }
                otherPoolTables[pool]?.remove(key)
            }
            if otherPoolTables[pool]?.count == 0 { otherPoolTables[pool] = nil }
        }
    }

    // MARK: Comparing

    /// The fingerprints of other pools, as many as a datagram carries.
    ///
    /// Nil if there are no other pools, so that a single-pool cluster sends nothing extra.
    mutating func poolDigest() -> GossipMessage? {
        guard !otherPoolTables.isEmpty else { return nil }
        let pools = otherPoolTables.sorted { $0.key < $1.key }
        let start = pools.count > GossipLimits.digestCount ? Int(randomDelay(Int64(pools.count))) : 0
        let chosen = (0..<min(pools.count, GossipLimits.digestCount)).map { pools[(start + $0) % pools.count] }
        return .poolDigest(
            chosen.map { PoolFingerprint(tag: $0.key.tag, root: $0.value.rootFingerprint) },
            isWhole: chosen.count == pools.count
        )
    }

    /// Replies with the bucket fingerprints of a few pools whose member tables differ from the sender's.
    mutating func compare(_ fingerprints: [PoolFingerprint], isWhole: Bool, reply: inout Reply) {
        var differing: [(tag: UInt32, buckets: [UInt64])] = []
        let none = [UInt64](repeating: 0, count: MemberTable.bucketCount)
        for fingerprint in fingerprints where fingerprint.tag != pool.tag {
            let table = otherPoolTables.first { $0.key.tag == fingerprint.tag }?.value
            if table?.rootFingerprint ?? 0 != fingerprint.root {
                differing.append((fingerprint.tag, table?.buckets ?? none))
            }
        }
        if isWhole {
            let senderTags = Set(fingerprints.map(\.tag))
            for (pool, table) in otherPoolTables.sorted(by: { $0.key < $1.key })
            where !senderTags.contains(pool.tag) && table.rootFingerprint != 0 {
                differing.append((pool.tag, table.buckets))
            }
        }
        guard !differing.isEmpty else { return }
        statistics.differences += 1
        // Start at a random pool, so that a pool whose tables never converge does not starve the others.
        let start = Int(randomDelay(Int64(differing.count)))
        for offset in 0..<min(differing.count, Self.differingPoolLimit) {
            let (tag, buckets) = differing[(start + offset) % differing.count]
            sendSeparately(.poolBuckets(tag: tag, buckets.map { UInt32(truncatingIfNeeded: $0) }), to: reply.source)
        }
    }

    mutating func compareBuckets(_ buckets: [UInt32], ofPool tag: UInt32, from source: MemberEndpoint) {
        guard tag != pool.tag else { return }
        let table = otherPoolTables.first { $0.key.tag == tag }?.value ?? MemberTable()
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
        guard let (pool, table) = otherPoolTables.first(where: { $0.key.tag == tag }) else { return [] }
        var found: [PoolEntry] = []
        for bucket in 0..<MemberTable.bucketCount where buckets.contains(bucket) {
            for member in table.members(inBucket: bucket) {
                let isNewer = peer[member.key].map { theirs in
                    member.incarnation > theirs.member.incarnation
                        || member.incarnation == theirs.member.incarnation
                            && member.status.precedence > theirs.status.precedence
                        || member.facts.version > theirs.member.facts.version
                }
                if isNewer ?? true { found.append(PoolEntry(pool: pool, entry: entry(member))) }
            }
        }
        return found
    }

    mutating func answerPoolExchange(_ exchange: MemberExchange) -> MemberExchange {
        var theirs: [MemberKey: MemberExchange.Entry] = [:]
        for poolEntry in exchange.pools { theirs[MemberKey(poolEntry.entry.member.node)] = poolEntry.entry }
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
        for poolEntry in pools { mergePoolEntry(poolEntry, shouldGossip: pools.count <= Self.gossipBatchLimit) }
    }
}

extension MemberStatus {
    /// The precedence of statuses with the same incarnation, where the higher value wins.
    var precedence: UInt8 {
        switch self {
        case .alive: 0
        case .suspect: 1
        case .dead: 2
        case .left: 3
        }
    }
}
