import JobModel

extension JobSpecificationParser {
    /// Validates `resources.maxMemory`, and chooses the initial memory limit if the file does not set one.
    mutating func checkMaxMemory(_ root: DocumentMapping) {
        guard let maximum = job.resources.maxMemory, let place = root["resources"]?.position else { return }
        let path = "resources.maxMemory"
        let memory = job.resources.memory ?? min(maximum, .mebibytes(256))
        job.resources.memory = memory
        if memory > maximum {
            reader.report(place, path, "\(maximum) is less than resources.memory; write at least \(memory)")
        }
        let conflicts: [(key: String, isGiven: Bool)] = [
            ("nodes", job.gang != nil), ("array.reuse", job.reusesContainer),
            ("resources.gpus.checkpoint", job.resources.checkpointsGPUs),
        ]
        for (key, isGiven) in conflicts where isGiven {
            reader.report(place, path, "the memory of a job with \(key) cannot grow; set only resources.memory")
        }
    }
}
