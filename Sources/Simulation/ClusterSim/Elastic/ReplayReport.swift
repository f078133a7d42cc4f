/// The results of a replay, with times in seconds from its start.
package struct ReplayReport: Sendable, Codable, Equatable {
    /// The usage of one machine class.
    package struct ClassUse: Sendable, Codable, Equatable {
        /// The class name.
        package var name: String
        /// The billed machine time, from the start request until the machine stops.
        ///
        /// Machines that stay on are billed until the last job ends.
        package var paidSeconds = 0.0
        /// The part of `paidSeconds` after the last job ended.
        package var lateSeconds = 0.0
        /// The machine time with at least one job.
        package var busySeconds = 0.0
        /// The price of `paidSeconds`.
        package var cost = 0.0
        /// The number of requests to start or resume a machine.
        package var starts = 0
        /// Starts that were refused or never joined, and machines that vanished.
        package var failures = 0
        /// The most machines paid for at once.
        package var peak = 0
        /// The number of machines still on at the end.
        package var left = 0
    }

    /// The job and machine counts at one time.
    package struct Sample: Sendable, Codable, Equatable {
        /// The sample's time; its counts apply until the next sample.
        package var time = 0.0
        /// Waiting jobs; the maximum if samples were merged.
        package var waiting = 0
        /// Running jobs.
        package var running = 0
        /// Machines with a job.
        package var used = 0
        /// Running machines without a job.
        package var idle = 0
        /// Machines that boot or stop.
        package var changing = 0
    }

    /// Jobs that ran to their end.
    package var done = 0
    /// Jobs that never finished, because no machine stayed up for them.
    package var stuck = 0
    /// Job runs that were lost because their machine failed.
    package var lostRuns = 0
    /// When the last job ended.
    package var end = 0.0
    /// The mean time from submission to the final start, over completed jobs.
    package var meanWait = 0.0
    /// The median wait.
    package var medianWait = 0.0
    /// The 95th percentile of the wait.
    package var wait95 = 0.0
    /// The longest wait.
    package var longestWait = 0.0
    /// The most jobs that waited at once.
    package var longestQueue = 0
    /// Jobs with a deadline.
    package var deadlines = 0
    /// Jobs that met their deadline.
    package var deadlinesMet = 0
    /// Deadlines that admission would have refused.
    ///
    /// Their jobs ran anyway.
    package var deadlinesRefused = 0
    /// Migrations that were made to meet a deadline.
    package var moves = 0
    /// The usage of each class, in table order.
    package var classes: [ClassUse] = []
    /// A time series of at most a few thousand samples.
    package var samples: [Sample] = []
    /// Notes on the parts of the trace that were omitted or changed.
    package var notes: [String] = []

    /// The paid machine time of all classes.
    package var paidSeconds: Double { classes.reduce(0) { $0 + $1.paidSeconds } }
    /// The cost of all classes.
    package var cost: Double { classes.reduce(0) { $0 + $1.cost } }

    mutating func summarize(waits: [Double]) {
        let sorted = waits.sorted()
        guard let longest = sorted.last else { return }
        done = sorted.count
        longestWait = longest
        meanWait = sorted.reduce(0, +) / Double(sorted.count)
        medianWait = sorted[sorted.count / 2]
        wait95 = sorted[sorted.count * 95 / 100]
    }
}

/// A time series of bounded length, which merges neighbouring samples as the run grows.
struct SampleLog {
    private static var limit: Int { 4096 }

    private(set) var samples: [ReplayReport.Sample] = []
    /// Samples within this many seconds are merged.
    private var resolution = 0.0

    mutating func add(_ sample: ReplayReport.Sample) {
        guard let last = samples.last, sample.time <= last.time + resolution else {
            samples.append(sample)
            if samples.count == Self.limit { coarsen(to: 4 * sample.time / Double(Self.limit)) }
            return
        }
        var mergedSample = sample
        mergedSample.time = last.time
        mergedSample.waiting = resolution > 0 ? max(last.waiting, sample.waiting) : sample.waiting
        samples[samples.count - 1] = mergedSample
    }

    private mutating func coarsen(to seconds: Double) {
        let all = samples
        samples = []
        resolution = seconds
        for sample in all { add(sample) }
    }
}
