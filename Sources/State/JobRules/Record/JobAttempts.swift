package import JobModel

/// How often a job has started again, and when it may next.
package struct JobAttempts: Sendable, Codable, Equatable {
    /// The retries after failures of the program, over the whole life of the job.
    ///
    /// This is at most `retries.limit`. Lost containers are not counted.
    package internal(set) var retriesUsed = 0
    /// Nil for most jobs that have started only once.
    @BoxedOptional var starts: StartCounts?
    /// The number of consecutive containers that were lost soon after their start.
    package internal(set) var crashLoopCount = 0
    /// A queued job is not started before this.
    package internal(set) var notBefore: Timestamp?

    private enum CodingKeys: String, CodingKey {
        case retriesUsed, starts, notBefore
        case crashLoopCount = "quickLosses"
    }
}
