import JobModel

extension JobSpecification {
    /// The reason that the job needs all of its memory before it resumes; nil if post-copy is possible.
    ///
    /// With post-copy, a job resumes first and its memory is loaded afterwards. The result applies to both restores and
    /// migrations.
    func postCopyBlocker(hasUnixUser: Bool, memoryLimit: ByteCount? = nil, on host: any CheckpointHost) -> String? {
        if resources.gpus > 0 { return "the GPU driver reads it at once" }
        if isPortable { return "the job has `checkpoint.portable`" }
        // A growing job would stall on page faults, and could not move again until all of its memory had arrived.
        if resources.maxMemory != nil, let memoryLimit, let initial = resources.memory, memoryLimit > initial {
            return "the job's memory grows"
        }
        // An isolated job that runs as a Unix user of the node has no user namespace.
        let usesNodeFolders = if case .rootFolder = image { true } else { !mounts.isEmpty }
        let hasUserNamespace = isIsolated && !(hasUnixUser && usesNodeFolders)
        return host.postCopyBlocker ?? (hasUserNamespace ? host.isolatedPostCopyBlocker : nil)
    }
}
