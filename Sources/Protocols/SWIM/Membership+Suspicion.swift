import ClusterModel

/// Suspicion and refutation (SWIM, section 4.2; Lifeguard, sections IV-B and IV-C).
///
/// A failed probe makes a member suspect. Confirmations by its other observers (the members that probe it regularly)
/// shorten the timeout. When the timeout expires, the member is declared dead, unless it has refuted the suspicion with
/// a higher incarnation.
extension Membership {
    /// The number of reminders sent to a suspect within the minimum timeout.
    ///
    /// Later reminders are less frequent.
    private static let remindersInMinimum: Int64 = 8
    private static let reminderLimit = 16

    // MARK: Suspecting

    /// Suspects a member that this node could not reach.
    mutating func accuse(_ target: MemberKey) {
        guard let member = members[target], member.status.isLive else { return }
        let isNew = suspicions[target]?.hasOwnProbeFailed != true
        suspect(member, member.incarnation, accusers: [key])
        guard isNew, suspicions[target] != nil else { return }
        suspicions[target]?.hasOwnProbeFailed = true
        scheduleSuspicionTimeout(of: target)
        if let stamp = suspicions[target]?.stamp { remindSuspect(target, stamp: stamp) }
        // Tells the other observers directly, so that their confirmations shorten the suspicion sooner.
        guard let message = accusation(of: target) else { return }
        for observer in members.observers(of: target, count: configuration.observerCount) where observer.key != key {
            send([message], to: observer.endpoint)
        }
    }

    mutating func handleSuspicion(
        of target: MemberKey,
        _ incarnation: MemberIncarnation,
        accusers: [MemberKey],
        isReportedDead: Bool = false
    ) {
        guard let member = members[target], member.status.isLive, incarnation >= member.incarnation else { return }
        suspect(member, incarnation, accusers: accusers)
        guard isReportedDead, suspicions[target]?.isReportedDead == false else { return }
        suspicions[target]?.isReportedDead = true
        scheduleSuspicionTimeout(of: target)
        setTimer(randomDelay(timings.gossipPeriod), .observeNow(target))
    }

    private mutating func suspect(_ member: Member, _ incarnation: MemberIncarnation, accusers: [MemberKey]) {
        let target = member.key
        let isKnown = suspicions[target]?.incarnation == incarnation
        if !isKnown {
            stamp &+= 1
            suspicions[target] = Suspicion(incarnation: incarnation, startedAt: clock, stamp: stamp)
        }
        let limit = configuration.suspicionConfirmationCount + 1
        guard suspicions[target]?.add(accusers, limit: limit) == true || !isKnown else { return }
        if !isKnown {
            statistics.suspicions += 1
            updateMember(target, member.status == .suspect ? nil : .suspected) {
                $0.incarnation = incarnation
                $0.status = .suspect
            }
        }
        scheduleSuspicionTimeout(of: target)
        if let accusation = accusation(of: target) { disseminate(accusation, about: target) }
    }

    /// Schedules the current end of a suspicion; outdated timers are harmless, because each checks the time again.
    private mutating func scheduleSuspicionTimeout(of target: MemberKey) {
        guard let suspicion = suspicions[target] else { return }
        timers.add(.suspicionEnds(target, stamp: suspicion.stamp), at: max(clock, expiryTime(of: suspicion)))
    }

    /// The time at which a suspect is declared dead.
    ///
    /// This differs from Lifeguard in two ways. First, the maximum timeout grows with the local health multiplier, so
    /// an unhealthy node waits longer unless others confirm the suspicion. Second, a node that knows of the suspicion
    /// only through gossip also waits for as long as gossip takes to spread. That leaves the decision to the nodes
    /// whose probes failed, which are the first to receive a refutation.
    func expiryTime(of suspicion: Suspicion) -> Int64 {
        let minimum = suspicionMinimum
        let others = members.liveCount - 2
        let requiredConfirmations = min(configuration.suspicionConfirmationCount, max(0, others))
        let confirmations = suspicion.isReportedDead ? requiredConfirmations : suspicion.accusers.count - 1
        let multiplier = suspicion.hasOwnProbeFailed ? health.multiplier : 1
        let length = Scaling.suspicionNanoseconds(
            minimum: minimum,
            maximum: Int64(Double(minimum) * configuration.suspicionMaximumMultiplier) * Int64(multiplier),
            confirmations: confirmations,
            wanted: requiredConfirmations
        )
        let grace = suspicion.hasOwnProbeFailed ? 0 : minimum + timings.gossipPeriod * Int64(transmitLimit)
        return suspicion.startedAt + length + grace
    }

    /// The minimum suspicion timeout (Lifeguard's Min): α log10(n) protocol periods, and at least α periods.
    ///
    /// The logarithm allows time for gossip to reach the suspect and for the refutation to return. It is omitted with
    /// fixed observers, because an observer contacts the suspect directly, which takes one round trip in a pool of any
    /// size.
    var suspicionMinimum: Int64 {
        let base = Double(timings.protocolPeriod) * configuration.suspicionMultiplier
        guard configuration.observerCount == 0 else { return Int64(base) }
        let decades = Scaling.naturalLogarithm(Double(max(1, members.liveCount))) / Scaling.naturalLogarithm(10)
        return Int64(base * max(1, decades))
    }

