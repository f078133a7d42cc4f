import JobModel
import ShareRules

/// A job's run time, and what its account is charged for.
struct JobAccounting: Sendable, Codable, Equatable {
    /// The job's run time; nil before its first start.
    var clock: RunClock?
    /// The resources that are currently charged to the job's account.
    var charged: Amounts?
    /// The starting point of the job's next usage record; nil means the start of its container.
    @BoxedOptional var meter: UsageMeter?
}
