package import JobModel
package import ClusterState
package import Queueing

/// What would become of a job that was submitted now.
package struct DryRun: Sendable {
    /// Where it would begin at once.
    package var start: Scheduler.Start?
    /// Whether only a pass of the leader may give it that room: two submissions at once would both find it free.
    package var needsPass: Bool
    /// Why it would wait; nil when it would start at once.
    package var reason: WaitReason?
    /// A node that it may get later without anybody's help.
    package var later: NodeID?
    /// Nil when it would begin at once.
    package var estimate: Estimate?
    /// When it would be done after its wait, if that rests on no guess.
    package var end: Timestamp?
    /// Whether it waits for what does not make way: a quota, a reservation, an older promise.
    package var isBound = false
    /// Whether more nodes would end its wait: neither a quota nor a reservation of its own is in its way.
    package var lacksOnlyNodes = false
    /// Waiting jobs with admitted deadlines that will need the CPU of its node.
    package var rivals: [JobRecord] = []

    /// Makes the job wait, for an unknown time, for an obstacle that only its node knows.
    ///
    /// A job that no node will ever take keeps its reason.
    package mutating func hold(because obstacle: WaitReason) {
        guard let node = start?.node ?? later else { return }
        start = nil
        later = node
        reason = obstacle
        estimate = nil
        end = nil
    }
}

extension Scheduler {
    /// A submission waits for a rehearsal when no more jobs are before it.
    package static let submissionLimit = 1000

    /// The line as of the last look, ready to run ahead.
    package mutating func rehearsal() -> Rehearsal {
        // Tickets first: they may bring accounts and pools.
        let rests = rests()
        let sleeping = sleeping()
        var rehearsal = Rehearsal(line, now: now.seconds)
        for (ticket, moment) in sleeping { rehearsal.expect(ticket, at: moment.seconds) }
        for rest in rests { rehearsal.expect(rest.count, like: rest.ticket, allowed: rest.allowed) }
        for reservation in state.shares.reservations { rehearsal.wake(at: reservation.end.seconds) }
        return rehearsal
    }

    /// Jobs that lack only their moment.
    mutating func sleeping() -> [(ticket: Ticket, moment: Timestamp)] {
        alarms.keys.sorted().compactMap(record).compactMap { record in
            isReady(record) && !line.isRunning(record.id)
                ? earliestStart(of: record).map { (ticket(for: record), $0) } : nil
        }
    }

    mutating func rests() -> [(ticket: Ticket, count: Int, allowed: Int)] {
        arrays.keys.sorted().compactMap(state.job).compactMap { array in
            guard array.mayQueueChildren, earliestStart(of: array) == nil, array.specification.hasContainer else { return nil }
            let throttled = state.count(of: .throttled(by: array.id))
            let live = state.count(of: .children(of: array.id)) - throttled
            // While a function has a backlog, it also has throttled calls; without those its number is out of date.
            let backlog = throttled > 0 ? array.function?.backlog ?? 0 : 0
            let count = (array.tasks?.implicitCount ?? backlog) + throttled
            let atOnce = array.specification.array?.atOnce ?? array.specification.function?.atOnce ?? 1 << 30
            return count > 0 ? (ticket(for: array), count, atOnce - live) : nil
        }
    }

    /// Why jobs wait, or the first waiting tasks of arrays; nil for one that is not in the queue or is about to start.
    package func reasons(for ids: [JobID]) -> [WaitReason?] {
        var copy = self
        let booked = copy.pass(limit: 512).booked
        return ids.map { id in
            let record =
                state.job(id)?.tasks == nil
                ? state.job(id) : state.jobs(in: .queuedChildren(of: id)).first { copy.line.waiting($0.id) != nil }
            guard let record, copy.line.waiting(record.id) != nil else { return nil }
            return copy.reason(for: record, booked)
        }
    }

    /// The node of a stopped or booting machine does not count: autoscaling says whether and when it comes.
    private func mayTakeLater(_ job: PlacementCandidate, _ view: NodeView) -> Bool {
        guard let obstacle = UnschedulableReason.first(to: job, on: view) else { return true }
        if case .absent = obstacle, let machine = state.machines[view.record.node] { return machine.power == .on }
        return obstacle.isPassing
    }

    /// Tries a job on a copy; its estimate is rehearsed unless more than `limit` jobs are before it.
    package mutating func prospect(of specification: JobSpecification, by user: UserID, limit: Int) -> DryRun {
        let admission = specification.objective.map { _ in AdmissionSummary(verdict: .feasible, reason: "") }
        let id = JobID(rawValue: "candidate")
        let record = JobRecord(
            Submission(id: id, specification: specification, submitter: user, time: now, admission: admission)
        )
        // On the original, where the next question finds them.
        let ticket = ticket(for: record)
        let job = PlacementCandidate(record, now: now)
        roster.refresh(roster.present, for: job, state, now: now)
        var copy = self
        copy.probe = record
        copy.read(id, record)
        copy.updateHeldCPUs()
        var unpassed = copy
        let (starts, booked) = copy.pass(limit: 512)
        var prospect = DryRun(start: starts.first { $0.job == id }, needsPass: isCounted(record))
        if prospect.start?.gpus != nil { prospect.needsPass = true }
        if prospect.start == nil {
            prospect.reason = copy.reason(for: record, booked)
            prospect.later =
                booked.first { $0.job == id }.map { roster.node($0.node) }
                ?? roster.present.first { mayTakeLater(job, roster.views[$0]) }.map { roster.views[$0].record.node }
            if case .members(_, isPossible: false) = copy.line.hindrance(to: ticket, now: now.seconds) {
                prospect.later = nil
            }
            prospect.isBound = copy.line.hindrance(to: ticket, now: now.seconds) != .nodes
            prospect.lacksOnlyNodes = RescuePlan.lacksOnlyRoom(record, state, now: now)
            // Before `line` is read, because these tickets may add accounts and pools to it.
            let rests = rests().map { ($0.ticket, $0.count) }
            var estimate = line.roughEstimate(for: ticket, rests: rests, now: now.seconds)
            if estimate.position <= limit, estimate.start != nil {
                estimate = Forecast(unpassed.rehearsal(), limit: 2 * limit, until: id)[id] ?? estimate
            }
            prospect.estimate = estimate
            if let start = estimate.start, !estimate.isRough, start + ticket.expected < 9e9 {
                prospect.end = Timestamp(seconds: start + ticket.expected)
            }
        }
        let others = booked.map { ($0.job, roster.node($0.node)) } + starts.map { ($0.job, $0.node) }
        prospect.rivals = others.filter { $1 == prospect.start?.node ?? prospect.later }.compactMap { state.job($0.0) }
            .filter { $0.deadline != nil }
        return prospect
    }
}
