/// Receiving and sending datagrams.
extension Membership {
    /// The reply that is collected while one datagram is processed.
    struct Reply {
        let source: MemberEndpoint
        let sender: MemberKey
        var messages: [GossipMessage] = []
        /// Whether the sender considers this node suspect, dead or left.
        var mustRefute = false
        /// Whether the sender made a request, and so considers itself a member.
        var sawRequest = false
    }

    mutating func handle(_ message: GossipMessage, reply: inout Reply) {
        switch message {
        case .probe(let sequence, let target):
            guard target == UInt32(truncatingIfNeeded: key.rawValue) else { return }
            reply.sawRequest = true
            reply.messages.append(.ack(sequence: sequence))
        case .ack(let sequence): handleAck(sequence, from: reply.sender)
        case .nack(let sequence): handleNack(sequence, from: reply.sender)
        case .indirectProbe(let sequence, let target, let endpoint):
            reply.sawRequest = true
            relayProbe(of: target, at: endpoint, sequence: sequence, requester: reply.source)
        case .alive(let entry): handleAlive(entry)
        case .suspect(let key, let incarnation, let accusers):
            if key == self.key {
                reply.mustRefute = true
                refuteAccusation(incarnation)
            } else {
                handleSuspicion(of: key, incarnation, accusers: accusers)
            }
        case .dead(let key, let incarnation, let accuser):
            if key == self.key {
                reply.mustRefute = true
                refuteAccusation(incarnation)
            } else {
                handleDeath(of: key, incarnation, accuser: accuser)
            }
        case .left(let key, let incarnation):
            if key == self.key {
                reply.mustRefute = true
                refuteAccusation(incarnation)
            } else {
                handleLeave(of: key, incarnation)
            }
        case .facts(let key, let facts): handleFacts(facts, of: key)
        case .digest(let root, let liveCount):
            reply.sawRequest = true
            compare(root: root, liveCount: liveCount, reply: &reply)
        case .viewsAreEqual: recordEqualViews()
        case .buckets(let buckets): compareBuckets(buckets, from: reply.source)
        case .poolEntry(let poolEntry): mergePoolEntry(poolEntry)
        case .poolDigest(let fingerprints, let isWhole): compare(fingerprints, isWhole: isWhole, reply: &reply)
        case .poolBuckets(let tag, let buckets): compareBuckets(buckets, ofPool: tag, from: reply.source)
        case .unknown: break
        }
    }

    /// Sends the reply, with any refutation and accusation.
    ///
    /// If this node considers the sender suspect, dead or left, the reply says so, because only the sender can refute
    /// that. This is Lifeguard's buddy system (section IV-C), applied to replies as well as to probes.
    mutating func sendReply(_ reply: inout Reply) {
        if reply.mustRefute, state != .leaving, state != .left {
            reply.messages.insert(.alive(refutation), at: 0)
        }
        if reply.sawRequest, let accusation = accusation(of: reply.sender) {
            reply.messages.append(accusation)
        }
        guard !reply.messages.isEmpty else { return }
        send(reply.messages, to: reply.source)
    }

    /// This node's entry without its metadata (facts), which anti-entropy delivers if the receiver lacks it.
    private var refutation: GossipEntry {
        let own = localMember
        return GossipEntry(node: own.node, endpoint: own.endpoint, incarnation: own.incarnation)
    }

    /// The message that declares a member suspect, dead or left; nil if it is alive.
    func accusation(of key: MemberKey) -> GossipMessage? {
        guard let member = members[key] else { return nil }
        return switch member.status {
        case .alive: nil
        case .suspect: .suspect(key, member.incarnation, accusers: suspicions[key]?.accusers ?? [self.key])
        case .dead: .dead(key, member.incarnation, accuser: self.key)
        case .left: .left(key, member.incarnation)
        }
    }

    /// Sends messages, and piggybacks updates in the remaining space.
    mutating func send(_ messages: [GossipMessage], to endpoint: MemberEndpoint) {
        var bytes = GossipDatagram.header(sender: key)
        for message in messages { message.encode(into: &bytes) }
        piggybackUpdates(&bytes)
        emit(bytes, to: endpoint)
    }

