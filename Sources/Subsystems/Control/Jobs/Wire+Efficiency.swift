import ClusterState
import ControlMessages
import JobModel

extension JobRecord {
    /// The job's resource usage; nil if the job has not ended or its usage was not measured.
    var wireEfficiency: WireJobEfficiency? {
        guard let ended, let peak = resources.peakUsage else { return nil }
        var use = WireJobEfficiency()
        use.peakMemoryBytes = UInt64(clamping: peak.memory?.rawValue ?? 0)
        use.peakVcpus = peak.vcpus?.rawValue ?? 0
        use.requestedVcpus = specification.resources.cpus.rawValue
        // The start of the container would distort the mean of a very short job.
        if case let seconds = runTime(at: ended).inSeconds, seconds >= 1, use.peakVcpus > 0 {
            let containerCount = role.isGang ? specification.memberCount : 1
            use.meanVcpus = min(use.peakVcpus, progress.ledger.total.inSeconds / seconds / Double(containerCount))
        }
        // Suggest resources only for a completed job, because a job that ended early might have needed more.
        guard state == .completed else { return use }
        var cpuTime: Duration?
        if case .cpuTime = specification.objective, role.isRunnable, !specification.hasFixedCPUs {
            cpuTime = progress.ledger.total
        }
        let suggestion = ResourceSuggestion(peak: peak, cpuTime: cpuTime)
        use.suggestedVcpus = UInt32(clamping: suggestion.cpus ?? 0)
        use.suggestedMemoryBytes = UInt64(clamping: suggestion.mebibytes ?? 0) << 20
        use.suggestedCpuSeconds = suggestion.cpuTime?.inSeconds ?? 0
        use.suggestion = suggestion.text
        return use
    }
}
