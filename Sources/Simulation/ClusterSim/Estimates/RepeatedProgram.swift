import JobModel
import QoS

/// A program that is run repeatedly, with a deadline but without a declared CPU time.
struct RepeatedProgram {
    /// Run times in the shipped traces: an audio task, a small imaging job and a Spark job.
    private static let runTimes = [17.5, 240, 240, 660]

    private let name: String
    private let runTime: Double
    private let cpus: Double
    private let threads: Double
    /// The fraction of its run time in which it reads input before it computes.
    private let inputFraction: Double
    /// The fraction of each step in which it waits.
    private let waitFraction: Double
    private let steps: Int
    /// The fraction by which the first steps take less CPU time than the mean, and the last steps take more.
    private let skew: Double
    var earlierRuns: [RunSample] = []

    init(name: String, _ random: inout SeededGenerator) {
        self.name = name
        runTime = Self.runTimes[Int(random.unit() * Double(Self.runTimes.count))]
        cpus = random.unit() < 0.3 ? 1 : 2
        threads = random.unit() < 0.3 ? 1 : cpus
        inputFraction = random.unit() < 0.3 ? random.between(0...0.1) : 0
        waitFraction = random.unit() < 0.3 ? random.between(0.1...0.6) : 0
        steps = Int(random.between(20...100))
        skew = random.between(-0.15...0.15)
    }

    /// A run that takes `factor` times the usual time.
    func run(factor: Double, arrival: Double) -> SimulatedJob {
        var view = JobView(id: JobID(rawValue: name), submitted: Timestamp(seconds: arrival))
        view.parallelism = VCPUCount(cpus)
        let step = factor * runTime * (1 - inputFraction) / Double(steps)
        var segments: [SimulatedJob.Segment] = [.wait(seconds: factor * runTime * inputFraction)]
        for _ in 0..<steps {
            segments.append(.wait(seconds: step * waitFraction))
            segments.append(.compute(cpuSeconds: step * (1 - waitFraction) * threads, width: threads))
        }
        return SimulatedJob(declared: view, segments: segments)
    }

    /// Injects a fault into a run; `slowInput` and `moreWork` stretch the run to `seconds` on an idle node.
    func withFault(_ job: SimulatedJob, by fault: EstimateStudy.Fault, seconds: Double) -> SimulatedJob {
        var result = job
        switch fault {
        case .moreWork:
            result.segments = run(factor: seconds / runTime, arrival: 0).segments
        case .hang:
            result.segments.insert(.wait(seconds: seconds), at: job.segments.count / 5)
        case .slowInput:
            let wait = (seconds - job.cpuSeconds / threads) / Double(steps + 1)
            result.segments = job.segments.map { if case .wait = $0 { .wait(seconds: wait) } else { $0 } }
        case .oneThread:
            result.segments = job.segments.map {
                if case .compute(let work, _) = $0 { .compute(cpuSeconds: work, width: 1) } else { $0 }
            }
        }
        return result
    }

    /// The progress that the program reports once it has used the fraction `done` of its CPU time.
    func reportedFraction(done: Double) -> Double {
        let exact = done + skew * done * (1 - done)
        return min(1, (exact * Double(steps) + 1e-6).rounded(.down) / Double(steps))
    }
}
