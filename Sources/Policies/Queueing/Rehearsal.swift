import ClusterModel

/// A copy of the line that runs ahead in virtual time, by the same passes: each job takes as long as expected.
package struct Rehearsal: Sendable {
    /// A job, or one member of a gang, gets room.
    package struct Start: Sendable {
        package var ticket: Ticket
        /// By its number.
        package var node: Int
        /// Seconds.
        package var time: Double
        /// From 0.
        package var member = 0
    }

    /// The tasks of an array that are not in the line yet.
    struct Rest {
        var ticket: Ticket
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
    package var line: Line
    /// The moment of the last step.
    package private(set) var now: Double
    /// Whether a job has ended whose length nobody knew.
    private(set) var hasGuessed = false
    private(set) var rests: [JobID: Rest] = [:]
    private(set) var arrivals: [JobID: Ticket] = [:]
    private var events: Heap<Event>

    package init(_ line: Line, now: Double) {
        self.line = line
        self.now = now
        let ends = line.runs.values.filter { !$0.ticket.neverEnds }.map { run in
            // What outlasts a guess is taken to be half done.
            let end = run.since + line.expected(of: run.ticket)
            let rest = run.ticket.isGuessed ? now - run.since : 0
            return Event(time: end > now ? end : now + max(rest, Timeline.overdue), job: run.ticket.id)
        }
        events = Heap(ends + [Event(time: now)])
    }

    /// Whether no job waits and none is to come.
    package var isOver: Bool { line.waitingCount + rests.count + arrivals.count == 0 }

    /// Lets a job join the line later.
    package mutating func expect(_ ticket: Ticket, at time: Double) {
        arrivals[ticket.id] = ticket
        events.push(Event(time: time, job: ticket.id))
    }

    /// Lets more tasks of an array follow: `allowed` of them at once, and another whenever one ends.
    package mutating func expect(_ count: Int, like ticket: Ticket, allowed: Int) {
        guard let array = ticket.array else { return }
        rests[array] = Rest(ticket: ticket, count: count, allowed: allowed)
        beget(array)
    }

    /// Asks for a pass at a moment at which no job ends, such as the end of a reservation.
    package mutating func wake(at time: Double) { events.push(Event(time: time)) }

    /// Goes to the next moment at which something happens, and gives what starts then; nil when nothing is to come.
    package mutating func step() -> [Start]? {
        guard let time = events.first.map({ max(now, $0.time) }) else { return nil }
        line.charge(seconds: time - now)
        now = time
        while let first = events.first, first.time <= now {
            guard let id = events.pop()?.job else { continue }
            if let ticket = arrivals.removeValue(forKey: id) {
                line.add(ticket)
            } else if let ticket = line.runs[id]?.ticket {
                line.remove(id)
                hasGuessed = hasGuessed || ticket.isGuessed
                guard let array = ticket.array else { continue }
                rests[array]?.allowed += 1
                if rests[array]?.allowed == 1 { beget(array) }
            }
        }
        var pass = line.beginPass(now: now)
        var starts = [Start]()
        while let offer = line.next(in: &pass) {
            let ticket = offer.ticket
            let nodes = line.preferredNodes(of: offer)
            line.run(ticket, on: nodes, since: now)
            if !ticket.neverEnds { events.push(Event(time: now + line.expected(of: ticket), job: ticket.id)) }
            for (member, node) in nodes.enumerated() {
                starts.append(Start(ticket: ticket, node: node, time: now, member: member))
            }
            if let array = ticket.array { beget(array) }
        }
        line.end(pass)
        return starts
    }

    private mutating func beget(_ array: JobID) {
        guard var rest = rests[array], rest.allowed > 0, rest.count > 0 else { return }
        rest.ticket.id = JobID(rawValue: "\(array)+\(rest.count)")
        rest.ticket.rank.index = .max
        line.add(rest.ticket)
        (rest.count, rest.allowed) = (rest.count - 1, rest.allowed - 1)
        rests[array] = rest.count > 0 ? rest : nil
    }
}
