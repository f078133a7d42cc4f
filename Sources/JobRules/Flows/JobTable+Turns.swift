package import ClusterModel
package import StateCore

/// Where a schedule stands.
package struct Turns: Sendable, Codable, Equatable {
    /// When the next turn is; nil after the last.
    package internal(set) var due: Timestamp?
    /// The zone as it was at the submission, for a leader that has no file of it.
    package var zone: ZoneRules?
    /// The number of the newest turn that became a job.
    package internal(set) var last = 0
    /// The numbers of those that have not ended.
    var live: [Int] = []
    var counts = FlowCounts()

    /// The most turns that overlap.
    static let atOnceLimit = 100

    /// Before the first turn.
    package init(due: Timestamp, zone: ZoneRules?) { (self.due, self.zone) = (due, zone) }
}

extension JobTable {
    /// What a leader proposes for the schedules that are due; `zone` reads its own files.
    package func dueTurns(at now: Timestamp, zone: (String) -> ZoneRules?) -> [FlowCommand] {
        jobs(in: .scheduled).compactMap { job in
            guard let turns = job.flow?.turns, let due = turns.due, due <= now, takesTurns(job),
                let schedule = job.specification.schedule, let recurrence = try? Recurrence(text: schedule.when)
            else { return nil }
            var past = due
            if now - due > schedule.missedAfter, schedule.missed != .all {
                past = schedule.missed == .once ? now : now - schedule.missedAfter
            }
            let rules = schedule.zone.flatMap(zone) ?? turns.zone
            let next = recurrence.next(after: past, submitted: job.submitted, in: rules)
            return .takeTurn(job: job.id, due: due, next: next, time: now)
        }
    }

    /// At most one turn waits for another; later ones stay due meanwhile, as do all while the cluster is full.
    private func takesTurns(_ job: JobRecord) -> Bool {
        job.mayBeget && !isFull && count(of: .throttled(by: job.id)) == 0
    }

    mutating func takeTurn(
        of id: JobID,
        due: Timestamp,
        next: Timestamp?,
        at time: Timestamp,
        in cluster: JobSurroundings
    ) throws(Refusal) -> Acceptance {
        guard let job = records[id], var turns = job.flow?.turns, let schedule = job.specification.schedule,
            turns.due == due, next.map({ $0 > due }) ?? true, takesTurns(job)
        else { throw Refusal(.stale, "The turn of \(due.secondsText) of job \(id) is not due.") }
        var acceptance = Acceptance()
        var change = JobChange(job, at: time, in: cluster)
        let isMissed = time - due > schedule.missedAfter
        // Turns that are made up for come all at once, and would push each other aside.
        let isBehind =
            schedule.missed == .all && (isMissed || jobs(in: .children(of: id)).contains { $0.submitted >= due })
        let which = "The turn of \(due.secondsText)"
        turns.due = next
        if isMissed, schedule.missed == .skip {
            turns.counts.skipped += 1
            change.decide(.warned, "\(which) is \((time - due).text) late: it is skipped with all missed since.")
        } else if schedule.overlap == .skip, !isBehind, let other = turns.live.last {
            turns.counts.skipped += 1
            change.decide(.warned, "\(which) is skipped: \(job.specification.name)[\(other)] has not ended.")
        } else {
            if schedule.overlap == .replace, !isBehind {
                cancelChildren(
                    of: id,
                    grace: nil,
                    by: job.submitter,
                    at: time,
                    in: cluster,
                    into: &acceptance
                )
            }
            turns.last += 1
            turns.live.append(turns.last)
            turns.counts.left += 1
            var turn = JobChange(job.turn(turns.last, due: due, at: time), at: time, in: cluster)
            var what = "\(which) is \(turn.record.specification.name)"
            if isMissed { what += ", \((time - due).text) late\(schedule.missed == .once ? " and for all since" : "")" }
            if !acceptance.changed.isEmpty { what += "; it replaces the one before" }
            turn.decide(.admitted, "\(what).")
            change.decide(.queued, "\(what).")
            take(turn, into: &acceptance)
        }
        change.record.flow?.turns = turns
        take(change, into: &acceptance)
        return acceptance
    }
}

extension JobRecord {
    /// Nil unless it is a schedule; refuses a turn that it has not had.
    package func name(ofTurn number: Int) throws(Refusal) -> String? {
        guard let last = flow?.turns?.last else { return nil }
        guard number > 0, number <= last else {
            throw Refusal(.notFound, "'\(specification.name)' has no turn \(number); it has had \(last) so far.")
        }
        return "\(specification.name)[\(number)]"
    }

    fileprivate func turn(_ number: Int, due: Timestamp, at time: Timestamp) -> JobRecord {
        let variables = [("GODWIT_TURN", "\(number)"), ("GODWIT_TURN_TIME", due.secondsText)]
        var turn = child(number, id: id.child(number), variables: variables)
        (turn.submitted, turn.stateSince) = (time, time)
        turn.flow?.tasks = specification.array.map { TaskTable(count: $0.indices.count, of: id.child(number)) }
        turn.throttle()
        return turn
    }
}
