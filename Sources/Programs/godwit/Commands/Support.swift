import Reports
import JobClient
import ArgumentParser
import ControlMessages
import Methods
import SwiftProtobuf
import Transport

/// Shell completion for job names, which are fetched from the agent.
let jobCompletion = CompletionKind.shellCommand("godwit completions jobs 2>/dev/null")

/// Shell completion for node names, which are fetched from the agent.
let nodeCompletion = CompletionKind.shellCommand("godwit completions nodes 2>/dev/null")

/// The job that a command is about.
struct JobArgument: ParsableArguments {
    @Argument(
        help: ArgumentHelp("The job's name, number or id; an id prefix is enough.", valueName: "job"),
        completion: jobCompletion
    )
    var job: String

    /// The job's name or ID in wire form.
    var reference: WireJobReference {
        var reference = WireJobReference()
        reference.nameOrID = job
        return reference
    }

    func validate() throws {
        if job.isEmpty { throw ValidationError("The job's name is empty") }
    }
}

/// Rejects empty job names, and more than `limit` names.
func validateJobNames(_ names: [String], limit: Int = 1000) throws {
    if names.contains("") { throw ValidationError("The job's name is empty") }
    if names.count > limit { throw ValidationError("Name at most \(limit) jobs") }
}

/// The first few of many names, for a message.
func abbreviatedList(_ names: [String]) -> String {
    let omittedCount = names.count - 10
    return names.prefix(10).map { printable($0) }.joined(separator: ", ")
        + (omittedCount > 0 ? " and \(omittedCount) more" : "")
}

extension ClusterOptions {
    /// Prints a reply in the selected output format.
    func print(
        _ message: some Message,
        in context: CommandContext,
        table: (Presentation) -> [String]
    ) throws {
        switch outputOptions.output {
        case .json: try context.output.send(jsonText(message, isIndented: context.output.isTerminal))
        case .table:
            let style = outputOptions.presentation(on: context.output, in: context)
            let lines = table(style)
            if !lines.isEmpty { try context.output.send(lines.joined(separator: "\n") + "\n") }
        }
    }

    /// Queries once, or every `interval` until interrupted.
    ///
    /// On a terminal the reply is redrawn in place. Otherwise it is printed whenever it changes.
    func printRepeatedly<Answer: Message & Equatable>(
        every interval: Duration?,
        in context: CommandContext,
        query: (any AgentConnection) async throws -> Answer,
        table: (Answer, Presentation) -> [String]
    ) async throws {
        try await withConnection(in: context) { connection in
            guard let interval else {
                let answer = try await query(connection)
                try print(answer, in: context) { table(answer, $0) }
                return
            }
            let isLive = context.output.isTerminal && outputOptions.output == .table
            context.onInterrupt(isLive ? LiveScreen.showCursor : "")
            var screen = LiveScreen(height: context.output.height ?? 24)
            var lastText: String?
            while true {
                let answer = try await query(connection)
                if isLive {
                    let style = outputOptions.presentation(on: context.output, in: context)
                    try context.output.send(screen.redraw(style.stalenessNote(of: answer) + table(answer, style)))
                } else {
                    let style = outputOptions.presentation(on: context.output, in: context)
                    let text =
                        outputOptions.output == .json
                        ? try jsonText(answer, isIndented: false)
                        : (style.stalenessNote(of: answer) + table(answer, style)).joined(separator: "\n") + "\n"
                    if text != lastText { try context.output.send(text) }
                    lastText = text
                }
                try await context.sleep(interval)
            }
        }
    }

    /// Runs a request about a job, and prints the reason for the delay if the request takes more than three seconds.
    func withProgress<Result: Sendable>(
        _ verb: String,
        _ job: JobArgument,
        on connection: any AgentConnection,
        in context: CommandContext,
        _ body: () async throws -> Result
    ) async throws -> Result {
        let text = "\(verb) \(job.job)"
        let showRequest = WireJobShowRequest.with { $0.job = job.reference }
        let progressTask = Task {
            var lastReason = ""
            while true {
                try await context.sleep(.seconds(3))
                let reason = withoutFinalPeriod(oneLine(try await connection.call(.jobShow, showRequest).job.waitsFor))
                guard !reason.isEmpty, reason != lastReason else { continue }
                lastReason = reason
                if context.diagnostics.isTerminal { context.diagnostics.write(.line("")) }
                context.diagnostics.write("godwit: \(text) is held up: \(reason)\n")
            }
        }
        defer { progressTask.cancel() }
        return try await withProgress(text, in: context, body)
    }

    /// Runs a slow operation, and shows `text` with the elapsed time on a terminal.
    func withProgress<Result: Sendable>(
        _ text: String,
        in context: CommandContext,
        _ body: () async throws -> Result
    ) async throws -> Result {
        guard context.diagnostics.isTerminal, outputOptions.output == .table else { return try await body() }
        let start = context.now()
        let progressTask = Task {
            while true {
                // Show no progress for a quick operation.
                try await context.sleep(.milliseconds(700))
                let seconds = Int(context.now() - start)
                context.diagnostics.write(.line("\(text) ... \(seconds) s"))
            }
        }
        do {
            let result = try await body()
            progressTask.cancel()
            _ = await progressTask.result
            context.diagnostics.write(.line(""))
            return result
        } catch {
            progressTask.cancel()
            _ = await progressTask.result
            context.diagnostics.write(.line(""))
            throw error
        }
    }
}

/// The options that repeat a query.
struct WatchOptions: ParsableArguments {
    @Flag(name: [.customShort("w"), .long], help: "Refresh the output until interrupted.")
    var watch = false

    @Option(
        help: ArgumentHelp("The refresh interval of --watch.", valueName: "duration"),
        transform: parseDuration
    )
    var interval: Duration = .seconds(1)

    /// The interval between queries; nil without `--watch`.
    var period: Duration? { watch ? max(interval, .milliseconds(100)) : nil }
}

extension Presentation {
    /// A line that says how old an answer is, when its agent has not heard from a leader for a while.
    func stalenessNote(of message: any Message) -> [String] {
        let age: Double =
            switch message {
            case let reply as WireNodeListReply: reply.ageSeconds
            case let reply as WireNodeShowReply: reply.ageSeconds
            case let reply as WireJobListReply: reply.ageSeconds
            case let reply as WireJobShowReply: reply.ageSeconds
            case let reply as WireJobExplainReply: reply.ageSeconds
            case let reply as WireCheckpointListReply: reply.ageSeconds
            case let reply as WireCheckpointShowReply: reply.ageSeconds
            case let reply as WireClusterMembersReply: reply.ageSeconds
            case let reply as WireClusterVotersReply: reply.ageSeconds
            case is WireStatusReply: 0
            default: message.staleSeconds ?? 0
            }
        guard age > 2 else { return [] }
        return [
            """
            As of \(durationText(age)) ago, or older: the agent that answers has no contact with a leader. 'godwit status' \
            says why.
            """
        ]
    }
}