    mutating func endSuspicion(of target: MemberKey, stamp: UInt32) {
        guard let suspicion = suspicions[target], suspicion.stamp == stamp, state != .left,
            members[target]?.status == .suspect
        else { return }
        let end = expiryTime(of: suspicion)
        // The pool's size or this node's health may have changed since the timer was set.
        guard end <= clock else { return timers.add(.suspicionEnds(target, stamp: stamp), at: end) }
        statistics.verdicts += 1
        declareDead(target, suspicion.incarnation, accuser: key)
    }

    /// Repeats the suspicion to the suspect, because only the suspect can refute it.
    mutating func remindSuspect(_ target: MemberKey, stamp: UInt32) {
        guard let suspicion = suspicions[target], suspicion.stamp == stamp,
            suspicion.reminderCount < Self.reminderLimit,
            let member = members[target], member.status == .suspect, let accusation = accusation(of: target)
        else { return }
        suspicions[target]?.reminderCount += 1
        send([accusation], to: member.endpoint)
        let step = suspicionMinimum / Self.remindersInMinimum
        let wait = suspicion.reminderCount < Int(Self.remindersInMinimum) ? step : step << 3
        setTimer(wait, .remindSuspect(target, stamp: stamp))
    }

    // MARK: Dead and departed members

    mutating func handleDeath(of target: MemberKey, _ incarnation: MemberIncarnation, accuser: MemberKey) {
        guard let member = members[target], incarnation >= member.incarnation else { return }
        guard member.status.isLive else {
            // The member revived and died again unnoticed; only a still higher incarnation may revive it.
            guard incarnation > member.incarnation else { return }
            return members.update(target) { $0.incarnation = incarnation }
        }
        declareDead(target, incarnation, accuser: accuser)
    }

    private mutating func declareDead(_ target: MemberKey, _ incarnation: MemberIncarnation, accuser: MemberKey) {
        markDeadOrLeft(target, incarnation, as: .dead, age: 0)
        hasNewDeath = true
        disseminate(.dead(target, incarnation, accuser: accuser), about: target)
    }

    mutating func handleLeave(of target: MemberKey, _ incarnation: MemberIncarnation, age: Int64 = 0) {
        guard let member = members[target], incarnation >= member.incarnation, member.status != .left else { return }
        // A member that is already dead in this incarnation stays dead.
        guard member.status.isLive || incarnation > member.incarnation else { return }
        markDeadOrLeft(target, incarnation, as: .left, age: age)
        disseminate(.left(target, incarnation), about: target)
    }

    /// Marks a member as dead or left.
    mutating func markDeadOrLeft(
        _ target: MemberKey,
        _ incarnation: MemberIncarnation,
        as status: MemberStatus,
        age: Int64
    ) {
        suspicions[target] = nil
        probes.removeAll { $0.target == target }
        updateMember(target, status == .dead ? .died : .left) {
            $0.status = status
            $0.incarnation = incarnation
        }
        members.update(target) { $0.changedAt -= age }
        scheduleReconnect()
    }

    /// Removes expired tombstones; it runs 64 times per retention period.
    mutating func removeExpiredTombstones() {
        let retention = configuration.deadRetention.wholeNanoseconds
        setTimer(retention / 64, .sweep)
        sweepOtherPools()
        for target in (members.deadKeys + members.leftKeys).sorted() {
            guard let member = members[target], clock - member.changedAt >= retention else { continue }
            forget(member)
        }
    }

    /// Removes a member that is dead or has left.
    mutating func forget(_ member: Member) {
        guard member.key != key, !member.status.isLive else { return }
        if let slot = members.slot(of: member.key) { probeOrder.remove(slot) }
        members.remove(member.key)
        memberUpdates.remove(member.key)
        factUpdates.remove(member.key)
        report(.changed(member, .forgotten))
    }

    // MARK: Refuting

    /// Refutes a claim that this node is suspect, dead or left by raising its incarnation (SWIM, section 4.2).
    mutating func refuteAccusation(_ incarnation: MemberIncarnation) {
        let own = localMember
        guard incarnation >= own.incarnation, state != .leaving, state != .left else { return }
        members.update(key) { $0.incarnation = incarnation.next }
        health.record(.refutedSuspicion)
        statistics.refutations += 1
        report(.refutedAccusation(incarnation.next))
        disseminate(.alive(GossipEntry(self.localMember)), about: key)
    }

    /// Marks a member as alive with a higher incarnation.
    mutating func revive(_ member: Member, _ incarnation: MemberIncarnation) {
        suspicions[member.key] = nil
        let reportedChange: MemberChange? =
            switch member.status {
            case .alive: nil
            case .suspect: .refuted
            case .dead, .left: .returned
            }
        updateMember(member.key, reportedChange) {
            $0.status = .alive
            $0.incarnation = incarnation
        }
    }

    /// Updates a member and reports the change.
    ///
    /// A new status also updates `changedAt` and the set of members that this node observes.
    mutating func updateMember(_ target: MemberKey, _ reportedChange: MemberChange?, _ body: (inout Member) -> Void) {
        let moment = clock
        let before = members[target]?.status
        members.update(target) {
            body(&$0)
            if $0.status != before { $0.changedAt = moment }
        }
        guard let member = members[target] else { return }
        if let reportedChange { report(.changed(member, reportedChange)) }
        if member.status != before, target != key { handleRingChange(at: target) }
    }
}
