package import JobModel
import Transport

/// The default memory limit and the maximum process count that administrators have set.
package struct ResourceRules: Sendable {
    private let defaultMemory: ByteCount
    private let processLimit: Int

    /// A `defaultMemory` of zero leaves jobs without a limit.
    package init(defaultMemory: ByteCount = .zero, processLimit: Int = .max) {
        self.defaultMemory = defaultMemory
        self.processLimit = processLimit
    }

    /// Fills in the default memory limit, and refuses a job that asks for too many processes.
    func admit(_ job: JobSpecification) throws(RPCFailure) -> JobSpecification {
        guard job.hasContainer else { return job }
        guard job.resources.processLimit <= processLimit else {
            throw RPCFailure(
                .invalid,
                "job '\(job.name)': `resources.processes` is \(job.resources.processLimit), and the cluster allows "
                    + "\(processLimit); ask for fewer, or have an administrator raise `limits.processes`"
            )
        }
        var admitted = job
        if job.resources.memory == nil, defaultMemory > .zero { admitted.resources.memory = defaultMemory }
        return admitted
    }
}