    /// Sends a message about other gossip pools in a separate datagram.
    ///
    /// Older releases drop any datagram that contains such a message, so other messages in it would be lost.
    mutating func sendSeparately(_ message: GossipMessage, to endpoint: MemberEndpoint) {
        emit(GossipDatagram(sender: key, messages: [message]).encoded(), to: endpoint)
    }

    /// Piggybacks updates up to the datagram's limit (SWIM, section 4.1).
    ///
    /// A quarter of the space is reserved for pending facts, so that a wave of joins cannot starve them.
    @discardableResult
    mutating func piggybackUpdates(_ bytes: inout [UInt8]) -> Int {
        guard !memberUpdates.isEmpty || !factUpdates.isEmpty else { return 0 }
        let limit = configuration.datagramByteLimit
        let transmitLimit = transmitLimit
        let share = factUpdates.isEmpty ? limit : limit - (limit - bytes.count) / 4
        var count = memberUpdates.take(into: &bytes, byteLimit: share, transmitLimit: transmitLimit)
        count += factUpdates.take(into: &bytes, byteLimit: limit, transmitLimit: transmitLimit)
        return count
    }

    mutating func emit(_ bytes: [UInt8], to endpoint: MemberEndpoint) {
        statistics.datagramsSent += 1
        statistics.bytesSent += UInt64(bytes.count)
        effects.append(.send(bytes, to: endpoint))
    }

    /// The number of times that an update is sent.
    ///
    /// It depends on the current pool size, so that an update queued while the pool was small is sent often enough
    /// after the pool has grown.
    var transmitLimit: Int {
        Scaling.transmitLimit(
            memberCount: members.liveCount,
            multiplier: configuration.retransmitMultiplier,
            margin: configuration.retransmitMargin
        )
    }

    // MARK: Gossip

    /// Queues an update and schedules a gossip round.
    mutating func disseminate(_ message: GossipMessage, about key: MemberKey) {
        switch message {
        case .facts: factUpdates.add(message, about: key)
        case .poolEntry: poolUpdates.add(message, about: key)
        default: memberUpdates.add(message, about: key)
        }
        guard !gossipIsDue else { return }
        gossipIsDue = true
        // Jitter keeps members that received an update at the same time from all forwarding it at the same time.
        setTimer(timings.gossipDelay / 2 + randomDelay(timings.gossipDelay / 2 + 1), .gossip)
    }

    /// Sends the pending updates, if any, to a few random members.
    mutating func gossip() {
        gossipIsDue = false
        var chosen = [key]
        // Random gossip misses a member about once in a hundred times, so a death is also sent to this node's nearest
        // alive neighbour in the ring of member keys.
        var neighbour = hasNewDeath ? subjects.compactMap { members[$0] }.first { $0.status == .alive } : nil
        hasNewDeath = false
        for _ in 0..<configuration.gossipFanout {
            guard hasPendingUpdates,
                let peer = neighbour.take() ?? members.randomLiveMember(besides: chosen, using: &generator)
            else { break }
            chosen.append(peer.key)
            // Send one packet of updates to each peer. Updates that do not fit wait for the next period.
            var bytes = GossipDatagram.header(sender: key)
            if piggybackUpdates(&bytes) > 0 { emit(bytes, to: peer.endpoint) }
            bytes = GossipDatagram.header(sender: key)
            let count = poolUpdates.take(
                into: &bytes,
                byteLimit: configuration.datagramByteLimit,
                transmitLimit: transmitLimit
            )
            if count > 0 { emit(bytes, to: peer.endpoint) }
        }
        if members.liveCount < 2 { dropPendingUpdates() }
        if hasPendingUpdates {
            gossipIsDue = true
            setTimer(timings.gossipPeriod, .gossip)
        } else if state == .leaving {
            endLeave()
        }
    }

    private var hasPendingUpdates: Bool { !memberUpdates.isEmpty || !factUpdates.isEmpty || !poolUpdates.isEmpty }

    /// Drops all updates when this node is alone, which is safe because a joining member gets the whole member table.
    private mutating func dropPendingUpdates() {
        memberUpdates = DisseminationQueue(limit: configuration.pendingUpdateLimit)
        factUpdates = DisseminationQueue(limit: configuration.pendingUpdateLimit)
        poolUpdates = DisseminationQueue(limit: configuration.pendingUpdateLimit)
    }
}
