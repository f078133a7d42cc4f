import ClusterModel
package import WireFormat

/// An exchange of entries that this node asked for.
struct Exchange: Sendable {
    let id: UInt32
    /// Whether the exchange is part of a join, which needs only one exchange to succeed.
    let isJoin: Bool
    /// The tag of the other pool whose members are exchanged; nil for this pool.
    var tag: UInt32?
}

/// Anti-entropy: members compare fingerprints of their member tables (views), and repair differences over a stream.
///
/// SWIM has no anti-entropy, and memberlist sends the whole table both ways. Here, equal views cost two small
/// datagrams. Different views cost a 1 KiB datagram plus the entries of the buckets that differ.
extension Membership {
    /// The number of consecutive equal comparisons after which the slow interval applies again.
    private static let convergenceCount = 3

    // MARK: Comparing

    mutating func compareViews(generation: UInt32) {
        guard generation == compareGeneration, state != .left else { return }
        let isConverged = equalViewsInRow >= Self.convergenceCount
        let period = isConverged ? timings.antiEntropyPeriod : timings.fastAntiEntropyPeriod
        setTimer(period / 2 + randomDelay(period), .compareViews(generation: generation))
        // Views are expected to differ while updates are spreading, so the comparison is deferred.
        if !memberUpdates.isEmpty || !factUpdates.isEmpty, deferredComparisons < 3 {
            deferredComparisons += 1
            return
        }
        deferredComparisons = 0
        guard let peer = members.randomLiveMember(besides: [key], using: &generator) else { return }
        send([digest], to: peer.endpoint)
        if let others = poolDigest() { sendSeparately(others, to: peer.endpoint) }
    }

    private var digest: GossipMessage { .digest(root: members.rootFingerprint, liveCount: UInt32(members.liveCount)) }

    mutating func compare(root: UInt64, liveCount: UInt32, reply: inout Reply) {
        guard root != members.rootFingerprint || liveCount != UInt32(members.liveCount) else {
            return reply.messages.append(.viewsAreEqual)
        }
        recordViewDifference()
        reply.messages.append(.buckets(members.buckets.map { UInt32(truncatingIfNeeded: $0) }))
    }

    mutating func recordEqualViews() { equalViewsInRow = min(equalViewsInRow + 1, Self.convergenceCount) }

    private mutating func recordViewDifference() {
        statistics.differences += 1
        let wasConverged = equalViewsInRow >= Self.convergenceCount
        equalViewsInRow = 0
        guard wasConverged else { return }
        speedUpAntiEntropy()
    }

    /// Switches to the fast comparison interval.
    mutating func speedUpAntiEntropy() {
        equalViewsInRow = 0
        compareGeneration &+= 1
        setTimer(
            timings.fastAntiEntropyPeriod / 2 + randomDelay(timings.fastAntiEntropyPeriod),
            .compareViews(generation: compareGeneration)
        )
    }

    mutating func compareBuckets(_ buckets: [UInt32], from source: MemberEndpoint) {
        var differing = BucketSet.none
        for (index, bucket) in buckets.enumerated()
        where bucket != UInt32(truncatingIfNeeded: members.buckets[index]) {
            differing.insert(index)
        }
        guard !differing.isEmpty else { return recordEqualViews() }
        recordViewDifference()
        guard exchanges.allSatisfy({ $0.tag != nil }) else { return }
        begin(exchangeOf: differing, with: source, isJoin: false)
    }

    // MARK: Exchanging

    mutating func begin(exchangeOf buckets: BucketSet, with endpoint: MemberEndpoint, isJoin: Bool) {
        let request = MemberExchange(
            part: .request,
            sender: key,
            buckets: buckets,
            // A joining node sends only its own entry, because the members that it remembers may be long out of date.
            entries: isJoin ? [entry(localMember)] : entries(in: buckets, unknownTo: [:])
        )
        begin(Exchange(id: nextSequence(), isJoin: isJoin), request, with: endpoint)
    }

