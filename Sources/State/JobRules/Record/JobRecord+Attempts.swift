import JobModel
import StateCore

/// What a job's starts leave behind besides its count of retries.
struct StartCounts: Sendable, Codable, Equatable {
    /// How often the program has started from the beginning again, for any reason.
    var restarts = 0
    /// How often a user has requeued the job with its files as they were.
    var requeues = 0
    /// The newest attempt that may have run.
    var startedAttempt: Int?
}

// An attempt is the part of a job's life whose changes to files are rolled back together. Each iteration begins a new
// one, and so does each retry or requeue that keeps the files.
extension JobRecord {
    /// Identifies the attempt in the job's file journal.
    package var attemptName: String {
        let requeues = attempts.starts?.requeues ?? 0
        return "\(submitted.rawValue).\(retriesOnKeptFiles).\(progress.completedIterations)"
            + (requeues > 0 ? ".\(requeues)" : "")
    }

    /// Whether a start from the beginning repeats an attempt that may have run.
    package var wasInterrupted: Bool {
        if let started = attempts.starts?.startedAttempt { return started == attempt }
        return firstStarted != nil && (attempt == 0 || lastExit.map(ExitDiagnosis.isLoss) == true)
    }

    /// The number of times that the program has begun before the container that runs, or is about to start.
    var restartCount: Int {
        guard firstStarted != nil, specification.kind == .batch, specification.steps == nil,
            !specification.type.servesRequests
        else { return 0 }
        return (attempts.starts?.restarts ?? 0) + (incarnationStarted == nil ? 1 : 0)
    }

    fileprivate var attempt: Int {
        retriesOnKeptFiles + progress.completedIterations + (attempts.starts?.requeues ?? 0)
    }

    private var retriesOnKeptFiles: Int { specification.rollsBackRetries ? 0 : attempts.retriesUsed }
}

extension JobChange {
    /// Counts a start or restore, before the record shows it.
    mutating func countStart() {
        // The first start of most jobs is their only one, and `firstStarted` records it.
        guard record.firstStarted != nil || record.attempt > 0 else { return }
        markAttemptAsRun()
        guard has(.startCounts), record.checkpoints.resumption == nil, case let count = record.restartCount, count > 0
        else {
            return
        }
        record.attempts.starts = record.attempts.starts ?? StartCounts()
        record.attempts.starts?.restarts = count
    }

    /// Records that the attempt may have changed files, also if its node was lost before it could report the start.
    mutating func markAttemptAsRun() {
        guard has(.startCounts), record.specification.comparesFiles, record.role != .member else { return }
        var starts = record.attempts.starts ?? StartCounts()
        starts.startedAttempt = record.attempt
        record.attempts.starts = starts
    }

    /// Restarts the job from the beginning as a new attempt, which finds the files as they are.
    mutating func requestRequeue(by user: UserID) throws(Refusal) {
        var starts = record.attempts.starts ?? StartCounts()
        starts.startedAttempt = record.attempt
        starts.requeues += 1
        try requestRestore(.beginning, by: user)
        record.attempts.starts = starts
    }
}
