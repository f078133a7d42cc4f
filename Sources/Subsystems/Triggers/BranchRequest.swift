import JobModel

/// A request for the commit at the head of a git branch.
struct BranchRequest: Sendable, Codable {
    /// The text of a `GitSource`, which the listing node checks again.
    var branch: String
    /// See `JobRecord.isolatedAccount`.
    var isolatedAccount: AccountID?
}
