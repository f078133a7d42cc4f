package import JobModel
package import ClusterState
import Placement

/// The real state and scheduler on simulated GPUs, whose jobs slow each other down.
///
/// The slowdown is an assumption, not a measurement: see ``slowdown(of:)``.
package struct GPUSimulation: Sendable {
    /// A job on one GPU; times are seconds.
    package struct Job: Sendable {
        var submitted: Double
        /// Its run time alone on a device.
        var runSeconds: Double
        /// The GPU memory requested, or nil for a whole device.
        var share: ByteCount?
        /// The fraction of its run time in which it keeps the device busy.
        var busyFraction: Double
        var account: String
    }

    /// The results of a run, with times in seconds.
    package struct Report: Sendable {
        /// When the last job ended.
        package var end = 0.0
        /// The mean time from submission to start.
        package var meanWait = 0.0
        /// The mean time from submission to end.
        package var meanResponse = 0.0
        /// The mean response time of the jobs that need a whole device; nil if there are none.
        package var meanWholeGPUResponse: Double?
        /// The mean ratio of a job's run time to its run time on an unshared device.
        package var slowdown = 0.0
    }

    private struct Run {
        var number: Int
        var device: [String]
        var start: Double
        /// The remaining seconds if the job had the device alone.
        var remainingSeconds: Double
    }

    /// The maximum number of jobs in a run.
    package static let jobLimit = 10_000

    private let overhead: Double
    private var cluster: QueueSimulation
    private var runs: [Run] = []

    /// Creates a cluster of nodes with one GPU each, and enough CPU and memory that only GPUs limit placement.
    package init(gpus: Int, memory: ByteCount, overhead: Double) throws(Refusal) {
        self.overhead = overhead
        cluster = try QueueSimulation(
            classes: Array(repeating: "gpu", count: gpus),
            vcpus: 64,
            memory: .gibibytes(512),
            gpus: GPUDevice.planned(1, of: GPUKind(memory: memory))
        )
    }

    /// The factor by which jobs that time-slice one GPU slow down.
    ///
    /// They slow down once their combined demand exceeds the device's time, and context switches add overhead.
    func slowdown(of jobs: [Job]) -> Double {
        let busy: Double = jobs.reduce(0) { $0 + $1.busyFraction }
        return jobs.count > 1 ? max(1, busy) * (1 + overhead) : 1
    }

    /// Runs jobs that are sorted by submission; without `shares` each takes a whole device.
    package consuming func run(_ jobs: [Job], shares: Bool) throws(Refusal) -> Report {
        var report = Report()
        var submitted = 0
        var ended = 0
        let count = Double(jobs.count)
        let largeCount = Double(jobs.count { $0.share == nil })
        while ended < jobs.count {
            while submitted < jobs.count, jobs[submitted].submitted <= cluster.seconds {
                try submit(jobs[submitted], number: submitted, shares: shares)
                submitted += 1
            }
            try start(jobs)
            let next = submitted < jobs.count ? jobs[submitted].submitted : .infinity
            for run in try advance(jobs, until: next) {
                let job = jobs[run.number]
                let response = cluster.seconds - job.submitted
                report.meanWait += (run.start - job.submitted) / count
                report.meanResponse += response / count
                report.slowdown += (cluster.seconds - run.start) / job.runSeconds / count
                if job.share == nil {
                    report.meanWholeGPUResponse = (report.meanWholeGPUResponse ?? 0) + response / largeCount
                }
                ended += 1
            }
        }
        report.end = cluster.seconds
        return report
    }

    private mutating func submit(_ job: Job, number: Int, shares: Bool) throws(Refusal) {
        var specification = JobSpecification(name: "\(number)", kind: .batch, image: .rootFolder(path: "/r"))
        specification.resources.gpus = 1
        if shares, let share = job.share { specification.resources.shareGPU(share) }
        specification.scheduling.account = AccountID(rawValue: job.account)
        // The job's run time depends on the other jobs on its GPU, so `advance` ends it instead of the queue
        // simulation.
        try cluster.submit(specification, by: UserID(rawValue: job.account), runs: .infinity)
    }

    private mutating func start(_ jobs: [Job]) throws(Refusal) {
        let known = cluster.starts.count
        try cluster.scheduleAll()
        for (name, node, seconds) in cluster.starts[known...] {
            guard let number = Int(name), let gpus = cluster.state.job(JobID(rawValue: name))?.gpus(on: node) else {
                continue
            }
            runs.append(
                Run(
                    number: number,
                    device: [node.rawValue] + gpus.ids,
                    start: seconds,
                    remainingSeconds: jobs[number].runSeconds
                )
            )
        }
    }

    /// Advances to the next job end, or to `limit` if that is earlier, and returns the runs that have ended.
    private mutating func advance(_ jobs: [Job], until limit: Double) throws(Refusal) -> [Run] {
        let byDevice = Dictionary(grouping: runs, by: \.device).mapValues { slowdown(of: $0.map { jobs[$0.number] }) }
        let factors: [Double] = runs.map { byDevice[$0.device] ?? 1 }
        let rest: Double = zip(runs, factors).map { $0.remainingSeconds * $1 }.min() ?? .infinity
        let next = min(limit, cluster.seconds + rest)
        guard next < 1e9 else {
            throw Refusal(.invalid, "A job never ends. Give the GPUs at least the memory of its share.")
        }
        for index in runs.indices { runs[index].remainingSeconds -= (next - cluster.seconds) / factors[index] }
        try cluster.run(until: next)
        let ended = runs.filter { $0.remainingSeconds < 1e-6 }
        runs.removeAll { $0.remainingSeconds < 1e-6 }
        for run in ended {
            let id = JobID(rawValue: "\(run.number)")
            let first = Incarnation(rawValue: 1)
            try cluster.apply(
                .job(.exited(job: id, incarnation: first, exit: .exited(code: 0), consumed: nil, time: cluster.now))
            )
        }
        return ended
    }
}

extension GPUSimulation {
    /// The single-GPU jobs of a trace, with `share` as their default GPU memory request.
    package static func jobs(of trace: JobTrace, share: ByteCount?, busy: Double) -> [Job] {
        trace.jobs.filter { $0.gpus == 1 || $0.gpuShare != nil }.map {
            Job(
                submitted: $0.submitted ?? 0,
                runSeconds: max(0.001, $0.runSeconds),
                share: $0.gpuShare ?? share,
                busyFraction: busy,
                account: "u" + $0.account
            )
        }
    }

    /// Generates jobs of two accounts that would keep the GPUs 90 % occupied if no GPU were shared.
    ///
    /// Four in five are small: 2.5 to 20 % of the memory for 1 to 9 min. The others need a device for 5 to 25 min.
    package static func mix(count: Int, gpus: Int, memory: ByteCount, busy: Double, seed: UInt64) -> [Job] {
        var random = SeededGenerator(seed: seed)
        var time = 0.0
        func randomBelow(_ bound: UInt64) -> Int64 { Int64(random.next() % bound) }
        // The mean run time of this mix is 420 s.
        let meanGap = 420 / (0.9 * Double(gpus))
        return (0..<count).map { _ in
            time += meanGap * Double(randomBelow(2001)) / 1000
            var job = Job(
                submitted: time,
                runSeconds: Double(300 + randomBelow(1201)),
                busyFraction: 1,
                account: "u\(randomBelow(2))"
            )
            guard randomBelow(5) > 0 else { return job }
            job.runSeconds = Double(60 + randomBelow(481))
            job.busyFraction = busy
            job.share = ByteCount(rawValue: (memory.rawValue / 40) << randomBelow(4))
            return job
        }
    }
}
