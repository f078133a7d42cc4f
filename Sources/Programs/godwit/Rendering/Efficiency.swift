import ControlMessages
import Reports

extension Presentation {
    /// The peak resource usage of an ended job, and suggested resource settings based on that usage.
    func usedResourceFields(_ reply: WireJobShowReply) -> FieldList {
        let used = reply.used
        let scope =
            reply.job.hasCounts ? " in the largest task" : reply.job.memberCount > 0 ? " in the largest member" : ""
        var fields = FieldList()
        if used.peakMemoryBytes > 0 {
            let limit = reply.memoryLimitBytes / UInt64(max(1, reply.job.memberCount))
            fields.add("peak memory", bytes(used.peakMemoryBytes) + (limit > 0 ? " of \(bytes(limit))" : "") + scope)
        }
        if used.peakVcpus > 0 {
            let mean = used.meanVcpus > 0 ? ", \(vcpus(used.meanVcpus)) on average" : ""
            fields.add(
                "parallelism",
                "up to \(vcpus(used.peakVcpus)) of \(vcpus(used.requestedVcpus)) vCPUs\(scope)\(mean)"
            )
        }
        fields.add("suggested", printable(used.suggestion))
        return fields
    }
}