    mutating func begin(_ exchange: Exchange, _ request: MemberExchange, with endpoint: MemberEndpoint) {
        exchanges.append(exchange)
        statistics.exchanges += 1
        setTimer(configuration.exchangeTimeout.wholeNanoseconds, .giveUpExchange(exchange.id))
        let bytes = request.encoded(limit: min(configuration.exchangeByteLimit, GossipLimits.requestByteCount))
        effects.append(.exchange(exchange.id, request: bytes, endpoint: endpoint))
    }

    func entry(_ member: Member) -> MemberExchange.Entry {
        let age = member.status.isLive ? 0 : (clock - member.changedAt) / 1_000_000_000
        return MemberExchange.Entry(
            GossipEntry(member),
            status: member.status,
            ageSeconds: UInt32(clamping: max(0, age))
        )
    }

    /// This node's entry, followed by the entries of these buckets that are new to the peer.
    private func entries(
        in buckets: BucketSet,
        unknownTo peer: [MemberKey: MemberExchange.Entry]
    ) -> [MemberExchange.Entry] {
        var found = [entry(localMember)]
        for bucket in 0..<MemberTable.bucketCount where buckets.contains(bucket) {
            for member in members.members(inBucket: bucket) where member.key != key {
                let theirs = peer[member.key]
                let isNewer = theirs.map { theirs in
                    member.incarnation > theirs.member.incarnation
                        || member.incarnation == theirs.member.incarnation && !member.status.isLive
                            && theirs.status.isLive
                        || member.facts.version > theirs.member.facts.version
                }
                if isNewer ?? true { found.append(entry(member)) }
            }
        }
        return found
    }

    /// Merges a peer's exchange request, and returns the encoded reply with the entries that the peer lacks.
    ///
    /// - Throws: `DecodeError` if the bytes are malformed; the state is then unchanged.
    package mutating func answerExchange(
        _ request: Span<UInt8>,
        now: ContinuousClock.Instant
    ) throws(DecodeError) -> [UInt8] {
        let exchange = try decode(request, expecting: .request)
        advance(to: now)
        if exchange.part == .poolRequest {
            return answerPoolExchange(exchange).encoded(limit: configuration.exchangeByteLimit)
        }
        var theirs: [MemberKey: MemberExchange.Entry] = [:]
        theirs.reserveCapacity(exchange.entries.count)
        for entry in exchange.entries { theirs[MemberKey(entry.member.node)] = entry }
        // Read the requester's entry before the merge, so that the reply can include the previous entry.
        let old = exchange.sender == key ? nil : members[exchange.sender]
        if exchange.sender != key { merge(exchange, shouldGossip: true) }
        var answer = entries(in: exchange.buckets, unknownTo: theirs)
        if let old, !answer.contains(where: { $0.member.node == old.node }),
            old.incarnation >= theirs[old.key]?.member.incarnation ?? old.incarnation
        {
            answer.append(entry(old))
        }
        return MemberExchange(part: .answer, sender: key, buckets: exchange.buckets, entries: answer)
            .encoded(limit: configuration.exchangeByteLimit)
    }

    /// Merges the reply to an exchange.
    ///
    /// - Throws: `DecodeError` if the reply is malformed, in which case the exchange has failed.
    package mutating func exchangeSucceeded(
        _ id: UInt32,
        answer: Span<UInt8>,
        now: ContinuousClock.Instant
    ) throws(DecodeError) {
        advance(to: now)
        guard let index = exchanges.firstIndex(where: { $0.id == id }) else { return }
        let answer = try decode(answer, expecting: .answer)
        guard (answer.part == .poolAnswer) == (exchanges[index].tag != nil) else {
            throw .invalid(field: "part of an exchange", value: UInt64(answer.part.rawValue))
        }
        let exchange = exchanges.remove(at: index)
        guard exchange.tag == nil else { return merge(pools: answer.pools) }
        merge(answer, shouldGossip: !exchange.isJoin)
        if exchange.isJoin { finishJoin() }
    }

