package import JobModel

/// A feature's part of the replicated state, which only full replicas have.
///
/// Every snapshot holds it unless it is empty, so its commands must bound its size.
package protocol FeatureTable: Sendable, Codable, Equatable {
    /// The keys that lead to it in the stored state, which must never change; a new table has one key of its own.
    static var storedPath: [String] { get }

    /// The state format that introduced it; below that it observes nothing, so that old logs replay as they ran.
    static var firstVersion: Int { get }

    /// An empty table.
    init()

    /// Whether ``didApply(_:in:)`` is to run after an accepted command; false by default.
    func observes(_ command: Command) -> Bool

    /// Reacts to a command of the core or of another feature.
    ///
    /// A repeated submission with an idempotency key is accepted too, although it adds no job.
    static func didApply(_ command: Command, in change: inout StateChange)

    /// The jobs that are likely to be submitted until `horizon`, for which autoscaling starts machines.
    func expectedJobs(in state: ClusterState, from now: Timestamp, until horizon: Timestamp) -> [ExpectedJobs]
}

extension FeatureTable {
    package func observes(_ command: Command) -> Bool { false }
    package static func didApply(_ command: Command, in change: inout StateChange) {}

    package func expectedJobs(in state: ClusterState, from now: Timestamp, until horizon: Timestamp) -> [ExpectedJobs] {
        []
    }
}

/// Equal jobs that do not exist yet; they are planned like real ones, so quotas, sites and budgets all apply.
package struct ExpectedJobs: Sendable {
    package var submission: Submission
    /// One for each job, which tells it from the others with this submission.
    package var numbers: Range<Int>
    /// When the machines are to be ready.
    package var time: Timestamp

    package init(like submission: Submission, numbers: Range<Int>, at time: Timestamp) {
        self.submission = submission
        self.numbers = numbers
        self.time = time
    }
}
