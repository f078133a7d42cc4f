import ClusterModel

/// A probe in progress, including its indirect probes.
struct Probe: Sendable {
    let sequence: UInt32
    let target: MemberKey
    /// The members that were asked for an indirect probe.
    var helpers: [MemberKey] = []
    var nacks: [MemberKey] = []
}

/// A probe on behalf of another member.
struct Relay: Sendable {
    let target: MemberKey
    let requester: MemberEndpoint
    let requesterSequence: UInt32
}

/// Failure detection (SWIM, section 3.1; Lifeguard, section IV-A).
extension Membership {
    /// The most concurrent probes.
    ///
    /// With the default periods, only four are in progress.
    private static let probeLimit = 64
    /// The number of protocol periods for which a node stays alert after a sign of failure.
    ///
    /// Each node observes a few predecessors in the ring of member keys (its subjects). It probes all of them while
    /// alert, and otherwise only the nearest.
    ///
    /// This exceeds the 15 periods that a neighbour needs to recover from the worst local health score.
    private static let alertPeriods: Int64 = 20

    // MARK: Choosing targets

    private var isAlert: Bool { clock < alertUntil }

    /// Probes the nearest subject or, while alert, each subject in turn, spread evenly over the protocol period.
    mutating func probeNextSubject() {
        guard state != .left else { return }
        let period = timings.protocolPeriod * Int64(health.multiplier)
        guard let nearest = subjects.first else {
            setTimer(period, .observe)
            if configuration.observerCount == 0 { probeNextInOrder(repeats: false) }
            return
        }
        let share = period / Int64(subjects.count)
        guard isAlert else {
            // Send half as many probes as when alert. They are evenly spaced, so the subject goes unprobed for no
            // longer than it would with several unsynchronized observers.
            setTimer(min(period, 2 * share), .observe)
            return probe(nearest)
        }
        setTimer(share, .observe)
        nextSubject = (nextSubject + 1) % subjects.count
        probe(subjects[nextSubject])
    }

    /// Starts probing all subjects, because their nearer observers may have failed or may need a suspicion confirmed.
    private mutating func becomeAlert() {
        if !isAlert {
            for subject in subjects { setTimer(randomDelay(timings.gossipPeriod), .observeNow(subject)) }
        }
        alertUntil = clock + Self.alertPeriods * timings.protocolPeriod
    }

    /// Probes the next member in round-robin order, skipping the nearest subject, which is probed anyway.
    mutating func probeNextInOrder(repeats: Bool = true) {
        guard state != .left else { return }
        if repeats {
            setTimer(timings.roundRobinPeriod * Int64(health.multiplier), .roundRobin)
            // Without observers, `probeNextSubject` already does this once per protocol period.
            guard configuration.observerCount > 0 else { return }
        }
        // Skip at most 16 members that are not live; if no target is found, wait for the next period.
        for _ in 0..<min(16, probeOrder.count) {
            guard let slot = probeOrder.next(using: &generator) else { return }
            guard let member = members.member(inSlot: slot), member.status.isLive, member.key != subjects.first
            else { continue }
            return probe(member.key)
        }
    }

    mutating func probeIfLive(_ key: MemberKey) {
        guard state != .left, members[key]?.status.isLive == true else { return }
        probe(key)
    }

    /// Recomputes the observed members after `changed` has joined, left or changed its status.
    mutating func handleRingChange(at changed: MemberKey) {
        guard configuration.observerCount > 0, state != .left else { return }
        // A change matters only if it is in the ring between the farthest subject and this node.
        if subjects.count >= configuration.observerCount, let farthest = subjects.last,
            key.rawValue &- changed.rawValue > key.rawValue &- farthest.rawValue
        {
            return
        }
        becomeAlert()
        refreshSubjects()
    }

    mutating func refreshSubjects() {
        let before = subjects
        subjects = members.subjects(of: key, count: configuration.observerCount)
        for subject in subjects where !before.contains(subject) && clock > 0 {
            // Probe a new subject soon, because it may have failed together with its previous observer.
            setTimer(randomDelay(timings.gossipPeriod), .observeNow(subject))
        }
    }

    // MARK: The probe

    private mutating func probe(_ target: MemberKey) {
        guard let member = members[target], member.status.isLive, target != key, probes.count < Self.probeLimit,
            !probes.contains(where: { $0.target == target })
        else { return }
        let probe = Probe(sequence: nextSequence(), target: target)
        probes.append(probe)
        statistics.probes += 1
        sendProbe(probe, to: member)
        let wait = timings.probeTimeout * Int64(health.multiplier)
        setTimer(wait, .probeIndirectly(sequence: probe.sequence))
    }

