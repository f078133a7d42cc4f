package import JobModel
package import QoS

/// The result for one job of a run.
package struct JobResult: Sendable, Equatable, Codable {
    package var job: JobID
    /// The deadline, in seconds after submission.
    package var frame: Double
    /// The end time in seconds after submission; nil if the job had not ended when the run was over.
    package var ended: Double?
    /// Whether it ended after its deadline, or not at all.
    package var isMissed: Bool
    /// The declared CPU time, which is all that the controller knows unless the run gives it the actual work.
    package var declaredCPUSeconds: Double
    /// The actual work.
    package var actualCPUSeconds: Double
}

/// The measurements of one run.
package struct MixResult: Sendable, Equatable, Codable {
    /// The seed of the mix.
    package var seed: UInt64
    package var policy: JobSpecification.Policy
    package var jobs: [JobResult]
    /// vCPU seconds guaranteed to jobs with deadlines while they ran.
    package var reserved: Double
    /// The CPU seconds that those jobs used, which is what a perfect oracle would have reserved.
    package var used: Double
    /// vCPU seconds that nobody used although a job with a deadline could have.
    package var wasted: Double
    /// vCPU seconds that were guaranteed to nobody although jobs could have used them.
    package var unassigned: Double
    /// Capacity times length of the run.
    package var offered: Double
    /// CPU seconds that best-effort jobs got.
    package var bestEffort: Double
    /// The number of history events that the controller reported.
    package var decisions: Int

    /// Deadlines missed.
    package var misses: Int { jobs.count(where: \.isMissed) }
}

/// Runs a mix of jobs on one simulated node, calling the real QoS controller once per virtual second.
package struct MixRun: Sendable {
    /// The jobs to run, all of which use `policy`.
    package var mix: JobMix
    package var policy: JobSpecification.Policy
    package var configuration: QoSConfiguration
    /// Whether the policy is given the actual work, which shows how many misses come from wrong estimates.
    package var knowsActualWork = false

    /// A run with the default configuration.
    package init(
        mix: JobMix,
        policy: JobSpecification.Policy,
        configuration: QoSConfiguration = QoSConfiguration()
    ) {
        self.mix = mix
        self.policy = policy
        self.configuration = configuration
    }

    /// Runs until every job with a deadline has ended or every deadline has passed.
    ///
    /// `watch` sees each second's allocations.
    package func result(watch: (Double, [JobView], [JobAllocation]) -> Void = { _, _, _ in }) -> MixResult {
        var configuration = configuration
        if knowsActualWork {
            configuration.workUncertainty = 0.02
            configuration.overrunReserve = 0.02
        }
        var controller = QoSController(configuration: configuration)
        var node = NodeSimulator(capacity: mix.capacity)
        let jobs = mix.jobs.map(prepared).sorted {
            ($0.declared.submitted, $0.declared.id) < ($1.declared.submitted, $1.declared.id)
        }
        let lastDeadline = jobs.compactMap { $0.declared.deadline?.seconds }.max() ?? 0
        var result = MixResult(
            seed: mix.seed,
            policy: policy,
            jobs: [],
            reserved: 0,
            used: 0,
            wasted: 0,
            unassigned: 0,
            offered: 0,
            bestEffort: 0,
            decisions: 0
        )
        var isStarted = false
        while node.time < lastDeadline {
            while node.hostedJobs.count < jobs.count,
                jobs[node.hostedJobs.count].declared.submitted.seconds <= node.time
            {
                node.add(jobs[node.hostedJobs.count], allocation: policy == .paper ? configuration.paperStart : 0)
            }
            if node.hostedJobs.count == jobs.count,
                node.hostedJobs.allSatisfy({ $0.ended != nil || $0.job.declared.objective == nil })
            {
                break
            }
            let active = node.hostedJobs.indices.filter { node.hostedJobs[$0].ended == nil }
            let views = active.map { node.view($0, step: isStarted ? 1 : nil, reportsPressure: mix.reportsPressure) }
            let allocations = controller.decide(
                jobs: views,
                capacity: VCPUCount(mix.capacity),
                now: Timestamp(seconds: node.time)
            )
            var assigned = 0.0
            var usable = 0.0
            for (index, allocation) in zip(active, allocations) {
                node.set(allocation: allocation.allocation.rawValue, of: index)
                result.decisions += allocation.decisions.count
                assigned += allocation.allocation.rawValue
                usable += node.hostedJobs[index].job.declared.parallelism.rawValue
            }
            watch(node.time, views, allocations)
            let before = active.map { node.hostedJobs[$0].consumed }
            node.advance(1)
            isStarted = true
            for (position, index) in active.enumerated() {
                let resident = node.hostedJobs[index]
                let activeSeconds = (resident.ended ?? node.time) - (node.time - 1)
                if resident.job.declared.objective == nil {
                    result.bestEffort += resident.consumed - before[position]
                } else {
                    result.reserved += resident.allocation * activeSeconds
                    result.used += resident.consumed - before[position]
                }
            }
            result.wasted += node.stepWasted
            result.unassigned += max(0, min(mix.capacity, usable) - assigned)
            result.offered += mix.capacity
        }
        result.jobs = jobs.enumerated().compactMap { index, job in
            guard let deadline = job.declared.deadline else { return nil }
            let ended = index < node.hostedJobs.count ? node.hostedJobs[index].ended : nil
            return JobResult(
                job: job.declared.id,
                frame: (deadline - job.declared.submitted).inSeconds,
                ended: ended.map { $0 - job.declared.submitted.seconds },
                isMissed: ended.map { $0 > deadline.seconds } ?? true,
                declaredCPUSeconds: job.declared.declaredCPUSeconds,
                actualCPUSeconds: job.cpuSeconds
            )
        }
        return result
    }

    private func prepared(_ job: SimulatedJob) -> SimulatedJob {
        var job = job
        job.declared.policy = policy
        guard knowsActualWork else { return job }
        switch job.declared.objective {
        case .cpuTime(_, let frame):
            job.declared.objective = .cpuTime(amount: .seconds(job.cpuSeconds), frame: frame)
        case .iterations(let count, _, let startOverhead, let deadline):
            job.declared.objective = .iterations(
                count: count,
                expected: .seconds(job.cpuSeconds / Double(count)),
                startOverhead: startOverhead,
                deadline: deadline
            )
        case .deadline, nil: break
        }
        return job
    }
}

extension JobView {
    /// The job's declared work.
    var declaredCPUSeconds: Double {
        switch objective {
        case .cpuTime(let amount, _): amount.inSeconds
        case .iterations(let count, let expected, _, _): Double(count) * expected.inSeconds
        case .deadline, nil: 0
        }
    }
}
