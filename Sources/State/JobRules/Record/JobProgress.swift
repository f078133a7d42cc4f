package import JobModel

/// How much of its work a job has done.
package struct JobProgress: Sendable, Codable, Equatable {
    /// CPU time that counts as progress.
    package internal(set) var ledger = CPULedger()
    /// CPU time that was used but whose work was lost when the job fell back to a checkpoint or to its beginning.
    package internal(set) var lost: Duration = .zero
    /// The progress that the job has reported; nil before its first report, and after that work was lost.
    @BoxedOptional package internal(set) var reported: ReportedProgress?
    /// The number of iterations that an iterative job has completed, or the number of completed steps.
    package internal(set) var completedIterations = 0
    /// The steps that have begun in the current attempt.
    @OmitEmpty package internal(set) var stepRuns: [StepRun] = []
    /// The newest measured iterations, oldest first; at most `JobRecord.measuredIterationLimit`.
    package internal(set) var measuredIterations: [IterationMeasurement] = []
    /// The CPU time at the start of the current iteration, to which a failed iteration is rolled back.
    package internal(set) var iterationBase: Duration = .zero
    /// Whether the objective was reached in time; nil while that is undecided.
    package internal(set) var metDeadline: Bool?

    private enum CodingKeys: String, CodingKey {
        case ledger, lost, completedIterations, stepRuns, measuredIterations, iterationBase, metDeadline
        case reported = "reportedProgress"
    }
}
