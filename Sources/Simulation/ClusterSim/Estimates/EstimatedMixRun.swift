import JobModel
import QoS

/// Runs jobs that declare a deadline but no CPU time, on a node with a job that would use all vCPUs.
///
/// The estimator, admission and the QoS controller are real.
struct EstimatedMixRun {
    /// What is known and measured of one job.
    struct Job {
        let relativeDeadline: Duration
        var used = RunSample()
        var progress: ReportedProgress?
        var estimate: WorkEstimate?
        var isAdmitted = false
        /// Its run time at its last admission check.
        var lastCheck = Duration.zero
        /// The CPU seconds of its first estimate.
        var firstEstimateSeconds = 0.0
        /// The vCPU seconds that were allocated to it.
        var allocatedSeconds = 0.0
        /// The time from its submission until it was first at risk.
        var firstAlarm: Duration?

        var isLate: Bool { used.runTime > relativeDeadline }

        /// Adds the job's progress, estimate and admission status to the node's measurements.
        fileprivate func annotatedView(_ measured: JobView) -> JobView {
            var view = measured
            view.progress = progress
            view.runTime = used.runTime
            guard let estimate else { return view }
            view.estimate = estimate
            view.objective = .cpuTime(amount: estimate.cpuTime.expected, frame: relativeDeadline)
            view.unestimatedFrame = nil
            view.isUnadmitted = !isAdmitted
            return view
        }

        /// Updates the estimate if it has changed by more than 10 %, as the leader does.
        ///
        /// Returns whether the job needs a new admission check.
        fileprivate mutating func updateEstimate(earlierRuns: [RunSample]) -> Bool {
            var estimator = WorkEstimator()
            estimator.earlierRuns = earlierRuns
            estimator.used = used
            if let progress { estimator.setProgress(progress) }
            guard let latest = estimator.estimate else { return false }
            guard let stored = estimate?.cpuTime else {
                estimate = latest
                firstEstimateSeconds = latest.cpuTime.expected.inSeconds
                return true
            }
            let changes = [latest.cpuTime.expected / stored.expected - 1, latest.cpuTime.high / stored.high - 1]
            guard changes.contains(where: { abs($0) > 0.1 }) else {
                return !isAdmitted && used.runTime - lastCheck >= .seconds(30)
            }
            estimate = latest
            return !isAdmitted || changes.contains { $0 > 0 }
        }
    }

    static let capacity = 4.0
    /// The interval between the usage reports that a node sends to the leader, in seconds.
    private static let ledgerPeriod = 5

    let readsProgress: Bool
    let reportsPressure: Bool

    /// Runs one job of each program to its end.
    func run(_ mix: [SimulatedJob], of programs: [RepeatedProgram]) -> [Job] {
        let capacity = VCPUCount(Self.capacity)
        let work = mix.map(\.cpuSeconds)
        var jobs = mix.map { Job(relativeDeadline: $0.declared.unestimatedFrame ?? .zero) }
        var controller = QoSController()
        var node = NodeSimulator(capacity: Self.capacity)
        node.add(Self.competingJob, allocation: 0)
        var running: [(job: Int, resident: Int)] = []
        var second = 0
        while node.hostedJobs.count <= mix.count || !running.isEmpty {
            let now = Timestamp(seconds: Double(second))
            for index in mix.indices where mix[index].declared.submitted == now {
                running.append((index, node.hostedJobs.count))
                var job = mix[index]
                job.declared.reportsProgress = readsProgress
                node.add(job, allocation: 0)
            }
            var views = running.map { index, resident in
                let step: Double? = jobs[index].used.runTime > .zero ? 1 : nil
                return jobs[index].annotatedView(node.view(resident, step: step, reportsPressure: reportsPressure))
            }
            for (position, (index, _)) in running.enumerated()
            where second.isMultiple(of: Self.ledgerPeriod) || views[position].submitted == now {
                if jobs[index].updateEstimate(earlierRuns: programs[index].earlierRuns) {
                    jobs[index].lastCheck = jobs[index].used.runTime
                    let candidate = jobs[index].annotatedView(views[position])
                    let admitted = views.filter { $0.isUnadmitted == false && $0.id != candidate.id }
                    let answer = controller.admit(candidate, among: admitted, capacity: capacity, now: now)
                    jobs[index].isAdmitted = answer.verdict == .feasible
                }
                views[position] = jobs[index].annotatedView(views[position])
            }
            views.append(node.view(0, step: 1, reportsPressure: reportsPressure))
            let allocations = controller.decide(jobs: views, capacity: capacity, now: now)
            for (resident, decided) in zip(running.map(\.resident) + [0], allocations) {
                node.set(allocation: decided.allocation.rawValue, of: resident)
            }
            node.advance(1)
            second += 1
            for ((index, position), decided) in zip(running, allocations) {
                let resident = node.hostedJobs[position]
                record(resident, decided, at: node.time, in: &jobs[index])
                let fraction = programs[index].reportedFraction(done: resident.consumed / work[index])
                guard readsProgress, fraction > 0 else { continue }
                let used = jobs[index].used
                let point = ReportedProgress.Point(fraction: fraction, cpuTime: used.cpuTime, runTime: used.runTime)
                jobs[index].progress = jobs[index].progress?.adding(point) ?? ReportedProgress(point)
            }
            running.removeAll { node.hostedJobs[$0.resident].ended != nil }
        }
        return jobs
    }

    private func record(
        _ resident: NodeSimulator.HostedJob,
        _ decided: JobAllocation,
        at time: Double,
        in job: inout Job
    ) {
        if decided.condition == .atRisk, job.firstAlarm == nil { job.firstAlarm = job.used.runTime }
        let runTime = (resident.ended ?? time) - resident.job.declared.submitted.seconds
        job.allocatedSeconds += resident.allocation * (runTime - job.used.runTime.inSeconds)
        job.used.runTime = .seconds(runTime)
        job.used.cpuTime = .seconds(resident.consumed)
        guard resident.stepStallSeconds == 0, resident.stepUsage > 0 else { return }
        let threads = VCPUCount(max(1, (resident.stepUsage - 0.2).rounded(.up)))
        job.used.parallelism = max(job.used.parallelism ?? .zero, threads)
    }

    private static var competingJob: SimulatedJob {
        var view = JobView(id: JobID(rawValue: "greedy"), submitted: .epoch)
        view.parallelism = VCPUCount(capacity)
        return SimulatedJob(declared: view, segments: [.compute(cpuSeconds: 1e7, width: capacity)])
    }
}
