import JobModel

// Parses `resources.gpus.optional` and `resources.gpus.remote`.
extension JobSpecificationParser {
    mutating func gpuFallback(_ gpus: DocumentMapping, count: Int) -> GPUFallback? {
        let isOptional: Bool = gpus["optional"].flatMap { reader.flag($0, path: gpus.path("optional")) } ?? false
        var remote: String?
        if let node = gpus["remote"], let text = reader.text(node, path: gpus.path("remote")) {
            remote = text
            if !isDNSLabel(text) || text == "true" || text == "false" {
                let remedy = "write \(GPUFallback.defaultProfile) or the name of a profile, or remove the key"
                reader.report(node.position, gpus.path("remote"), "'\(text)' is not known here; \(remedy)")
            }
            if count > 1 { refuse(gpus, keys: ["count"], "cannot exceed 1 with `remote`") }
        }
        return isOptional || remote != nil ? GPUFallback(count: count, isOptional: isOptional, remote: remote) : nil
    }

    /// Refuses the keys that need to know the job's GPUs in advance, and gives a remote GPU's client an address.
    mutating func checkGPUFallback(_ root: DocumentMapping) {
        guard let fallback = job.resources.gpuFallback, let place = root["resources"]?.position else { return }
        var conflicts: [(key: String, isSet: Bool)] = [
            ("nodes", job.gang != nil), ("build", job.build != nil), ("array.reuse", job.reusesContainer),
            ("resources.gpus.checkpoint", job.resources.checkpointsGPUs),
            ("sleep.clones", job.service?.sleep.clones == true),
        ]
        if fallback.remote != nil {
            let asksForRestore = root["checkpoint"]?.value(at: "recovery") != nil && job.checkpoint.recovery == .restore
            conflicts += [
                ("service", root["service"] != nil), ("objective", root["objective"] != nil),
                ("hostNetwork", job.usesHostNetwork), ("checkpoint.interval", job.checkpoint.interval != nil),
                ("checkpoint.portable", job.isPortable), ("checkpoint.recovery: restore", asksForRestore),
            ]
            if job.checkpoint.recovery == .restore { job.checkpoint.recovery = .restart }
            job.network = job.network ?? JobSpecification.Network()
        }
        let path = fallback.remote == nil ? "resources.gpus.optional" : "resources.gpus.remote"
        for (key, isSet) in conflicts where isSet {
            reader.report(place, path, "it cannot be combined with `\(key)`; remove one of them")
        }
    }
}
