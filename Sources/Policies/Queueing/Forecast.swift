package import ClusterModel

/// A job's expected start, assuming that nothing else is submitted.
package struct Estimate: Sendable, Equatable {
    /// The position in the order of expected starts, from 1, counting each array task.
    package var position: Int
    /// The start time, or nil if the job cannot start on the current nodes and quota.
    package var start: Double?
    /// Whether the estimate relies on guessed durations or on extrapolation.
    package var isRough = false
    /// The jobs that most recently moved ahead of this job and delayed it.
    package var overtakingJobs: [JobID] = []
}

/// The expected start times of all waiting jobs, as `squeue --start` shows them.
///
/// The first starts come from simulating the real scheduling passes. The rest are extrapolated from the amount of work
/// ahead of each job, and marked as rough. An array has the estimate of its next task.
package struct Forecast: Sendable {
    private struct Item {
        var id: JobID
        /// The array's ID for a task, and otherwise the job's own.
        var arrayOrJob: JobID
        var pool: Int
        var submitted: Int64

        init(_ entry: QueueEntry) {
            id = entry.id
            arrayOrJob = entry.array ?? entry.id
            pool = entry.pool
            submitted = entry.rank.submitted
        }
    }

    /// The most job starts that a forecast simulates.
    package static let simulationLimit = 10_000
    private static let overtakerLimit = 3

    private var estimates: [JobID: Estimate] = [:]
    private var order: [Item] = []
    private var running: [Item] = []
    private var pools: [NodeSet] = []
    private var count = 0

    package init() {}

    /// Simulates up to `limit` starts and extrapolates the rest, or stops as soon as `wanted` has an estimate.
    package init(_ simulator: QueueSimulator, limit: Int = simulationLimit, until wanted: JobID? = nil) {
        var simulator = simulator
        if wanted == nil {
            running = simulator.queue.runningJobs.values.map { Item($0.entry) }.sorted { $0.id < $1.id }
            pools = simulator.queue.pools.map(\.nodes)
            estimates.reserveCapacity(simulator.queue.waitingCount)
        }
        while count < limit, !simulator.isFinished, let starts = simulator.step() {
            for start in starts where start.member == 0 {
                record(start.entry, start: start.time, isRough: simulator.usedGuessedDuration)
            }
            if let wanted, estimates[wanted] != nil { return }
        }
        if wanted == nil { extrapolate(simulator) }
    }

    /// The estimate of a job or an array.
    package subscript(id: JobID) -> Estimate? { estimates[id] }

    private mutating func record(_ entry: QueueEntry, times: Int = 1, start: Double?, isRough: Bool) {
        let estimate = Estimate(position: count + 1, start: start, isRough: isRough)
        count += times
        estimates[entry.id] = estimate
        order.append(Item(entry))
        guard let array = entry.array, estimates[array] == nil else { return }
        estimates[array] = estimate
        order.append(Item(entry))
        order[order.count - 1].id = array
    }

    /// Estimates the remaining jobs with a fluid model, which ignores fragmentation and backfill.
    ///
    /// Jobs are ordered by priority and by the fair share that their account will have reached. Each starts when the
    /// cluster, its pool, its quota and its licences have all processed the work ahead of it.
    private mutating func extrapolate(_ simulator: QueueSimulator) {
        let queue = simulator.queue
        var jobs = queue.subqueues.flatMap { $0.buckets.flatMap(\.entries) }.map { (entry: $0, times: 1) }
        jobs += simulator.arrivals.sorted { $0.key < $1.key }.map { ($0.value, 1) }
        for (array, var backlog) in simulator.backlogs.sorted(by: { $0.key < $1.key }) {
            // Split the array into up to 100 parts, so that other accounts interleave with it.
            let part = backlog.count / 100 + 1
            backlog.entry.id = JobID(rawValue: "\(array)+")
            backlog.entry.rank.effectiveDeadline = backlog.entry.deadline
            jobs += stride(from: 0, to: backlog.count, by: part).map { (backlog.entry, min(part, backlog.count - $0)) }
        }
        func work(_ index: Int) -> Usage {
            Usage(
                jobs[index].entry.totalResources,
                for: queue.expectedDuration(of: jobs[index].entry) * Double(jobs[index].times)
            )
        }
        // Cached, because `isPossible` may scan every node.
        var feasibility: [Subqueue.Key: [ResourceVector: Bool]] = [:]
        var ranked = jobs.indices.map { index in
            let key = Subqueue.Key(jobs[index].entry)
            let size = jobs[index].entry.size
            let isPossible = feasibility[key]?[size] ?? queue.canEventuallyStart(size, key)
            feasibility[key, default: [:]][size] = isPossible
            let priority = isPossible ? key.priority : .min
            return (priority: priority, share: 0.0, rank: jobs[index].entry.rank, index: index)
        }
        ranked.sort { $0.priority != $1.priority ? $0.priority > $1.priority : $0.rank < $1.rank }
        var used = queue.accounts.map(\.pastUsage)
        for job in ranked.indices where ranked[job].priority != .max {
            let account = jobs[ranked[job].index].entry.account
            ranked[job].share = used[account].dominantSeconds(of: queue.capacity) / queue.accounts[account].weight
            used[account] += work(ranked[job].index)
        }
        ranked.sort { $0.priority != $1.priority ? $0.priority > $1.priority : $0.share < $1.share }
        var totalWork = Usage()
        var poolWork = queue.pools.map { _ in Usage() }
        var accountWork = queue.accounts.map { _ in Usage() }
        var licenceWaits: [String: Double] = [:]
        for job in ranked {
            let (entry, times) = jobs[job.index]
            let work = work(job.index)
            var wait = max(
                max(
                    totalWork.dominantSeconds(of: queue.capacity),
                    poolWork[entry.pool].dominantSeconds(of: queue.pools[entry.pool].capacity)
                ),
                accountWork[entry.account].dominantSeconds(of: queue.accounts[entry.account].quota.capacity)
            )
            for need in queue.licences[entry.licences] where job.priority != .min {
                let seconds = queue.expectedDuration(of: entry) * Double(times)
                wait = max(wait, licenceWaits[need.name, default: 0])
                licenceWaits[need.name, default: 0] += seconds * Double(need.count) / Double(need.total)
            }
            record(entry, times: times, start: job.priority == .min ? nil : simulator.now + wait, isRough: true)
            totalWork += work
            poolWork[entry.pool] += work
            accountWork[entry.account] += work
        }
    }

    /// Records, for each delayed job, the jobs that have moved ahead of it since an earlier forecast.
    ///
    /// `announced` holds the start times that were reported to jobs submitted since that forecast.
    package mutating func findOvertakers(since earlier: Forecast, announced: [JobID: Double] = [:]) {
        let wasRunning = Set(earlier.running.map(\.id))
        // A job's earlier position. New jobs count as having been last, in order of submission.
        func earlierPosition(_ item: Item) -> (Int, Int64) {
            ((earlier[item.id] ?? earlier[item.arrayOrJob])?.position ?? .max, item.submitted)
        }
        // Possible overtakers: of the jobs that are now ahead, those that were furthest back in the earlier forecast.
        var candidates: [(item: Item, earlierPosition: (Int, Int64))] = []
        for item in running.filter({ !wasRunning.contains($0.id) }) + order {
            let oldPosition = earlierPosition(item)
            let before = earlier[item.id]
            var names = before?.overtakingJobs ?? []
            if let last = candidates.first, last.earlierPosition > oldPosition,
                let old = before?.start ?? announced[item.id],
                let new = estimates[item.id]?.start, new >= old + 1
            {
                let found = candidates.filter {
                    $0.earlierPosition > oldPosition && $0.item.arrayOrJob != item.arrayOrJob
                        && pools[$0.item.pool].intersects(pools[item.pool])
                }.map(\.item.arrayOrJob)
                names = Array((found + names.filter { !found.contains($0) }).prefix(Self.overtakerLimit))
            }
            if !names.isEmpty { estimates[item.id]?.overtakingJobs = names }
            guard !candidates.contains(where: { $0.item.arrayOrJob == item.arrayOrJob }) else { continue }
            candidates.insert(
                (item, oldPosition),
                at: candidates.firstSortedIndex(where: { $0.earlierPosition <= oldPosition })
            )
            if candidates.count > 4 * Self.overtakerLimit { candidates.removeLast() }
        }
    }
}

