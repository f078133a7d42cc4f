/// What a replay came to; times are seconds from its beginning.
package struct ReplayReport: Sendable, Codable, Equatable {
    /// What the machines of one class did.
    package struct ClassUse: Sendable, Codable, Equatable {
        /// As the table has it.
        package var name: String
        /// From the orders to start until they had stopped; for those that stay on, until the last job ended.
        package var paidSeconds = 0.0
        /// Of that, after the last job ended.
        package var lateSeconds = 0.0
        /// In which they had a job.
        package var busySeconds = 0.0
        /// Of the paid seconds.
        package var cost = 0.0
        /// Orders to start or to wake.
        package var starts = 0
        /// Starts that were refused or never joined, and machines that vanished.
        package var failures = 0
        /// The most that were paid for at once.
        package var peak = 0
        /// Those that stay on for good.
        package var left = 0
    }

    /// How things stand from one moment on.
    package struct Sample: Sendable, Codable, Equatable {
        /// It holds until the next one.
        package var time = 0.0
        /// Jobs; the most since this moment where samples were joined.
        package var waiting = 0
        /// Jobs.
        package var running = 0
        /// Machines with a job.
        package var used = 0
        /// Machines that are on without one.
        package var idle = 0
        /// Machines that boot or stop.
        package var changing = 0
    }

    /// Jobs that ran to their end.
    package var done = 0
    /// Jobs for which no machine came that lasted.
    package var stuck = 0
    /// Runs that vanished with their machine.
    package var lostRuns = 0
    /// When the last job ended.
    package var end = 0.0
    /// From submission to the start that led to the end, of the jobs that are done.
    package var meanWait = 0.0
    /// See `meanWait`.
    package var medianWait = 0.0
    /// See `meanWait`.
    package var wait95 = 0.0
    /// See `meanWait`.
    package var longestWait = 0.0
    /// The most jobs that waited at once.
    package var longestQueue = 0
    /// Jobs that had one.
    package var deadlines = 0
    /// Jobs that ended by theirs.
    package var deadlinesMet = 0
    /// Deadlines that a cluster would have refused; their jobs ran all the same.
    package var deadlinesRefused = 0
    /// Of running jobs to another node, for a deadline.
    package var moves = 0
    /// In the order of the table.
    package var classes: [ClassUse] = []
    /// At most a few thousand, by time.
    package var samples: [Sample] = []
    /// Sentences on what was left out or changed.
    package var notes: [String] = []

    /// Of all classes.
    package var paidSeconds: Double { classes.reduce(0) { $0 + $1.paidSeconds } }
    /// Of all classes.
    package var cost: Double { classes.reduce(0) { $0 + $1.cost } }

    mutating func take(waits: [Double]) {
        let sorted = waits.sorted()
        guard let longest = sorted.last else { return }
        done = sorted.count
        longestWait = longest
        meanWait = sorted.reduce(0, +) / Double(sorted.count)
        medianWait = sorted[sorted.count / 2]
        wait95 = sorted[sorted.count * 95 / 100]
    }
}

/// Keeps a bounded number of samples of a run of any length.
struct SampleLog {
    private static var limit: Int { 4096 }

    private(set) var samples: [ReplayReport.Sample] = []
    /// Samples within so many seconds are joined.
    private var grain = 0.0

    mutating func add(_ sample: ReplayReport.Sample) {
        guard let last = samples.last, sample.time <= last.time + grain else {
            samples.append(sample)
            if samples.count == Self.limit { coarsen(to: 4 * sample.time / Double(Self.limit)) }
            return
        }
        var joined = sample
        joined.time = last.time
        joined.waiting = grain > 0 ? max(last.waiting, sample.waiting) : sample.waiting
        samples[samples.count - 1] = joined
    }

    private mutating func coarsen(to seconds: Double) {
        let all = samples
        samples = []
        grain = seconds
        for sample in all { add(sample) }
    }
}
