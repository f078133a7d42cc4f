package import ClusterModel
package import ClusterState
import Queueing

extension Scheduler {
    /// An admitted deadline that counts on the end of one of these jobs, or of their tasks, with that job.
    ///
    /// Nil when all of them may stand still for as long as anybody likes.
    package func promise(brokenByPausing jobs: [JobID]) -> (promise: JobRecord, paused: JobRecord)? {
        let promises = (state.activeJobs + state.jobs(in: .waitingDeadline)).filter {
            line.waiting($0.id)?.isPromised == true
        }
        guard let weight = promises.map(\.specification.weight).min() else { return nil }
        let staying = running(among: jobs.compactMap(state.job)).filter { !$0.isPaused && !makesWay($0, for: weight) }
        guard !staying.isEmpty else { return nil }
        var (before, after) = (self, self)
        for record in staying { after.standStill(record) }
        let (kept, stillKept) = (before.places(keeping: promises), after.places(keeping: promises))
        guard let promise = promises.first(where: { kept[$0.id] != nil && stillKept[$0.id] == nil }) else { return nil }
        return (promise, staying.first { $0.node == kept[promise.id] } ?? staying[0])
    }

    private func running(among records: [JobRecord]) -> [JobRecord] {
        records.flatMap { record in
            record.state.mayHaveContainer ? [record] : running(among: Array(state.jobs(in: .children(of: record.id))))
        }
    }

    /// Whether `RescuePlan` takes a job out of the way of a deadline of this weight; it frees no quota.
    private func makesWay(_ record: JobRecord, for weight: Double) -> Bool {
        let job = record.specification
        return lone == nil && record.deadline == nil && record.pinnedAllocation == nil && job.weight <= weight
            && job.checkpoint.recovery == .restore && job.resources.gpus == 0 && job.terms.reservation == nil
            && Room(state.shares.rules(of: record.shareAccount).quota) == .unlimited
    }

    private mutating func standStill(_ record: JobRecord) {
        var ticket = ticket(for: record)
        // Long, and yet no length that a rehearsal would replace by a guess.
        (ticket.length, ticket.expected) = (Ticket.unknownLength / 2, Ticket.unknownLength / 2)
        line.remove(record.id)
        roster.remove(record.id)
        line.run(ticket, on: roster.add(record, to: record.occupiedNodes, now: now), since: now.seconds)
    }

    /// The nodes of those waiting jobs that start in time for their deadlines.
    private mutating func places(keeping promises: [JobRecord]) -> [JobID: NodeID] {
        var (rehearsal, open, places, count) = (rehearsal(), Set(promises.map(\.id)), [JobID: NodeID](), 0)
        while !open.isEmpty, count < Forecast.rehearsalLimit, let starts = rehearsal.step() {
            count += starts.count
            for start in starts where open.remove(start.ticket.id) != nil {
                guard start.time + start.ticket.expected <= start.ticket.deadline else { continue }
                places[start.ticket.id] = roster.node(start.node)
            }
        }
        return places
    }
}
