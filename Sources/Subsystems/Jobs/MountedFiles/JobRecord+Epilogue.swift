import ClusterState
import JobModel

extension JobRecord {
    /// The lines for the job's log file that say how it continues; none if this exit leaves nothing to continue.
    func continuationLines(after exit: ContainerExit, at time: Timestamp) -> [String] {
        guard isContinuable, !isInDoubt, checkpoints.newestGood != nil else { return [] }
        let options = specification.scheduling
        if let limit = options.timeLimit, let left = runTimeLeft(at: time),
            exit.isSuccess
                ? left == .zero && specification.timeLimitGrace != nil : left <= options.warning?.grace ?? .zero
        {
            let command = "\(continueCommand) --time-limit \(limit.documentText)"
            return ["error: The job was stopped at its time limit. Continue it with `\(command)`."]
        }
        guard !exit.isSuccess, attempts.retriesUsed >= specification.retries.limit else { return [] }
        let option = if case .signalled(_, isOutOfMemory: true) = exit { " --memory SIZE" } else { "" }
        return ["error: The job did not complete. Continue it with `\(continueCommand)\(option)`."]
    }

    /// Whether the job has ended since a checkpoint, and was then continued.
    func wasContinued(after entry: CatalogEntry) -> Bool { blockers.readmitted.map { $0 > entry.taken } ?? false }
}
