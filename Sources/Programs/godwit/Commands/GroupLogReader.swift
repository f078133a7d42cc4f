import ControlMessages
import JobModel
import Reports

/// Prints the output of a service's instances or a function's calls, with the job's name before each line.
struct GroupLogReader {
    /// The names of the jobs at one moment.
    struct Jobs {
        /// Those that can have output.
        var started: [String]
        var all: [String]
    }

    /// The maximum number of jobs followed at once, since each needs its own connection.
    private static let followLimit = 64

    var reader: LogReader

    /// Prints the jobs one after the other, or follows them and those that `refresh` adds until their owner is removed.
    func print(_ first: Jobs, in context: CommandContext, refresh: () async throws -> Jobs) async throws -> ExitStatus {
        guard reader.request.follow else {
            var status = ExitStatus.success
            for job in first.started { status = try await printOne(job, of: first, in: context) ?? status }
            return status
        }
        try await withThrowingTaskGroup(of: Bool.self) { group in
            var jobs = first
            var begun = Set<String>()
            var readerCount = 0
            var isRemoved = false
            while !isRemoved {
                begun.formIntersection(jobs.all)
                for job in jobs.started where readerCount < Self.followLimit && begun.insert(job).inserted {
                    readerCount += 1
                    group.addTask { [jobs] in
                        _ = try await printOne(job, of: jobs, in: context)
                        return false
                    }
                }
                // Sleep in a child task, so that `group.next()` below can meanwhile throw a log reader's error, such as
                // a closed pipe. The sleeping task returns true, and the log readers return false.
                group.addTask {
                    try await context.sleep(.seconds(1))
                    return true
                }
                while try await group.next() == false { readerCount -= 1 }
                do {
                    jobs = try await refresh()
                } catch let failure as CommandFailure where [.notFound, .unreachable].contains(failure.status) {
                    isRemoved = failure.status == .notFound
                }
            }
            try await group.waitForAll()
        }
        return .success
    }

    /// Prints one job's output.
    ///
    /// A failure is reported and returned as a status, so that the other jobs are still printed.
    private func printOne(_ job: String, of jobs: Jobs, in context: CommandContext) async throws -> ExitStatus? {
        var labelled = reader
        labelled.nameWidth = jobs.all.map { printable($0).count }.max()
        do { try await labelled.print(job, in: context) } catch let failure as CommandFailure {
            try Task.checkCancellation()
            CommandFailure(failure.status, "\(job): \(failure.message)").report(in: context)
            return failure.status
        }
        return nil
    }
}
