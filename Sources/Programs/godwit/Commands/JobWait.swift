import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import LinuxSystem
import Methods
import SwiftProtobuf

/// `godwit job wait`.
struct JobWait: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "wait",
        abstract: "Wait until jobs have ended.",
        discussion: """
            Exits with 0 if all completed, and 1 if one failed or was cancelled. --timeout limits the whole wait and \
            has no default here; when it expires the status is 7, and the jobs keep running. JSON: one JobSummary on \
            each line.

              godwit job wait prepare train
              godwit job wait sweep --timeout 2h
            """
    )

    @Argument(help: ArgumentHelp("Names, numbers or ids.", valueName: "job"), completion: jobCompletion)
    var jobs: [String]

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws { try validateJobNames(jobs) }

    func run(in context: CommandContext) async throws -> ExitStatus {
        // Resolve all names to IDs first, so that an unknown name fails immediately, and a new job that reuses a name
        // during the wait is not mistaken for the old job.
        let found = try await options.withConnection(in: context) { connection in
            try await jobs.concurrentMap { try await Self.find($0, on: connection) }.flatMap { $0 }
        }
        let follower = JobFollower(options: options)
        guard let limit = options.timeout, !found.allSatisfy(\.hasEnded) else {
            return try await follower.waitForAll(found, in: context)
        }
        return try await withThrowingTaskGroup(of: ExitStatus.self) { group in
            group.addTask { try await follower.waitForAll(found, in: context) }
            group.addTask {
                try await context.sleep(limit)
                throw CommandFailure(.timedOut, "--timeout has expired; jobs that have not ended keep running")
            }
            defer { group.cancelAll() }
            return try await group.next() ?? .timedOut
        }
    }

    /// Looks up a job by name, or the existing tasks in a range such as `sweep[5-10]`.
    private static func find(_ name: String, on connection: any AgentConnection) async throws -> [WireJobSummary] {
        let range: (parent: String, indices: TaskIndices)?
        do { range = try splitRange(name) } catch { throw CommandFailure(.usage, error.description) }
        guard let (parent, indices) = range else {
            return [try await connection.call(.jobShow, .with { $0.job.nameOrID = name }).job]
        }
        guard indices.count <= 1000 else {
            throw CommandFailure(.usage, "a range has at most 1000 tasks here; wait for the whole array")
        }
        let found = try await (0..<indices.count).map { "\(parent)[\(indices[$0])]" }.concurrentMap { task in
            do { return try await find(task, on: connection) } catch let failure as CommandFailure
                where failure.status == .notFound
            {
                return []
            }
        }.flatMap { $0 }
        // If no task was found, look up the first task again to throw the agent's error, which explains why.
        return found.isEmpty ? try await find("\(parent)[\(indices[0])]", on: connection) : found
    }
}

// Waiting for jobs without a live view.
extension JobFollower {
    /// Reports the outcome of each job, beginning with those that have ended; fails unless all completed.
    func waitForAll(_ jobs: [WireJobSummary], in context: CommandContext) async throws -> ExitStatus {
        var status = ExitStatus.success
        for summary in jobs.filter(\.hasEnded) + jobs.filter({ !$0.hasEnded }) {
            let job = summary.hasEnded ? summary : try await wait(for: summary.id, in: context) { $0.hasEnded }
            let failure = Self.failure(of: job)
            try options.print(job, in: context) { _ in failure == nil ? ["\(printable(job.name)) completed"] : [] }
            Self.warn(of: job, in: context)
            failure?.report(in: context)
            status = failure?.status ?? status
        }
        return status
    }

    /// Prints an ended job's warnings, except those already in its failure message.
    static func warn(of job: WireJobSummary, in context: CommandContext) {
        for warning in job.warnings where job.state == JobState.completed.rawValue || !job.message.contains(warning) {
            context.diagnostics.write("godwit: warning: \(printable(job.name)): \(oneLine(warning))\n")
        }
    }

    /// Waits until an existing job meets a condition, across restarts of agents and elections.
    func wait(
        for id: String,
        in context: CommandContext,
        until condition: (WireJobSummary) -> Bool
    ) async throws -> WireJobSummary {
        let request = WireJobWatchRequest.with {
            $0.job.nameOrID = id
            $0.intervalMilliseconds = 200
        }
        var attempts = 0
        while true {
            do {
                var found: WireJobSummary?
                try await options.withConnection(in: context) { connection in
                    try await connection.follow(.jobWatch, request) { reply in
                        attempts = 0
                        found = reply.jobs.first(where: condition)
                        return found == nil
                    }
                }
                if let found { return found }
                throw CommandFailure(.failure, "the agent ended the watch of job \(id); see 'godwit job show \(id)'")
            } catch let failure as CommandFailure where failure.status == .unreachable && !Task.isCancelled {
                if attempts == 0 {
                    context.diagnostics.write("godwit: \(oneLine(failure.message)); reconnecting\n")
                }
                guard attempts < Self.reconnectLimit else { throw failure }
                attempts += 1
                try await context.sleep(.seconds(1))
            }
        }
    }
}
