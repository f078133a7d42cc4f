import ClusterModel

/// A discrete-event simulation of the queue, which predicts when and where jobs start.
///
/// It runs the real scheduling pass on a copy of the queue at each job end or arrival, and assumes that every job runs
/// for its expected duration. Simultaneous events are ordered by job ID, so the result is deterministic.
package struct QueueSimulator: Sendable {
    /// The simulated start of a job, or of one member of a gang.
    package struct SimulatedStart: Sendable {
        package var entry: QueueEntry
        /// The node's index.
        package var node: Int
        /// The start time in seconds.
        package var time: Double
        /// The gang member's number, or 0 for other jobs.
        package var member = 0
    }

    /// The tasks of an array that are not in the queue yet.
    struct ArrayBacklog {
        var entry: QueueEntry
        var count: Int
        /// How many more tasks the array's concurrency limit allows now.
        var startableCount: Int
    }

    private struct Event: Comparable {
        var time: Double
        var job: JobID?

        static func < (left: Event, right: Event) -> Bool {
            (left.time, left.job?.rawValue ?? "") < (right.time, right.job?.rawValue ?? "")
        }
    }

    /// The simulated queue, which the caller may change between steps, for example by opening nodes.
    package var queue: SchedulingQueue
    /// The simulated time of the last step.
    package private(set) var now: Double
    /// Whether a job of unknown duration has ended, which makes all later times rough.
    private(set) var usedGuessedDuration = false
    private(set) var backlogs: [JobID: ArrayBacklog] = [:]
    private(set) var arrivals: [JobID: QueueEntry] = [:]
    private var events: Heap<Event>

    package init(_ queue: SchedulingQueue, now: Double) {
        self.queue = queue
        self.now = now
        let ends = queue.runningJobs.values.filter { !$0.entry.neverEnds }.map { run in
            // A job that has outlasted its guessed duration is assumed to be half done.
            let end = run.startTime + queue.expectedDuration(of: run.entry)
            let timeLeft = run.entry.hasUnknownDuration ? now - run.startTime : 0
            return Event(time: end > now ? end : now + max(timeLeft, Timeline.overdueDelay), job: run.entry.id)
        }
        events = Heap(ends + [Event(time: now)])
    }

    /// Whether no job is waiting or still expected.
    package var isFinished: Bool { queue.waitingCount + backlogs.count + arrivals.count == 0 }

    /// Schedules the arrival of a job.
    package mutating func scheduleArrival(_ entry: QueueEntry, at time: Double) {
        arrivals[entry.id] = entry
        events.push(Event(time: time, job: entry.id))
    }

    /// Adds `count` further tasks of an array, of which `allowed` may start now and one more whenever a task ends.
    package mutating func addBacklog(_ count: Int, like entry: QueueEntry, allowed: Int) {
        guard let array = entry.array else { return }
        backlogs[array] = ArrayBacklog(entry: entry, count: count, startableCount: allowed)
        enqueueNextTask(array)
    }

    /// Schedules an extra pass, for example at the end of a reservation.
    package mutating func schedulePass(at time: Double) { events.push(Event(time: time)) }

    /// Advances to the next event and runs a pass.
    ///
    /// Returns the jobs that start, or nil if no event is left.
    package mutating func step() -> [SimulatedStart]? {
        guard let time = events.first.map({ max(now, $0.time) }) else { return nil }
        queue.accrueUsage(seconds: time - now)
        now = time
        while let first = events.first, first.time <= now {
            guard let id = events.pop()?.job else { continue }
            if let entry = arrivals.removeValue(forKey: id) {
                queue.add(entry)
            } else if let entry = queue.runningJobs[id]?.entry {
                queue.remove(id)
                usedGuessedDuration = usedGuessedDuration || entry.hasUnknownDuration
                guard let array = entry.array else { continue }
                backlogs[array]?.startableCount += 1
                if backlogs[array]?.startableCount == 1 { enqueueNextTask(array) }
            }
        }
        var pass = queue.beginPass(now: now)
        var starts = [SimulatedStart]()
        while let offer = queue.next(in: &pass) {
            let entry = offer.entry
            let nodes = queue.preferredNodes(of: offer)
            queue.markRunning(entry, on: nodes, since: now)
            if !entry.neverEnds { events.push(Event(time: now + queue.expectedDuration(of: entry), job: entry.id)) }
            for (member, node) in nodes.enumerated() {
                starts.append(SimulatedStart(entry: entry, node: node, time: now, member: member))
            }
            if let array = entry.array { enqueueNextTask(array) }
        }
        queue.endPass(pass)
        return starts
    }

    private mutating func enqueueNextTask(_ array: JobID) {
        guard var backlog = backlogs[array], backlog.startableCount > 0, backlog.count > 0 else { return }
        backlog.entry.id = JobID(rawValue: "\(array)+\(backlog.count)")
        backlog.entry.rank.index = .max
        queue.add(backlog.entry)
        backlog.count -= 1
        backlog.startableCount -= 1
        backlogs[array] = backlog.count > 0 ? backlog : nil
    }
}
