package import JobModel
package import ControlMessages

/// A job's latest resource samples and the CPU policy's latest decision, which are not replicated.
package struct JobRuntimeStatus: Sendable, Equatable {
    /// Progress towards the objective: `ontime`, `overprogress`, `underprogress`, `atrisk`, or empty if unknown.
    package var condition = ""
    /// The guaranteed vCPUs; newer than the value in the job's record.
    package var allocation: VCPUCount = .zero
    /// The CPU time that the job should have had by now to meet its objective.
    package var targetCPUTime: Duration?
    package var predictedEnd: Timestamp?
    /// vCPUs in use over the last samples.
    package var usage: VCPUCount = .zero
    package var memory: ByteCount = .zero
    package var memoryPeak: ByteCount = .zero
    package var throttledTime: Duration = .zero
    /// The fraction of the last ten seconds in which some task waited for CPU (PSI); nil if the kernel lacks it.
    package var cpuPressure: Double?
    /// The total CPU time; newer than the ledger in the job's record.
    package var consumedCPUTime: Duration?
    /// The speed-up model of an iteration: its serial seconds, and the CPU seconds that run in parallel.
    package var speed: (fixedSeconds: Double, divisibleSeconds: Double, iterations: Int)?
    package var gpus: [WireDeviceUse] = []

    init() {}

    /// Reads the status that another node has reported.
    package init(_ summary: WireJobSummary) {
        // The numbers come from another node, so they are not trusted.
        func bounded(_ number: Double) -> Double { number.isFinite ? min(max(number, 0), 9e9) : 0 }
        let desired = bounded(summary.desiredCpuSeconds)
        let end = bounded(summary.predictedEndUnixSeconds)
        condition = summary.condition
        allocation = VCPUCount(bounded(summary.allocationVcpus))
        self.targetCPUTime = desired > 0 ? .seconds(desired) : nil
        predictedEnd = end > 0 ? Timestamp(seconds: end) : nil
        usage = VCPUCount(bounded(summary.usageVcpus))
        memory = ByteCount(rawValue: Int64(clamping: summary.memoryBytes))
        consumedCPUTime = .seconds(bounded(summary.consumedCpuSeconds))
        gpus = summary.gpuUse.prefix(4096).map { reported in
            var use = reported
            use.utilization = reported.utilization >= 0 ? min(reported.utilization, 1) : -1
            use.idleSeconds = bounded(reported.idleSeconds)
            return use
        }
    }

    package static func == (left: JobRuntimeStatus, right: JobRuntimeStatus) -> Bool {
        left.condition == right.condition && left.targetCPUTime == right.targetCPUTime
            && left.predictedEnd == right.predictedEnd
            && left.usage == right.usage && left.memory == right.memory && left.consumedCPUTime == right.consumedCPUTime
            && left.gpus == right.gpus
    }
}
