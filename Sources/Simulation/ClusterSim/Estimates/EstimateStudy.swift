import JobModel
import QoS

/// Measures how well deadlines work for jobs whose CPU time is estimated instead of declared.
///
/// It reports the missed deadlines, the CPU time reserved, and how early a late job is flagged. A mix is a set of jobs
/// that share one node.
package struct EstimateStudy: Sendable, Encodable, Equatable {
    /// What the estimator knows about the jobs.
    package enum Evidence: String, Sendable, Encodable, CaseIterable {
        /// Two or more earlier runs.
        case history
        /// The progress of a first run.
        case progress
    }

    /// What goes wrong in a run after its deadline was chosen.
    package enum Fault: String, Sendable, CaseIterable {
        case slowInput, oneThread, hang, moreWork
    }

    /// How often something happened.
    package struct Tally: Sendable, Encodable, Equatable {
        /// The cases in which it happened.
        package private(set) var count = 0
        /// All cases.
        package private(set) var total = 0

        /// The fraction of all cases; 0 without any.
        package var rate: Double { Double(count) / Double(max(1, total)) }

        mutating func add(_ hasHappened: Bool) {
            count += hasHappened ? 1 : 0
            total += 1
        }
    }

    /// The largest relative deviation from the mean run time in the bundled traces, whose audio tasks take 15 to 20 s.
    package static let variationOfTraces = 2.5 / 17.5

    package let evidence: Evidence
    /// Missed deadlines in the mixes without a fault, including deadlines that were not admitted.
    package private(set) var missed = Tally()
    /// The CPU seconds used by the jobs of the fault-free mixes.
    package private(set) var used = 0.0
    /// The vCPU seconds allocated to the jobs of the fault-free mixes.
    package private(set) var reserved = 0.0
    /// The sum of those jobs' first CPU time estimates, in seconds, on which admission is based.
    package private(set) var booked = 0.0
    /// How many late jobs were flagged as at risk in the first half of the time until their deadline.
    package private(set) var warned = Tally()
    /// Like `warned`, but by the name of the job's fault, or `none`.
    package private(set) var warnedByFault: [String: Tally] = [:]
    /// How many jobs that met their deadline were flagged as at risk at some point.
    package private(set) var falseAlarms = Tally()

    /// Runs six programs per seed in four feasible mixes, and then repeats each mix with one injected fault.
    ///
    /// A run takes the program's usual time multiplied by `1 - variation ... 1 + variation`.
    package init(evidence: Evidence, seeds: Range<UInt64>, variation: Double = variationOfTraces) {
        self.evidence = evidence
        for seed in seeds { add(seed: seed, variation: variation) }
    }

    private mutating func add(seed: UInt64, variation: Double) {
        var random = SeededGenerator(seed: seed)
        var programs = (0..<6).map { RepeatedProgram(name: "program-\($0)", &random) }
        let node = EstimatedMixRun(readsProgress: evidence == .progress, reportsPressure: seed.isMultiple(of: 2))
        let learning: [Fault?] = evidence == .history ? [nil, nil] : []
        for fault in learning + Fault.allCases.map(Optional.some) {
            var jobs = Self.feasibleMix(of: programs, variation: variation, &random)
            let results = node.run(jobs, of: programs)
            if let fault {
                for result in results {
                    missed.add(result.isLate)
                    used += result.used.cpuTime.inSeconds
                    reserved += result.allocatedSeconds
                    booked += result.firstEstimateSeconds
                    countAlarm(result, fault: nil)
                }
                let victim = Int(random.unit() * Double(jobs.count))
                let seconds = results[victim].relativeDeadline.inSeconds * random.between(1.1...2)
                jobs[victim] = programs[victim].withFault(jobs[victim], by: fault, seconds: seconds)
                for (index, result) in node.run(jobs, of: programs).enumerated() {
                    countAlarm(result, fault: index == victim ? fault : nil)
                }
            }
            guard evidence == .history else { continue }
            for index in programs.indices { programs[index].earlierRuns.append(results[index].used) }
        }
    }

    private mutating func countAlarm(_ result: EstimatedMixRun.Job, fault: Fault?) {
        guard result.isLate else { return falseAlarms.add(result.firstAlarm != nil) }
        let isEarly = result.firstAlarm.map { $0 < result.relativeDeadline / 2 } ?? false
        warned.add(isEarly)
        warnedByFault[fault?.rawValue ?? "none", default: Tally()].add(isEarly)
    }

    /// One run of each program, with deadlines that are set as in ``JobMix``.
    private static func feasibleMix(
        of programs: [RepeatedProgram],
        variation: Double,
        _ random: inout SeededGenerator
    ) -> [SimulatedJob] {
        var jobs = programs.map {
            let factor = 1 + random.between(-variation...variation)
            return $0.run(factor: factor, arrival: random.unit() < 0.5 ? 0 : random.between(0...400).rounded())
        }
        let ends = JobMix.feasibleEndTimes(jobs, capacity: EstimatedMixRun.capacity, &random)
        let meanSlack = random.between(JobMix.Shape().slack)
        for index in jobs.indices {
            let needed = ends[index] - jobs[index].declared.submitted.seconds
            let slack = meanSlack * (0.5 + random.unit())
            jobs[index].declared.unestimatedFrame = .seconds((needed * (1 + slack)).rounded(.up) + 5)
        }
        return jobs
    }
}
