import JobModel
import ResourceSamples

extension PeakUsage {
    /// Updates the peak memory from a container's next sample.
    ///
    /// The kernel's peak counter catches spikes between samples, but includes the page cache, which must be subtracted.
    /// The counter is used only when it has just risen, because the size of the cache at an earlier peak is unknown.
    mutating func addMemory(of sample: CgroupSample, after previous: CgroupSample?) {
        var highest = sample.residentMemory
        if let peak = sample.memoryPeak {
            // Without a previous sample, the peak is recent only if the container is new, not adopted from an earlier
            // agent.
            let isRecent = previous.map { peak > $0.memoryPeak ?? .zero } ?? (sample.cpuTime < .seconds(1))
            let cache = max(sample.memoryCache ?? .zero, previous?.memoryCache ?? .zero)
            if isRecent { highest = max(highest, .bytes(peak.rawValue - cache.rawValue)) }
        }
        if highest > memory ?? .zero { memory = highest }
    }

    /// Raises the peak parallelism with a container's last two samples; `available` is the vCPUs that it could get.
    mutating func addCPU(of sample: CgroupSample, after previous: CgroupSample, available: VCPUCount) {
        // The kernel counts CPU time in ticks, which distort a short interval.
        guard sample.time - previous.time >= .milliseconds(500), let usage = sample.usage(since: previous),
            usage > vcpus ?? .zero
        else { return }
        vcpus = usage
        isCPULimited = usage.rawValue > 0.85 * available.rawValue
    }
}
