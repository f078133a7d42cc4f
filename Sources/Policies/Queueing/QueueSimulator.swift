import ClusterModel

/// A copy of the line that runs ahead in virtual time, by the same passes: each job takes as long as expected.
package struct QueueSimulator: Sendable {
    /// A job, or one member of a gang, gets room.
    package struct Start: Sendable {
        package var entry: QueueEntry
        /// By its number.
        package var node: Int
        /// Seconds.
        package var time: Double
        /// From 0.
        package var member = 0
    }

    /// The tasks of an array that are not in the line yet.
    struct ArrayBacklog {
        var entry: QueueEntry
        var count: Int
        /// How many more may wait or run now.
        var allowed: Int
    }

    private struct Event: Comparable {
        var time: Double
        var job: JobID?

        static func < (left: Event, right: Event) -> Bool {
            (left.time, left.job?.rawValue ?? "") < (right.time, right.job?.rawValue ?? "")
        }
    }

    /// May be changed between two steps, such as by more nodes.
    package var queue: SchedulingQueue
    /// The moment of the last step.
    package private(set) var now: Double
    /// Whether a job has ended whose length nobody knew.
    private(set) var hasGuessed = false
    private(set) var backlogs: [JobID: ArrayBacklog] = [:]
    private(set) var arrivals: [JobID: QueueEntry] = [:]
    private var events: Heap<Event>

    package init(_ queue: SchedulingQueue, now: Double) {
        self.queue = queue
        self.now = now
        let ends = queue.runningJobs.values.filter { !$0.entry.neverEnds }.map { run in
            // What outlasts a guess is taken to be half done.
            let end = run.since + queue.expectedDuration(of: run.entry)
            let backlog = run.entry.hasUnknownDuration ? now - run.since : 0
            return Event(time: end > now ? end : now + max(backlog, Timeline.overdueDelay), job: run.entry.id)
        }
        events = Heap(ends + [Event(time: now)])
    }

    /// Whether no job waits and none is to come.
    package var isFinished: Bool { queue.waitingCount + backlogs.count + arrivals.count == 0 }

    /// Lets a job join the line later.
    package mutating func expect(_ entry: QueueEntry, at time: Double) {
        arrivals[entry.id] = entry
        events.push(Event(time: time, job: entry.id))
    }

    /// Lets more tasks of an array follow: `allowed` of them at once, and another whenever one ends.
    package mutating func expect(_ count: Int, like entry: QueueEntry, allowed: Int) {
        guard let array = entry.array else { return }
        backlogs[array] = ArrayBacklog(entry: entry, count: count, allowed: allowed)
        enqueueNextTask(array)
    }

    /// Asks for a pass at a moment at which no job ends, such as the end of a reservation.
    package mutating func schedulePass(at time: Double) { events.push(Event(time: time)) }

    /// Goes to the next moment at which something happens, and gives what starts then; nil when nothing is to come.
    package mutating func step() -> [Start]? {
        guard let time = events.first.map({ max(now, $0.time) }) else { return nil }
        queue.accrueUsage(seconds: time - now)
        now = time
        while let first = events.first, first.time <= now {
            guard let id = events.pop()?.job else { continue }
            if let entry = arrivals.removeValue(forKey: id) {
                queue.add(entry)
            } else if let entry = queue.runningJobs[id]?.entry {
                queue.remove(id)
                hasGuessed = hasGuessed || entry.hasUnknownDuration
                guard let array = entry.array else { continue }
                backlogs[array]?.allowed += 1
                if backlogs[array]?.allowed == 1 { enqueueNextTask(array) }
            }
        }
        var pass = queue.beginPass(now: now)
        var starts = [Start]()
        while let offer = queue.next(in: &pass) {
            let entry = offer.entry
            let nodes = queue.preferredNodes(of: offer)
            queue.run(entry, on: nodes, since: now)
            if !entry.neverEnds { events.push(Event(time: now + queue.expectedDuration(of: entry), job: entry.id)) }
            for (member, node) in nodes.enumerated() {
                starts.append(Start(entry: entry, node: node, time: now, member: member))
            }
            if let array = entry.array { enqueueNextTask(array) }
        }
        queue.end(pass)
        return starts
    }

    private mutating func enqueueNextTask(_ array: JobID) {
        guard var backlog = backlogs[array], backlog.allowed > 0, backlog.count > 0 else { return }
        backlog.entry.id = JobID(rawValue: "\(array)+\(backlog.count)")
        backlog.entry.rank.index = .max
        queue.add(backlog.entry)
        (backlog.count, backlog.allowed) = (backlog.count - 1, backlog.allowed - 1)
        backlogs[array] = backlog.count > 0 ? backlog : nil
    }
}
