package import ClusterModel

/// When a job will start if nothing else is submitted.
package struct Estimate: Sendable, Equatable {
    /// From 1, in the order of the expected starts; each task of an array counts.
    package var position: Int
    /// Nil when it cannot start as things are.
    package var start: Double?
    /// Whether it rests on guessed lengths, or on sums of work instead of a rehearsal.
    package var isRough = false
    /// The last few jobs that went before it and made it later.
    package var overtakers: [JobID] = []
}

/// The estimates of all waiting jobs; an array has that of its next task.
package struct Forecast: Sendable {
    private struct Entry {
        var id: JobID
        /// Its array, or itself.
        var whole: JobID
        var pool: Int
        var submitted: Int64

        init(_ ticket: Ticket) {
            id = ticket.id
            whole = ticket.array ?? ticket.id
            pool = ticket.pool
            submitted = ticket.rank.submitted
        }
    }

    /// Starts that a forecast rehearses.
    package static let rehearsalLimit = 10_000
    private static let overtakerLimit = 3

    private var estimates: [JobID: Estimate] = [:]
    private var order: [Entry] = []
    private var running: [Entry] = []
    private var pools: [NodeSet] = []
    private var count = 0

    /// Knows no job.
    package init() {}

    /// Rehearses up to `limit` starts, and lets sums of work tell the rest; with `wanted` it is for that job alone.
    package init(_ rehearsal: Rehearsal, limit: Int = rehearsalLimit, until wanted: JobID? = nil) {
        var rehearsal = rehearsal
        if wanted == nil {
            running = rehearsal.line.runs.values.map { Entry($0.ticket) }.sorted { $0.id < $1.id }
            pools = rehearsal.line.pools.map(\.nodes)
            estimates.reserveCapacity(rehearsal.line.waitingCount)
        }
        while count < limit, !rehearsal.isOver, let starts = rehearsal.step() {
            for start in starts where start.member == 0 {
                note(start.ticket, start: start.time, isRough: rehearsal.hasGuessed)
            }
            if let wanted, estimates[wanted] != nil { return }
        }
        if wanted == nil { extrapolate(rehearsal) }
    }

    /// The estimate of a job or an array.
    package subscript(id: JobID) -> Estimate? { estimates[id] }

    private mutating func note(_ ticket: Ticket, times: Int = 1, start: Double?, isRough: Bool) {
        let estimate = Estimate(position: count + 1, start: start, isRough: isRough)
        count += times
        estimates[ticket.id] = estimate
        order.append(Entry(ticket))
        guard let array = ticket.array, estimates[array] == nil else { return }
        estimates[array] = estimate
        order.append(Entry(ticket))
        order[order.count - 1].id = array
    }

    /// Takes the nodes for one fluid: accounts take turns by their shares, and a job starts when the work before it is
    /// done.
    private mutating func extrapolate(_ rehearsal: Rehearsal) {
        let line = rehearsal.line
        var jobs = line.lanes.flatMap { $0.shelves.flatMap(\.tickets) }.map { (ticket: $0, times: 1) }
        jobs += rehearsal.arrivals.sorted { $0.key < $1.key }.map { ($0.value, 1) }
        for (array, var rest) in rehearsal.rests.sorted(by: { $0.key < $1.key }) {
            // In parts, so that other accounts come between them.
            let part = rest.count / 100 + 1
            (rest.ticket.id, rest.ticket.rank.turn) = (JobID(rawValue: "\(array)+"), rest.ticket.deadline)
            jobs += stride(from: 0, to: rest.count, by: part).map { (rest.ticket, min(part, rest.count - $0)) }
        }
        func work(_ index: Int) -> Usage {
            Usage(jobs[index].ticket.load, for: line.expected(of: jobs[index].ticket) * Double(jobs[index].times))
        }
        // An answer can cost a look at every node.
        var answers: [Lane.Key: [Room: Bool]] = [:]
        var turns = jobs.indices.map { index in
            let key = Lane.Key(jobs[index].ticket)
            let size = jobs[index].ticket.size
            let isPossible = answers[key]?[size] ?? line.isPossible(size, key)
            answers[key, default: [:]][size] = isPossible
            let priority = isPossible ? key.priority : .min
            return (priority: priority, share: 0.0, rank: jobs[index].ticket.rank, index: index)
        }
        turns.sort { $0.priority != $1.priority ? $0.priority > $1.priority : $0.rank < $1.rank }
        var used = line.accounts.map(\.used)
        for turn in turns.indices where turns[turn].priority != .max {
            let account = jobs[turns[turn].index].ticket.account
            turns[turn].share = used[account].seconds(of: line.capacity) / line.accounts[account].weight
            used[account] += work(turns[turn].index)
        }
        turns.sort { $0.priority != $1.priority ? $0.priority > $1.priority : $0.share < $1.share }
        var all = Usage()
        var ofPools = line.pools.map { _ in Usage() }
        var ofAccounts = line.accounts.map { _ in Usage() }
        for turn in turns {
            let ((ticket, times), work) = (jobs[turn.index], work(turn.index))
            let wait = max(
                max(all.seconds(of: line.capacity), ofPools[ticket.pool].seconds(of: line.pools[ticket.pool].capacity)),
                ofAccounts[ticket.account].seconds(of: line.accounts[ticket.account].quota.capacity)
            )
            note(ticket, times: times, start: turn.priority == .min ? nil : rehearsal.now + wait, isRough: true)
            all += work
            ofPools[ticket.pool] += work
            ofAccounts[ticket.account] += work
        }
    }

    /// Names for each job that has become later those that were behind it, or not there, and are now before it.
    ///
    /// `told` has the starts that were given to jobs which came since the earlier forecast.
    package mutating func findOvertakers(since earlier: Forecast, told: [JobID: Double] = [:]) {
        let ran = Set(earlier.running.map(\.id))
        // Who is new stood behind all, by age.
        func place(_ entry: Entry) -> (Int, Int64) {
            ((earlier[entry.id] ?? earlier[entry.whole])?.position ?? .max, entry.submitted)
        }
        // Of the jobs so far, those that stood farthest back.
        var suspects: [(entry: Entry, place: (Int, Int64))] = []
        for entry in running.filter({ !ran.contains($0.id) }) + order {
            let was = place(entry)
            let before = earlier[entry.id]
            var names = before?.overtakers ?? []
            if let last = suspects.first, last.place > was, let old = before?.start ?? told[entry.id],
                let new = estimates[entry.id]?.start, new >= old + 1
            {
                let found = suspects.filter {
                    $0.place > was && $0.entry.whole != entry.whole && pools[$0.entry.pool].meets(pools[entry.pool])
                }.map(\.entry.whole)
                names = Array((found + names.filter { !found.contains($0) }).prefix(Self.overtakerLimit))
            }
            if !names.isEmpty { estimates[entry.id]?.overtakers = names }
            guard !suspects.contains(where: { $0.entry.whole == entry.whole }) else { continue }
            suspects.insert((entry, was), at: suspects.firstSortedIndex(where: { $0.place <= was }))
            if suspects.count > 4 * Self.overtakerLimit { suspects.removeLast() }
        }
    }
}

