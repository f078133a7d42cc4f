import JobModel
import ResourceSamples

/// Measures the time in which a container wants no CPU, which admission control adds to its estimated CPU time.
struct IdleMeter {
    private var idleSeconds = 0.0
    private var seconds = 0.0

    /// The result, rounded so that it rarely changes and needs few writes to the Raft log.
    var idleness: PeakUsage.Idleness? {
        guard seconds >= 0.5 else { return nil }
        return PeakUsage.Idleness(fraction: (idleSeconds / seconds * 50).rounded() / 50, seconds: seconds.binade)
    }

    /// Adds the time between two samples; `available` is the vCPUs that the container could get.
    ///
    /// `pressure` is an estimate for samples without PSI.
    mutating func add(
        _ sample: CgroupSample,
        after previous: CgroupSample,
        available: VCPUCount,
        pressure: Double? = nil
    ) {
        guard let usage = sample.usage(since: previous)?.rawValue else { return }
        let period = (sample.time - previous.time).inSeconds
        let busyFraction: Double
        if let before = previous.cpuPressure, let after = sample.cpuPressure {
            let stalled = max(0, (after.some.total - before.some.total).inSeconds)
            busyFraction = usage + stalled / period
            // The pressure of a starved container is not read for every sample, so earlier periods have looked idle.
            idleSeconds = max(0, idleSeconds - max(0, stalled - period))
        } else {
            // Without PSI, assume that the container ran no faster than the available vCPUs allow.
            busyFraction = max(usage / min(1, max(0.001, available.rawValue)), usage + (pressure ?? 0))
        }
        seconds += period
        idleSeconds += period * max(0, 1 - busyFraction)
    }
}
