package import JobModel
package import ControlMessages

/// What the agent knows of a job beyond its record: the last samples and the last word of the policy.
///
/// It is not replicated.
package struct JobRuntimeStatus: Sendable, Equatable {
    /// `ontime`, `overprogress`, `underprogress`, `atrisk`, or empty when there is nothing to say.
    package var condition = ""
    /// What the job is guaranteed, newer than the record's.
    package var allocation: VCPUCount = .zero
    /// CPU time that the objective asks for by now.
    package var desired: Duration?
    package var predictedEnd: Timestamp?
    /// vCPUs in use over the last samples.
    package var usage: VCPUCount = .zero
    package var memory: ByteCount = .zero
    package var memoryPeak: ByteCount = .zero
    package var throttled: Duration = .zero
    /// Share of the last ten seconds in which some task waited for CPU, 0...1; nil when the kernel does not tell.
    package var cpuPressure: Double?
    /// The ledger, newer than the record's.
    package var consumed: Duration?
    /// Seconds of an iteration on top of what CPUs shorten, and CPU seconds that they do.
    package var speed: (fixedSeconds: Double, divisibleSeconds: Double, iterations: Int)?
    package var gpus: [WireDeviceUse] = []

    init() {}

    /// What another node has told of a job that it has.
    package init(_ summary: WireJobSummary) {
        // Another machine's numbers: they may be anything.
        func bounded(_ number: Double) -> Double { number.isFinite ? min(max(number, 0), 9e9) : 0 }
        let desired = bounded(summary.desiredCpuSeconds)
        let end = bounded(summary.predictedEndUnixSeconds)
        condition = summary.condition
        allocation = VCPUCount(bounded(summary.allocationVcpus))
        self.desired = desired > 0 ? .seconds(desired) : nil
        predictedEnd = end > 0 ? Timestamp(seconds: end) : nil
        usage = VCPUCount(bounded(summary.usageVcpus))
        memory = ByteCount(rawValue: Int64(clamping: summary.memoryBytes))
        consumed = .seconds(bounded(summary.consumedCpuSeconds))
        gpus = summary.gpuUse.prefix(4096).map { reported in
            var use = reported
            use.utilization = reported.utilization >= 0 ? min(reported.utilization, 1) : -1
            use.idleSeconds = bounded(reported.idleSeconds)
            return use
        }
    }

    package static func == (left: JobRuntimeStatus, right: JobRuntimeStatus) -> Bool {
        left.condition == right.condition && left.desired == right.desired && left.predictedEnd == right.predictedEnd
            && left.usage == right.usage && left.memory == right.memory && left.consumed == right.consumed
            && left.gpus == right.gpus
    }
}
