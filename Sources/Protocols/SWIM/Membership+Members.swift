import ClusterModel

/// Handles `alive` messages and the metadata (facts) that members gossip about themselves.
extension Membership {
    /// Handles an `alive` message.
    ///
    /// If `shouldGossip` is true, the message is gossiped further. It is false for the entries that a seed sends to a
    /// joining node, because the rest of the pool already knows them.
    mutating func handleAlive(_ entry: GossipEntry, shouldGossip: Bool = true) {
        let target = MemberKey(entry.node)
        guard entry.facts.bytes.count <= configuration.factsByteLimit else { return }
        guard target != key else { return handleOwnEntry(entry) }
        guard let member = members[target] else { return admit(entry, shouldGossip: shouldGossip) }
        guard member.node == entry.node else { return report(.keyConflict(member, refused: entry.node)) }
        guard entry.incarnation >= member.incarnation else { return }
        guard entry.incarnation > member.incarnation else {
            if member.status.isLive { handleFacts(entry.facts, of: target) }
            return
        }
        if member.endpoint != entry.endpoint, member.status.isLive {
            // A second node with the same name must not displace a live member. If the old member is really gone, it is
            // declared dead within seconds, and a later anti-entropy round then admits the new node.
            report(.nameConflict(member, claimant: entry.endpoint))
            return
        }
        members.update(target) {
            $0.endpoint = entry.endpoint
            if entry.facts.version > $0.facts.version { $0.facts = entry.facts }
        }
        revive(member, entry.incarnation)
        if shouldGossip, let updated = members[target] { disseminate(.alive(GossipEntry(updated)), about: target) }
        if entry.facts.version > member.facts.version, let updated = members[target] {
            report(.changed(updated, .factsChanged))
        }
    }

    private mutating func admit(_ entry: GossipEntry, shouldGossip: Bool) {
        if members.count >= configuration.memberLimit {
            guard let oldest = oldestTombstone() else { return report(.tableFull(refused: entry.node)) }
            forget(oldest)
        }
        var member = Member(
            node: entry.node,
            endpoint: entry.endpoint,
            incarnation: entry.incarnation,
            facts: entry.facts
        )
        member.changedAt = clock
        insert(member)
        report(.changed(member, .joined))
        if shouldGossip { disseminate(.alive(entry), about: member.key) }
    }

    /// Adds a new member to the table without gossiping it.
    mutating func insert(_ member: Member) {
        members.insert(member)
        if let slot = members.slot(of: member.key) { probeOrder.insert(slot, using: &generator) }
        if member.status.isLive { handleRingChange(at: member.key) }
    }

    /// Picks the oldest of 8 randomly sampled members that have left or, if none has left, that are dead.
    ///
    /// Sampling avoids a scan of the full table.
    private mutating func oldestTombstone() -> Member? {
        let tombstones = members.leftKeys.isEmpty ? members.deadKeys : members.leftKeys
        guard !tombstones.isEmpty else { return nil }
        var oldest: Member?
        for _ in 0..<8 {
            guard
                let member = members[tombstones[Int(truncatingIfNeeded: generator.next() % UInt64(tombstones.count))]],
                member.key != key
            else { continue }
            if oldest.map({ member.changedAt < $0.changedAt }) ?? true { oldest = member }
        }
        return oldest
    }

    /// Handles an entry with this node's name, from an earlier run or from a conflicting node.
    private mutating func handleOwnEntry(_ entry: GossipEntry) {
        let own = localMember
        guard state != .leaving, state != .left, entry.node == own.node else { return }
        if entry.endpoint != own.endpoint, entry.incarnation >= own.incarnation {
            report(.nameConflict(own, claimant: entry.endpoint))
        }
        if entry.facts.version > own.facts.version
            || entry.facts.version == own.facts.version && entry.facts != own.facts
        {
            members.update(key) { $0.facts.version = entry.facts.version + 1 }
            disseminate(.facts(key, self.localMember.facts), about: key)
        }
        guard
            entry.incarnation > own.incarnation
                || entry.incarnation == own.incarnation && entry.endpoint != own.endpoint
        else { return }
        members.update(key) { $0.incarnation = entry.incarnation.next }
        disseminate(.alive(GossipEntry(self.localMember)), about: key)
    }

    // MARK: Facts

    mutating func handleFacts(_ facts: NodeFacts, of target: MemberKey) {
        guard target != key, facts.bytes.count <= configuration.factsByteLimit, let member = members[target],
            member.status.isLive, facts.version > member.facts.version
        else { return }
        updateMember(target, nil) { $0.facts = facts }
        if let updated = members[target] { report(.changed(updated, .factsChanged)) }
        disseminate(.facts(target, facts), about: target)
    }

    /// Gossips new metadata (facts) about this node.
    ///
    /// Publishing is rate-limited by the size of the pool, and newer facts replace pending ones.
    /// - Returns: false, without any change, if the facts are larger than `factsByteLimit`.
    @discardableResult
    package mutating func publish(facts: [UInt8], now: ContinuousClock.Instant) -> Bool {
        advance(to: now)
        guard facts.count <= configuration.factsByteLimit else { return false }
        guard facts != (pendingFacts ?? localMember.facts.bytes) else { return true }
        let isScheduled = pendingFacts != nil
        pendingFacts = facts
        let next = factsPublishedAt == .min ? clock : factsPublishedAt + factsPeriod
        if next <= clock {
            publishPendingFacts()
        } else if !isScheduled {
            timers.add(.publishFacts, at: next)
        }
        return true
    }

    /// The minimum interval between publications, which grows in pools of more than 100 members.
    var factsPeriod: Int64 {
        configuration.factsPeriod.wholeNanoseconds * Int64(max(100, members.liveCount)) / 100
    }

    mutating func publishPendingFacts() {
        guard let bytes = pendingFacts else { return }
        pendingFacts = nil
        factsPublishedAt = clock
        members.update(key) { $0.facts = NodeFacts(version: min($0.facts.version + 1, .max - 1), bytes: bytes) }
        disseminate(.facts(key, localMember.facts), about: key)
    }
}