extension Line {
    /// The estimate for a job that joins the line now, from the sums of the lanes alone.
    ///
    /// `rests` are tasks of arrays that are not in the line yet.
    package func roughEstimate(for ticket: Ticket, rests: [(ticket: Ticket, count: Int)], now: Double) -> Estimate {
        let key = Lane.Key(ticket)
        let pool = pools[ticket.pool]
        var sums = lanes.filter { $0.count > 0 }.map {
            (key: $0.key, work: $0.work(guessing: guess(for: $0.key.account)), count: $0.count)
        }
        sums += rests.map { (Lane.Key($0), Usage($0.load, for: expected(of: $0) * Double($1)), $1) }
        sums.removeAll { $0.key.priority < key.priority || !pools[$0.key.pool].nodes.meets(pool.nodes) }
        var higher = accounts.map(\.used)
        var equal = accounts.map { _ in Usage() }
        for sum in sums {
            if sum.key.priority > key.priority {
                higher[sum.key.account] += sum.work
            } else {
                equal[sum.key.account] += sum.work
            }
        }
        // Other accounts go first until they have the share that this one will have then.
        let level = (higher[key.account] + equal[key.account]).seconds(of: capacity) / accounts[key.account].weight
        var ahead = Usage()
        var own = Usage()
        var count = 0.0
        for (lane, work, jobs) in sums {
            let due = level * accounts[lane.account].weight - higher[lane.account].seconds(of: capacity)
            let isBefore = lane.priority > key.priority || lane.account == key.account
            let part = isBefore ? 1 : max(0, min(1, due / max(1e-9, equal[lane.account].seconds(of: capacity))))
            ahead += work * part
            count += Double(jobs) * part
            if lane.account == key.account { own += work }
        }
        let wait = max(ahead.seconds(of: pool.capacity), own.seconds(of: accounts[key.account].quota.capacity))
        let start = (isPossible(ticket.size, key) ? earliest(for: ticket, now: now) : nil).map {
            ($0.start - now < Ticket.unknownLength / 2 ? $0.start : now) + wait
        }
        return Estimate(position: Int(count.rounded()) + 1, start: start, isRough: true)
    }
}