    private func decode(_ bytes: Span<UInt8>, expecting part: MemberExchange.Part) throws(DecodeError) -> MemberExchange
    {
        guard bytes.count <= configuration.exchangeByteLimit else {
            throw .tooLong(field: "exchange", count: bytes.count, limit: configuration.exchangeByteLimit)
        }
        return try MemberExchange.decode(bytes, expecting: part)
    }

    /// Abandons an exchange whose peer was unreachable or sent an invalid reply.
    package mutating func exchangeFailed(_ id: UInt32, now: ContinuousClock.Instant) {
        advance(to: now)
        abandonExchange(id)
    }

    mutating func abandonExchange(_ id: UInt32) { exchanges.removeAll { $0.id == id } }

    private mutating func merge(_ exchange: MemberExchange, shouldGossip: Bool) {
        for entry in exchange.entries {
            let target = MemberKey(entry.member.node)
            switch entry.status {
            // Exchanges do not spread suspicions; the members that raised them resolve them.
            case .alive, .suspect: handleAlive(entry.member, shouldGossip: shouldGossip)
            case .dead, .left: mergeTombstone(entry, key: target, from: exchange.sender)
            }
        }
    }

    /// Merges a peer's entry for a member that it considers dead or left.
    ///
    /// A single peer's report of a death is not trusted, because after a partition each side considers the other dead.
    /// The report is therefore treated as a fully confirmed suspicion, which the member can still refute.
    private mutating func mergeTombstone(_ entry: MemberExchange.Entry, key target: MemberKey, from sender: MemberKey) {
        let incarnation = entry.member.incarnation
        if target == key { return refuteAccusation(incarnation) }
        guard let member = members[target] else { return storeTombstone(entry) }
        guard member.node == entry.member.node else { return }
        let age = Int64(entry.ageSeconds) * 1_000_000_000
        if entry.status == .left {
            handleLeave(of: target, incarnation, age: age)
        } else if member.status.isLive {
            handleSuspicion(of: target, incarnation, accusers: [sender], isReportedDead: true)
        }
    }

    /// Stores a tombstone for an unknown member, so that old `alive` messages cannot revive it.
    private mutating func storeTombstone(_ entry: MemberExchange.Entry) {
        let age = Int64(entry.ageSeconds) * 1_000_000_000
        let remainingRetention = configuration.deadRetention.wholeNanoseconds - age
        // Skip tombstones past half their retention, or nodes that have just dropped them would keep relearning them.
        guard remainingRetention > configuration.deadRetention.wholeNanoseconds / 2,
            members.count < configuration.memberLimit
        else { return }
        var member = Member(
            node: entry.member.node,
            endpoint: entry.member.endpoint,
            incarnation: entry.member.incarnation,
            status: entry.status,
            facts: entry.member.facts
        )
        member.changedAt = clock - age
        insert(member)
        scheduleReconnect()
    }

    // MARK: Reconnecting after a partition

    mutating func scheduleReconnect() {
        guard !isReconnectScheduled, !members.deadKeys.isEmpty else { return }
        isReconnectScheduled = true
        setTimer(timings.reconnectPeriod / 2 + randomDelay(timings.reconnectPeriod), .reconnect)
    }

    /// Contacts a random dead member; if it is alive, it refutes its death and compares views.
    mutating func reconnect() {
        isReconnectScheduled = false
        guard state != .left, state != .leaving, !members.deadKeys.isEmpty else { return }
        scheduleReconnect()
        let index = Int(truncatingIfNeeded: generator.next() % UInt64(members.deadKeys.count))
        guard let member = members[members.deadKeys[index]], let accusation = accusation(of: member.key) else { return }
        send([accusation, digest], to: member.endpoint)
    }
}