extension SchedulingQueue {
    /// Estimates a new job's start from the work totals of the subqueues, without simulating.
    ///
    /// `backlogs` are the array tasks that are not in the queue yet.
    package func roughEstimate(
        for entry: QueueEntry,
        backlogs: [(entry: QueueEntry, count: Int)],
        now: Double
    ) -> Estimate {
        let key = Subqueue.Key(entry)
        let pool = pools[entry.pool]
        var sums = subqueues.filter { $0.count > 0 }.map {
            (key: $0.key, work: $0.work(guessing: guessedDuration(for: $0.key.account)), count: $0.count)
        }
        sums += backlogs.map {
            (Subqueue.Key($0), Usage($0.totalResources, for: expectedDuration(of: $0) * Double($1)), $1)
        }
        sums.removeAll { $0.key.priority < key.priority || !pools[$0.key.pool].nodes.intersects(pool.nodes) }
        var higher = accounts.map(\.pastUsage)
        var equal = accounts.map { _ in Usage() }
        for sum in sums {
            if sum.key.priority > key.priority {
                higher[sum.key.account] += sum.work
            } else {
                equal[sum.key.account] += sum.work
            }
        }
        // At equal priority, other accounts go first until their fair-share usage reaches the level that this account
        // will have when the job starts.
        let targetShare =
            (higher[key.account] + equal[key.account]).dominantSeconds(of: capacity) / accounts[key.account].weight
        var workAhead = Usage()
        var ownWork = Usage()
        var count = 0.0
        for (subqueue, work, jobs) in sums {
            let remainingShare =
                targetShare * accounts[subqueue.account].weight - higher[subqueue.account].dominantSeconds(of: capacity)
            let isBefore = subqueue.priority > key.priority || subqueue.account == key.account
            let part =
                isBefore
                ? 1 : max(0, min(1, remainingShare / max(1e-9, equal[subqueue.account].dominantSeconds(of: capacity))))
            workAhead += work * part
            count += Double(jobs) * part
            if subqueue.account == key.account { ownWork += work }
        }
        let wait = max(
            workAhead.dominantSeconds(of: pool.capacity),
            ownWork.dominantSeconds(of: accounts[key.account].quota.capacity)
        )
        let start = (canEventuallyStart(entry.size, key) ? earliestStart(for: entry, now: now) : nil).map {
            ($0.start - now < QueueEntry.unknownDuration / 2 ? $0.start : now) + wait
        }
        return Estimate(position: Int(count.rounded()) + 1, start: start, isRough: true)
    }
}
