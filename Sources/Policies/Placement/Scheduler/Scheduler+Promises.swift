package import JobModel
package import ClusterState
import QoS
import Queueing

// What a change of jobs does to the admitted deadlines of others.
extension ClusterState {
    /// What ends the promises of jobs that come back after they were halted, or do work again.
    ///
    /// They need more than they were admitted with, and others may have been admitted on their room. A promise that has
    /// no other beside it stays.
    package func withdrawals(ofReturning returning: [JobID], now: Timestamp) -> [Command] {
        let own = returning.compactMap(job).filter { $0.hasAdmittedDeadline && $0.role.hasOwnAdmission && !$0.state.isFinal }
        guard !own.isEmpty else { return [] }
        let all = (activeJobs + jobs(in: .waitingDeadline)).filter {
            $0.hasAdmittedDeadline && $0.role.hasOwnAdmission && $0.deadline ?? now > now
        }
        let promises = Set((all + promisedArrays(at: now)).map(\.id))
        let sentence =
            "Its deadline is no longer guaranteed: a user's request delayed it, and other deadlines were admitted meanwhile."
        return own.filter { promises.contains($0.id) && promises.count > 1 }.map {
            .machine(.withdrawPromise(job: $0.id, sentence: sentence, end: nil, time: now))
        }
    }
}

extension Scheduler {
    /// An admitted deadline that would be late after these commands, with the changed job that is most to blame.
    ///
    /// Nil when all are as well off as before. What the commands do to the deadlines of the jobs that they change is
    /// the owners' business.
    package func promise(brokenBy commands: [Command]) -> (promise: JobRecord, cause: JobRecord)? {
        var promises = (state.activeJobs + state.jobs(in: .waitingDeadline)).filter {
            $0.hasAdmittedDeadline && $0.deadline.map { $0 > now } == true
        }
        guard !promises.isEmpty || !promisedArrays.isEmpty else { return nil }
        var new = state
        for command in commands { _ = new.apply(command) }
        let changed = new.changedJobs(since: state).compactMap(new.job)
        guard let first = changed.first else { return nil }
        let own = Set(changed.map(\.id) + changed.compactMap(\.parent))
        promises.removeAll { own.contains($0.id) || $0.arrayID.map(own.contains) == true }
        if let (promise, node) = running(promises, lateIn: new) ?? waiting(promises, lateIn: new, by: changed) {
            return (promise, changed.first { $0.occupiedNodes.contains(node) } ?? first)
        }
        let array = Placement.array(lateIn: new, since: state, except: own, suspects: roster.suspects, now: now)
        return array.map { ($0, first) }
    }

    /// The earliest of these deadlines on a node that has less for them than before.
    private func running(_ promises: [JobRecord], lateIn new: ClusterState) -> (JobRecord, NodeID)? {
        func views(of state: ClusterState) -> [NodeView] { NodeView.all(of: state, suspects: [], now: now) }
        for (before, after) in zip(views(of: state), views(of: new)) where after.breaksPromises(since: before) {
            let there = promises.filter { occupiedNodes($0).contains(after.record.node) }
            if let promise = there.min(by: { $0.deadline ?? now < $1.deadline ?? now }) {
                return (promise, after.record.node)
            }
        }
        return nil
    }

    /// One of these that waits and would have been in time, with the node that it would have had.
    private func waiting(
        _ promises: [JobRecord],
        lateIn new: ClusterState,
        by changed: [JobRecord]
    ) -> (JobRecord, NodeID)? {
        let waiting = promises.filter { $0.role.hasOwnAdmission && line.waiting($0.id)?.isPromised == true }
        guard let weight = waiting.map(\.specification.weight).min() else { return nil }
        var before = self
        var after = self
        after.look(at: new, suspects: roster.suspects, now: now)
        for record in changed where line.isRunning(record.id) {
            guard let old = state.job(record.id) else { continue }
            if makesWay(record, for: weight) {
                after.read(old.id, old)
            } else if after.isEndless(record), record.isPaused != old.isPaused || !before.isEndless(old) {
                after.standStill(record)
            }
        }
        let kept = before.places(keeping: waiting)
        let stillKept = after.places(keeping: waiting)
        return waiting.lazy.compactMap { job in stillKept[job.id] == nil ? kept[job.id].map { (job, $0) } : nil }.first
    }

    /// Whether `RescuePlan` takes a job out of the way of a deadline of this weight; it frees no quota.
    private func makesWay(_ record: JobRecord, for weight: Double) -> Bool {
        let job = record.specification
        return record.deadline == nil && record.heldAllocation == nil && job.weight <= weight
            && job.checkpoint.recovery == .restore && !job.resources.hasUnsavableGPUs && job.scheduling.reservation == nil
            && Room(state.shares.rules(of: record.shareAccount).quota) == .unlimited
    }

    /// Whether nothing says when a job ends, so that a rehearsal guesses.
    mutating func isEndless(_ record: JobRecord) -> Bool { ticket(for: record).length == Ticket.unknownLength }

    /// Lets a job that has room keep it for longer than anybody looks ahead.
    mutating func standStill(_ record: JobRecord) {
        var ticket = holdingPromisedCPUs(ticket(for: record), of: record)
        // Long, and yet no length that a rehearsal would replace by a guess.
        ticket.length = Ticket.unknownLength / 2
        ticket.expected = Ticket.unknownLength / 2
        line.remove(record.id)
        roster.remove(record.id)
        let parts = roster.add(record, to: occupiedNodes(record), in: state, now: now)
        line.run(ticket, on: parts, gpus: heldGPUs(of: record, on: parts), since: now.seconds)
    }

    /// The nodes of those waiting jobs that end in time, on the vCPUs that are not pinned when they start.
    private mutating func places(keeping promises: [JobRecord]) -> [JobID: NodeID] {
        var open = Dictionary(promises.map { ($0.id, PlacementCandidate($0, now: now)) }) { first, _ in first }
        let pinned = state.activeJobs.filter { $0.pinnedAllocation != nil }
        var rehearsal = rehearsal()
        var places = [JobID: NodeID]()
        var count = 0
        while !open.isEmpty, count < Forecast.rehearsalLimit, let starts = rehearsal.step() {
            count += starts.count
            for start in starts {
                guard let job = open.removeValue(forKey: start.ticket.id), let work = job.work else { continue }
                let node = roster.views[roster.parts[start.node].view].record
                let held = pinned.filter {
                    $0.id != job.id && rehearsal.line.isRunning($0.id) && occupiedNodes($0).contains(node.node)
                }
                let free = held.reduce(node.vcpus.rawValue) { $0 - ($1.pinnedAllocation?.rawValue ?? 0) }
                let time = max(start.ticket.expected, held.isEmpty ? 0 : work.work / max(free, 1e-6))
                if start.time + time <= start.ticket.deadline { places[job.id] = node.node }
            }
        }
        return places
    }
}
