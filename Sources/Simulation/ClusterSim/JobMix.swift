import JobModel
import QoS

/// A random set of jobs for one node, constructed so that some schedule meets every deadline.
package struct JobMix: Sendable {
    /// The seed that generated the mix.
    package let seed: UInt64
    /// vCPUs of the node.
    package let capacity: Double
    package let jobs: [SimulatedJob]
    /// Whether the node's kernel reports CPU pressure (PSI).
    package let reportsPressure: Bool

    /// The parameters of the generator.
    package struct Shape: Sendable, Equatable {
        /// vCPUs of the node.
        package var capacity = 2.0
        /// The exact number of jobs with a deadline in each mix.
        package var deadlineJobs = 10
        /// The maximum number of best-effort jobs, each of which would use the whole node.
        package var greedyNeighbours = 2
        /// Actual work is the declared work times `1 - error ... 1 + error`.
        package var estimateError = 0.5
        /// Fraction of the jobs that are iterative.
        package var iterativeFraction = 0.3
        /// Fraction of the jobs that arrive while others run.
        package var lateArrivalFraction = 0.5
        /// Fraction of the batch jobs that have serial parts or wait between computing.
        package var unevenFraction = 0.4
        /// CPU seconds of one job.
        package var work = 60.0...600.0
        /// The range of a deadline's slack, as a fraction of the time that the job takes in a known feasible schedule.
        package var slack = 0.05...0.6

        /// The default parameters, which were used for the published measurements.
        package init() {}
    }

    /// Generates the mix for a seed.
    ///
    /// The jobs' true behaviour is drawn first. They are then run under strict random priorities (the witness
    /// schedule), and each deadline is set a random time after the job's end there. The mix is therefore always
    /// feasible.
    package init(seed: UInt64, shape: Shape = Shape()) {
        self.seed = seed
        capacity = shape.capacity
        var generator = SeededGenerator(seed: seed)
        reportsPressure = generator.unit() < 0.5
        let meanSlack = generator.between(shape.slack)
        let horizon = Double(shape.deadlineJobs) * (shape.work.lowerBound + shape.work.upperBound) / 2 / shape.capacity
        var generatedJobs: [SimulatedJob] = []
        for number in 0..<shape.deadlineJobs {
            let arrival =
                generator.unit() < shape.lateArrivalFraction ? (generator.unit() * 0.6 * horizon).rounded() : 0
            let isIterative = generator.unit() < shape.iterativeFraction
            generatedJobs.append(
                isIterative
                    ? Self.randomIterativeJob(number, arrival, shape, &generator)
                    : Self.randomBatchJob(number, arrival, shape, &generator)
            )
        }
        let ends = Self.feasibleEndTimes(generatedJobs, capacity: shape.capacity, &generator)
        for index in generatedJobs.indices {
            let arrival = generatedJobs[index].declared.submitted.seconds
            let slack = meanSlack * (0.5 + generator.unit())
            let frame = ((ends[index] - arrival) * (1 + slack)).rounded(.up) + 5
            generatedJobs[index].declared.objective = generatedJobs[index].declared.objective?.withDeadline(
                .seconds(frame)
            )
        }
        let neighbours = Int(generator.unit() * Double(shape.greedyNeighbours + 1))
        for number in 0..<neighbours {
            var view = JobView(
                id: JobID(rawValue: "greedy-\(number)"),
                submitted: Timestamp(seconds: (generator.unit() * 0.3 * horizon).rounded())
            )
            view.parallelism = VCPUCount(shape.capacity)
            generatedJobs.append(
                SimulatedJob(declared: view, segments: [.compute(cpuSeconds: 1e7, width: shape.capacity)])
            )
        }
        jobs = generatedJobs
    }

    private static func randomBatchJob(
        _ number: Int,
        _ arrival: Double,
        _ shape: Shape,
        _ generator: inout SeededGenerator
    ) -> SimulatedJob {
        let work = generator.between(shape.work)
        let width = generator.unit() < 0.5 ? 1.0 : shape.capacity
        var view = JobView(id: JobID(rawValue: "batch-\(number)"), submitted: Timestamp(seconds: arrival))
        view.parallelism = VCPUCount(width)
        let declared = work / (1 - shape.estimateError + 2 * shape.estimateError * generator.unit())
        view.objective = .cpuTime(amount: .seconds(declared), frame: .zero)
        let kind = generator.unit()
        if kind >= shape.unevenFraction {
            return SimulatedJob(declared: view, segments: [.compute(cpuSeconds: work, width: width)])
        }
        var segments: [SimulatedJob.Segment] = []
        let parts = 3 + Int(generator.unit() * 6)
        for _ in 0..<parts {
            let part = work / Double(parts)
            if kind < shape.unevenFraction / 2 {
                let serial = generator.unit() * 0.4
                segments.append(.compute(cpuSeconds: part * serial, width: 1))
                segments.append(.compute(cpuSeconds: part * (1 - serial), width: width))
            } else {
                segments.append(.compute(cpuSeconds: part, width: width))
                segments.append(.wait(seconds: generator.unit() * 0.15 * part / width))
            }
        }
        return SimulatedJob(declared: view, segments: segments)
    }

    private static func randomIterativeJob(
        _ number: Int,
        _ arrival: Double,
        _ shape: Shape,
        _ generator: inout SeededGenerator
    ) -> SimulatedJob {
        let work = generator.between(shape.work)
        let count = 3 + Int(generator.unit() * 8)
        let width = generator.unit() < 0.5 ? 1.0 : shape.capacity
        let serial = width == 1 ? 1 : 0.1 + 0.4 * generator.unit()
        let overhead = 2 + generator.unit() * 10
        var view = JobView(id: JobID(rawValue: "iterative-\(number)"), submitted: Timestamp(seconds: arrival))
        view.parallelism = VCPUCount(width)
        let iterationWork = work / Double(count)
        let expected = iterationWork / (1 - shape.estimateError + 2 * shape.estimateError * generator.unit())
        view.objective = .iterations(
            count: count,
            expected: .seconds(expected),
            startOverhead: .seconds(overhead),
            deadline: .zero
        )
        var segments: [SimulatedJob.Segment] = []
        for _ in 0..<count {
            segments.append(.wait(seconds: overhead * (0.6 + 0.4 * generator.unit())))
            segments.append(.iterationBegins)
            segments.append(.compute(cpuSeconds: iterationWork * serial, width: 1))
            segments.append(.compute(cpuSeconds: iterationWork * (1 - serial), width: width))
            segments.append(.iterationEnds)
        }
        return SimulatedJob(declared: view, segments: segments)
    }

    /// When each job ends under strict random priorities.
    static func feasibleEndTimes(
        _ jobs: [SimulatedJob],
        capacity: Double,
        _ generator: inout SeededGenerator
    ) -> [Double] {
        var node = NodeSimulator(capacity: capacity)
        let order = jobs.indices.sorted { (jobs[$0].declared.submitted, $0) < (jobs[$1].declared.submitted, $1) }
        var ranks = Array(jobs.indices)
        ranks.shuffle(using: &generator)
        var ends = [Double](repeating: 0, count: jobs.count)
        var arrived: [Int] = []
        while arrived.count < jobs.count || node.hostedJobs.contains(where: { $0.ended == nil }) {
            while arrived.count < jobs.count, jobs[order[arrived.count]].declared.submitted.seconds <= node.time {
                let index = order[arrived.count]
                // Weights that differ by a factor of 20 only approximate priorities, which suffices: any schedule
                // proves feasibility.
                var share = capacity
                for _ in 0..<min(3, ranks[index]) { share /= 20 }
                node.add(jobs[index], allocation: share)
                arrived.append(index)
            }
            node.advance(1)
        }
        for (position, index) in arrived.enumerated() { ends[index] = node.hostedJobs[position].ended ?? node.time }
        return ends
    }
}

extension SeededGenerator {
    mutating func between(_ range: ClosedRange<Double>) -> Double {
        range.lowerBound + unit() * (range.upperBound - range.lowerBound)
    }
}

extension JobSpecification.Objective {
    /// The same objective with a different deadline.
    func withDeadline(_ time: Duration) -> Self {
        switch self {
        case .cpuTime(let amount, _): .cpuTime(amount: amount, frame: time)
        case .deadline: .deadline(frame: time)
        case .iterations(let count, let expected, let startOverhead, _):
            .iterations(count: count, expected: expected, startOverhead: startOverhead, deadline: time)
        }
    }
}
