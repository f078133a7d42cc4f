import JobModel
import ClusterState
import CoreMetrics
import Logging
import Metrics
import QoS
import ResourceSamples
import Telemetry

// A job's CPU allocation and measured usage.
extension JobRunner {
    /// Writes the policy's allocation to the cgroup, and keeps its forecast.
    func apply(_ allocation: JobAllocation, to record: JobRecord, decidedAt began: ContinuousClock.Instant) {
        // The CPU policy now tracks how many vCPUs the job can use, so the runner's copy is no longer needed.
        usableVCPUs = nil
        resize(allocation, decidedAt: began)
        var current = runtimeStatus ?? JobRuntimeStatus()
        current.allocation = allocation.allocation
        current.condition = allocation.condition?.rawValue ?? ""
        current.targetCPUTime = allocation.desired
        current.predictedEnd = allocation.predictedEnd
        if let speed = allocation.speed, record.specification.kind == .iterative {
            current.speed = (speed.fixed, speed.divisible, record.progress.measuredIterations.count)
        }
        runtimeStatus = current
        measure(record)
    }

    private func resize(_ allocation: JobAllocation, decidedAt began: ContinuousClock.Instant) {
        guard let status = container, status.exit == nil else { return }
        guard status.allocation != allocation.allocation else {
            container?.allocationProblem = nil
            return
        }
        do {
            try host.setAllocation(allocation.allocation, of: status.key)
            container?.allocation = allocation.allocation
            container?.allocationProblem = nil
            metrics.resize.record(duration: began.duration(to: .now))
        } catch {
            container?.allocationProblem = "\(error)"
            logger.warning("job.resize.failed", metadata: ["container": "\(status.key)", "error": "\(error)"])
        }
    }

    /// Updates the job's runtime status and metrics from the newest samples.
    func measure(_ record: JobRecord) {
        guard var current = runtimeStatus else { return }
        current.consumedCPUTime = consumedCPUTime(record)
        current.usage = .zero
        current.memory = .zero
        current.cpuPressure = nil
        if let status = container, let last = status.recentSamples.last {
            if let first = status.recentSamples.first, status.recentSamples.count >= 2 {
                current.usage = last.usage(since: first) ?? .zero
            }
            // For a job whose memory limit can grow (`maxMemory`), the page cache does not count toward the limit.
            current.memory = record.specification.resources.maxMemory == nil ? last.memory : last.residentMemory
            current.memoryPeak = last.memoryPeak ?? last.memory
            current.throttledTime = last.throttledTime
            current.cpuPressure = last.cpuPressure.map { $0.some.tenSeconds / 100 }
        }
        runtimeStatus = current
        publishGPUUse(record)
        metrics.setJob(
            name: record.specification.name,
            user: record.submitter,
            allocation: current.allocation,
            usage: current.usage,
            consumed: current.consumedCPUTime ?? .zero,
            memory: current.memory,
            checkpointAge: record.newestSafeCheckpoint.map { max(.zero, now() - $0.taken) }
        )
    }

    /// The job's total CPU time, including the newest sample of its container.
    func consumedCPUTime(_ record: JobRecord) -> Duration {
        guard let status = container, status.key.incarnation == record.incarnation,
            let reading = status.recentSamples.last?.cpuTime
        else { return record.progress.ledger.total }
        return record.progress.ledger.endedContainersTime + max(reading, record.progress.ledger.current)
    }

    /// The job's reported progress, including a report that is not in the log yet.
    func progress(_ record: JobRecord) -> ReportedProgress? {
        guard container?.key.incarnation == record.incarnation else { return record.progress.reported }
        return container?.progress ?? record.progress.reported
    }

    /// Records the completed fraction that the container has most recently reported.
    func addProgress(_ fraction: Double, to record: JobRecord) {
        let known = progress(record)
        guard fraction != known?.fraction, let key = container?.key else { return }
        // The newest periodic sample may be a second old.
        let cpuTime =
            host.sample(key).map { record.progress.ledger.endedContainersTime + $0.cpuTime } ?? consumedCPUTime(record)
        let point = ReportedProgress.Point(fraction: fraction, cpuTime: cpuTime, runTime: record.runTime(at: now()))
        container?.progress = known?.adding(point) ?? ReportedProgress(point)
    }

    /// Adds a sample to the job's history.
    func recordSample(at moment: Timestamp) {
        guard let current = runtimeStatus else { return }
        controller.writer.add(
            JobSample(
                job: job,
                time: moment,
                consumed: current.consumedCPUTime ?? .zero,
                desired: current.targetCPUTime ?? .zero,
                allocation: current.allocation,
                usage: container?.usage ?? .zero,
                memory: current.memory
            )
        )
    }

    /// The container's new measurements, when a history write is due or the job has just reached its objective.
    func ledgerReading(_ record: JobRecord, isDue: Bool) -> LedgerReading? {
        guard isDue || hasJustMetObjective(record), let container, container.exit == nil,
            let reading = container.recentSamples.last?.cpuTime, record.incarnationStarted != nil
        else { return nil }
        let newProgress = container.progress == record.progress.reported ? nil : container.progress
        guard reading > record.progress.ledger.current || newProgress != nil else { return nil }
        let hasNewPeak = container.peak.merged(with: record.resources.peakUsage) != record.resources.peakUsage
        return LedgerReading(
            job: job,
            incarnation: container.key.incarnation,
            consumed: reading,
            progress: newProgress,
            peak: hasNewPeak ? container.peak : nil
        )
    }

    /// Whether the job has just received all the CPU time that its objective requests.
    ///
    /// That moment determines whether the job met its deadline.
    private func hasJustMetObjective(_ record: JobRecord) -> Bool {
        guard case .cpuTime(let amount, _) = record.specification.objective, consumedCPUTime(record) >= amount else {
            return false
        }
        return !exchange(&isObjectiveReported, with: true)
    }

    /// Removes the gauges of a job that has ended, and counts its end.
    func forgetRuntimeStatus(_ record: JobRecord) {
        guard runtimeStatus.take() != nil else { return }
        isObjectiveReported = false
        metrics.removeJob(name: record.specification.name, user: record.submitter)
        switch record.state {
        case .completed: metrics.jobsCompleted.increment()
        case .failed: metrics.jobsFailed.increment()
        default: break
        }
        switch record.finalDeadlineOutcome {
        case true?: metrics.deadlinesMet.increment()
        case false?: metrics.deadlinesMissed.increment()
        case nil: break
        }
    }
}