    /// Sends a probe, and tells a suspected member of the suspicion (the buddy system; Lifeguard, section IV-C).
    private mutating func sendProbe(_ probe: Probe, to member: Member) {
        var messages = [
            GossipMessage.probe(
                sequence: probe.sequence,
                target: UInt32(truncatingIfNeeded: member.key.rawValue)
            )
        ]
        if let accusation = accusation(of: member.key) { messages.append(accusation) }
        send(messages, to: member.endpoint)
    }

    /// Handles a probe timeout with indirect probes, a stream probe and a second datagram.
    mutating func probeIndirectly(sequence: UInt32) {
        guard let index = probes.firstIndex(where: { $0.sequence == sequence }) else { return }
        guard let target = members[probes[index].target], target.status.isLive else {
            probes.remove(at: index)
            return
        }
        becomeAlert()
        var helpers: [Member] = []
        var excluded = [key, target.key]
        for _ in 0..<configuration.indirectProbeCount {
            guard let helper = members.randomLiveMember(besides: excluded, using: &generator) else { break }
            excluded.append(helper.key)
            // Skip a suspected helper: it would probably send no nack, which would worsen this node's health score.
            if helper.status == .alive { helpers.append(helper) }
        }
        probes[index].helpers = helpers.map(\.key)
        for helper in helpers {
            send(
                [.indirectProbe(sequence: sequence, target: target.key, endpoint: target.endpoint)],
                to: helper.endpoint
            )
        }
        sendProbe(probes[index], to: target)
        effects.append(.probeStream(sequence, node: target.node, endpoint: target.endpoint))
        setTimer(timings.indirectProbeTimeout * Int64(health.multiplier), .giveUpProbe(sequence: sequence))
    }

    /// Suspects the target after all probes have failed.
    mutating func giveUpProbe(sequence: UInt32) {
        guard let index = probes.firstIndex(where: { $0.sequence == sequence }) else { return }
        let probe = probes.remove(at: index)
        statistics.probesFailed += 1
        health.record(.probeFailed(helpers: probe.helpers.count, nacks: probe.nacks.count))
        accuse(probe.target)
    }

    mutating func handleAck(_ sequence: UInt32, from sender: MemberKey) {
        if let index = probes.firstIndex(where: { $0.sequence == sequence }) {
            let probe = probes[index]
            guard sender == probe.target || probe.helpers.contains(sender) else { return }
            probes.remove(at: index)
            health.record(.probeSucceeded)
        } else if let relay = relays[sequence], relay.target == sender {
            relays[sequence] = nil
            send([.ack(sequence: relay.requesterSequence)], to: relay.requester)
        }
    }

    mutating func handleNack(_ sequence: UInt32, from sender: MemberKey) {
        guard let index = probes.firstIndex(where: { $0.sequence == sequence }),
            probes[index].helpers.contains(sender), !probes[index].nacks.contains(sender)
        else { return }
        probes[index].nacks.append(sender)
    }

    /// Records a successful stream probe, which shows that the member is alive although datagrams are lost.
    package mutating func streamProbeSucceeded(_ sequence: UInt32, now: ContinuousClock.Instant) {
        advance(to: now)
        guard let index = probes.firstIndex(where: { $0.sequence == sequence }) else { return }
        probes.remove(at: index)
        health.record(.probeSucceeded)
    }

    // MARK: On behalf of others

    mutating func relayProbe(
        of target: MemberKey,
        at endpoint: MemberEndpoint,
        sequence originalSequence: UInt32,
        requester: MemberEndpoint
    ) {
        guard target != key, relays.count < configuration.relayLimit else { return }
        let own = nextSequence()
        relays[own] = Relay(target: target, requester: requester, requesterSequence: originalSequence)
        send([.probe(sequence: own, target: UInt32(truncatingIfNeeded: target.rawValue))], to: endpoint)
        // Send the nack at 80 % of the requester's timeout, before it gives up (Lifeguard, section IV-A).
        setTimer(timings.indirectProbeTimeout * 8 / 10, .nack(sequence: own))
        setTimer(timings.indirectProbeTimeout * Int64(configuration.localHealthLimit + 1), .forgetRelay(sequence: own))
    }

    mutating func sendNack(sequence: UInt32) {
        guard let relay = relays[sequence] else { return }
        send([.nack(sequence: relay.requesterSequence)], to: relay.requester)
    }
}
