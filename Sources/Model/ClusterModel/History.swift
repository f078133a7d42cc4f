/// An entry in a job's history, with its cluster-wide sequence number.
///
/// The replicated state machine assigns the numbers, so a decision has the same number on every replica and after every
/// replay of the log.
package struct NumberedDecision: Sendable, Codable, Equatable {
    /// Rises by one with each decision of the cluster, from 1.
    package var sequence: UInt64
    package var decision: Decision

    package init(sequence: UInt64, decision: Decision) {
        self.sequence = sequence
        self.decision = decision
    }
}

/// A sample of a job's resource usage and allocation.
package struct JobSample: Sendable, Codable, Equatable {
    package var job: JobID
    package var time: Timestamp
    /// The user and system CPU time of all containers that the job has had.
    package var consumed: Duration
    /// The CPU time that the job should have consumed by now to meet its objective, or zero if it has none.
    package var desired: Duration
    package var allocation: VCPUCount
    /// vCPUs in use since the sample before.
    package var usage: VCPUCount
    package var memory: ByteCount

    package init(
        job: JobID,
        time: Timestamp,
        consumed: Duration,
        desired: Duration,
        allocation: VCPUCount,
        usage: VCPUCount,
        memory: ByteCount
    ) {
        self.job = job
        self.time = time
        self.consumed = consumed
        self.desired = desired
        self.allocation = allocation
        self.usage = usage
        self.memory = memory
    }
}
