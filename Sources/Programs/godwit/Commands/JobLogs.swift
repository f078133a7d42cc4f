import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import SwiftProtobuf

/// `godwit job logs`.
struct JobLogs: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "logs",
        abstract: "Print the output of jobs.",
        discussion: """
            The job's standard output goes to standard output, its standard error to standard error. JSON: one LogLine \
            on each line; text is base64. On a terminal, control characters are escaped unless you give --raw; a pipe \
            gets every byte.

            With several jobs each line begins with the name, and JSON has the field job. They are printed one after \
            the other, or with --follow as they write. A job on several nodes has the lines of all its members, \
            merged by time and marked with their numbers; NAME[2] gives those of one.

              godwit job logs train --since 10min
              godwit job logs --follow server client
            """
    )

    @Argument(
        help: ArgumentHelp("Job names, numbers or ids; an id prefix is enough.", valueName: "job"),
        completion: jobCompletion
    )
    var jobs: [String]

    @OptionGroup var logs: LogOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        // Each job that is followed takes a connection.
        try validateJobNames(jobs, limit: logs.follow ? 64 : 1000)
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var reader = logs.reader(options, in: context)
        reader.labelsMembers = true
        guard jobs.count > 1 else {
            try await reader.print(jobs[0], in: context)
            return .success
        }
        reader.nameWidth = jobs.map { printable($0).count }.max()
        let limit = logs.follow ? jobs.count : 1
        let statuses = try await jobs.concurrentMap(limit: limit) { [reader] job -> ExitStatus in
            do { try await reader.print(job, in: context) } catch let failure as CommandFailure {
                // A closed output cancels the other readers, which is not worth a message.
                try Task.checkCancellation()
                CommandFailure(failure.status, "\(job): \(failure.message)").report(in: context)
                return failure.status
            }
            return .success
        }
        return statuses.last { $0 != .success } ?? .success
    }
}

/// Prints a job's output, for `job logs` and builds.
struct LogReader {
    /// The most bytes of an incomplete line that are buffered when several jobs share the output.
    private static let lineLimitBytes = 64 << 10

    var request: WireJobLogsRequest
    var options: ClusterOptions
    var showsTimes = false
    var since = -Double.infinity
    /// The width of the job's name before each line; nil if there is only one job.
    var nameWidth: Int?
    /// Whether each line of a multi-node job begins with the number (rank) of the member that wrote it.
    var labelsMembers = false
    /// Whether the job is known to exist, so that even the first failed connection is retried.
    var isJobKnown = false

    /// Prints the job's output.
    ///
    /// With `request.follow`, continues until the job ends.
    func print(_ job: String, in context: CommandContext) async throws {
        var request = request
        request.job.nameOrID = job
        var printer = LogPrinter(reader: self, job: job, context: context)
        var cursors = LogCursors()
        var attempts = 0
        var wasConnected = isJobKnown
        var hadEnded = false
        var partialLines: [Int: WireLogLine] = [:]
        defer {
            try? printer.show(partialLines.keys.sorted().compactMap { partialLines[$0] })
        }
        while true {
            do {
                let finalRequest = request
                try await options.withConnection(in: context) { connection in
                    wasConnected = true
                    try await connection.stream(.jobLogs, finalRequest) { reply in
                        let lines = cursors.unseenLines(reply.lines)
                        // Reset the retry count only for new lines, not for lines resent after a reconnect.
                        if !lines.isEmpty { attempts = 0 }
                        if cursors.takeGap() {
                            context.diagnostics.write("godwit: lines are missing here: the log was rotated meanwhile\n")
                        }
                        let selectedLines = lines.filter { $0.timeUnixSeconds >= since }
                        try printer.show(joinPartialLines(selectedLines, &partialLines))
                    }
                }
                return
            } catch let failure as CommandFailure where failure.status == .unreachable {
                guard request.follow, wasConnected else { throw failure }
                // Reconnect, because the job keeps running while its agent restarts.
                if attempts == 0 {
                    context.diagnostics.write("godwit: \(oneLine(failure.message)); reconnecting\n")
                }
                // Retry once more after the job has ended, to fetch output that it wrote while its agent was down.
                guard attempts < JobFollower.reconnectLimit, !hadEnded else { throw failure }
                hadEnded = await hasEnded(job, in: context)
                attempts += 1
                if cursors.hasPosition {
                    // Any number of lines may have been written meanwhile, so reread the whole log.
                    cursors.begin(isTail: self.request.tailLines > 0)
                    request.tailLines = 0
                }
                try await context.sleep(.seconds(1))
            }
        }
    }

    /// Joins partial lines, so that output of another job or member cannot split them.
    ///
    /// `partialLines` holds each stream's incomplete line.
    private func joinPartialLines(_ lines: [WireLogLine], _ partialLines: inout [Int: WireLogLine]) -> [WireLogLine] {
        guard options.outputOptions.output == .table else { return lines }
        return lines.compactMap { part in
            guard nameWidth != nil || labelsMembers && part.hasMember else { return part }
            let stream = 2 * Int(part.member) + (part.isStderr ? 1 : 0)
            var line =
                partialLines.removeValue(forKey: stream)
                ?? .with {
                    $0.timeUnixSeconds = part.timeUnixSeconds
                    $0.isStderr = part.isStderr
                }
            line.text += part.text
            if part.hasMember { line.member = part.member }
            guard part.isPartial, line.text.count < Self.lineLimitBytes else { return line }
            partialLines[stream] = line
            return nil
        }
    }

    /// Whether an agent says that the job has ended.
    private func hasEnded(_ job: String, in context: CommandContext) async -> Bool {
        var request = WireJobShowRequest()
        request.job.nameOrID = job
        let finalRequest = request
        let reply = try? await options.withConnection(in: context) { try await $0.call(.jobShow, finalRequest) }
        return reply?.job.hasEnded ?? false
    }
}
