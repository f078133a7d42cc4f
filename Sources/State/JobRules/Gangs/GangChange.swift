import JobModel
import StateCore

/// One transition of a multi-node job (a gang) and its members, whose records are stored together.
struct GangChange {
    var gang: JobChange
    /// The members, ordered by number.
    var members: [JobChange]

    var time: Timestamp { gang.time }
    var settings: GangSettings { gang.record.specification.gang ?? GangSettings(count: members.count) }
    private var isStarting: Bool { gang.record.state == .starting || gang.record.state == .restoring }

    /// Makes the gang and its members consistent with each other; idempotent.
    mutating func reconcile() {
        if !gang.record.state.isFinal { updateTotals() }
        reconcileCatalog()
        if gang.record.state.mayHaveContainer {
            stopIfOver()
            if isStarting { startIfAllReady() }
            reconcileCheckpoint()
            if gang.record.state == .stopping, !members.contains(where: \.record.isPlaced) { concludeAttempt() }
        }
        reconcileResumption()
        reconcileCatalog()
        for number in members.indices { members[number].syncWith(gang: gang.record) }
    }

    mutating func assign(to nodes: [NodeID], because reason: String, in cluster: JobContext) throws(Refusal) {
        guard gang.record.state == .queued, gang.record.attempts.notBefore ?? time <= time else {
            throw gang.refuse("it does not wait for nodes", "There is nothing to do.")
        }
        try gang.requireUngated()
        try gang.requireNotOnHold()
        guard nodes.count == settings.count else {
            throw Refusal(.invalid, "Job \(gang.record.id) has \(settings.count) members, not \(nodes.count).")
        }
        if members.isEmpty {
            members = nodes.indices.map { JobChange(gang.record.newMember($0), at: time, in: cluster) }
        }
        let attempt = gang.record.takeIncarnation()
        for (number, node) in zip(members.indices, nodes) {
            members[number].record.flow?.member = MemberStatus(number: number, attempt: attempt)
            members[number].record.attempts.notBefore = nil
            try members[number].place(on: node, because: "It is member \(number) of attempt \(attempt).")
        }
        gang.record.attempts.notBefore = nil
        gang.clampTimeLimitToNotAfter()
        gang.enter(
            members.contains { $0.record.checkpoints.resumption != nil } ? .restoring : .starting,
            .reported(.placed, reason)
        )
    }

    /// Lets the programs start once all members are ready, and marks the gang as running once all have started.
    private mutating func startIfAllReady() {
        for number in members.indices where members[number].record.state == .restoring {
            members[number].record.flow?.member?.isReady = true
        }
        guard members.allSatisfy({ $0.record.member?.isReady == true }) else {
            return gang.enter(gang.record.state, "Waits until all members are ready.")
        }
        for number in members.indices { members[number].record.flow?.member?.isReleased = true }
        guard members.allSatisfy({ $0.record.incarnationStarted != nil || $0.record.member?.end != nil }) else {
            return
        }
        // This cannot be refused, since the gang is starting under this incarnation.
        try? gang.recordStart(gang.record.incarnation)
    }

    mutating func expireStart(of attempt: Incarnation) throws(Refusal) {
        try gang.require(attempt)
        func isUnready(_ member: JobRecord) -> Bool {
            member.state == .restoring ? member.checkpoints.barrier == nil : member.member?.isReady != true
        }
        let lateIndex =
            members.firstIndex { isUnready($0.record) }
            ?? members.firstIndex { $0.record.isPlaced && $0.record.incarnationStarted == nil }
        guard isStarting, let lateIndex else { throw Refusal(.stale, "Job \(gang.record.id) is not starting.") }
        let reason =
            "it was not ready within \(settings.startTimeout.text) (`nodes.startTimeout`). Its last state: "
            + members[lateIndex].record.message
        members[lateIndex].record.node = members[lateIndex].record.assignedNode
        let end = MemberEnd(exit: .notStarted(reason: reason), time: time, wasStopped: false)
        members[lateIndex].record.flow?.member?.end = end
        guard gang.record.state == .restoring else { return }
        // Count the timeout as a blocked restore rather than a failed start, because repeated failed starts would end
        // the job and delete its checkpoints.
        members[lateIndex].record.checkpoints.restoreRetry = RestoreRetry(
            reason: reason,
            tries: 1,
            code: .restoreBlocked
        )
    }

    /// Aggregates the members' CPU time, nodes, warnings, allocations and run time in the gang's record.
    mutating func updateTotals() {
        let records = members.map(\.record)
        let time = time
        gang.record.progress.ledger.rollBack(to: records.reduce(.zero) { $0 + $1.progress.ledger.total })
        gang.record.flow = gang.record.flow ?? Flow()
        gang.record.flow?.memberNodes = Set(records.compactMap { $0.assignedNode ?? $0.node }).sorted()
        gang.record.progress.lost = records.reduce(.zero) { $0 + $1.progress.lost }
        gang.record.collectWarnings(of: records)
        gang.record.collectMeasurements(of: records)
        let running = records.filter(\.state.mayHaveContainer)
        gang.record.resources.allocation = running.reduce(.zero) { $0 + $1.resources.allocation }
        let isFrozen = !running.isEmpty && running.allSatisfy { $0.blockers.frozen != nil }
        gang.record.blockers.frozen = isFrozen ? gang.record.incarnation : nil
        // The gang's run time does not advance while its members stop. Otherwise a gang that has failed could reach its
        // time limit, and be reported as timed out.
        guard gang.record.state != .stopping || gang.record.accounting.clock?.since != nil else { return }
        let spent = records.map { $0.runTime(at: time) }.max() ?? .zero
        let isClockRunning = gang.record.state != .stopping && records.contains { $0.accounting.clock?.since != nil }
        if spent != gang.record.runTime(at: time) || isClockRunning != (gang.record.accounting.clock?.since != nil) {
            gang.record.accounting.clock = RunClock(spent: spent, since: isClockRunning ? time : nil)
        }
    }
}
