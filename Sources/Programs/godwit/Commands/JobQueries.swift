import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods

/// `godwit job`.
struct JobGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "job",
        abstract: "Submit, inspect and control jobs.",
        subcommands: [
            JobSubmit.self, JobPlan.self, JobList.self, JobShow.self, JobWatch.self, JobWait.self, JobExplain.self,
            JobLogs.self, JobFetch.self, JobExec.self, JobCopy.self,
            JobHold.self, JobRelease.self, JobPause.self, JobResume.self, JobUpdate.self, JobEdit.self,
            JobCheckpoint.self, JobRestore.self, JobResize.self, JobMigrate.self, JobCancel.self,
            JobRestart.self, JobAccept.self, JobTrigger.self, JobGraph.self, JobConvert.self,
        ]
    )
}

/// `godwit job show`.
struct JobShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show one job: progress, resources, checkpoints, latest decisions.",
        discussion: """
            JSON: JobShowReply; its field specificationJson holds the job as the agent understood it. The values of \
            env, the texts of files and the tokens in URLs are "(hidden)" for all but administrators and the job's \
            owner with the submit role.
            """
    )

    @OptionGroup var job: JobArgument
    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireJobShowRequest()
        request.job = job.reference
        let finalRequest = request
        try await options.printRepeatedly(every: watching.period, in: context) {
            try await $0.call(.jobShow, finalRequest)
        } table: {
            $1.jobDetail($0)
        }
        return .success
    }
}

/// `godwit job watch`.
struct JobWatch: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "watch",
        abstract: "Follow a job, or all of them, live.",
        discussion: """
            On a terminal the display is redrawn in place; otherwise one line is printed for each decision and change. \
            Exits when the job has ended. JSON: one JobWatchReply on each line.
            """
    )

    @Argument(
        help: ArgumentHelp("The job's name, number or id. Default: all jobs.", valueName: "job"),
        completion: jobCompletion
    )
    var job: String?

    @Option(help: ArgumentHelp("The refresh interval.", valueName: "duration"), transform: parseDuration)
    var interval: Duration = .seconds(1)

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await JobFollower(options: options, interval: interval).watch(job, in: context)
        return .success
    }
}

/// Follows jobs through the agent's stream of status updates, for `job watch` and `job submit --wait`.
struct JobFollower {
    /// The most attempts to reconnect, one a second; enough for a restart or an upgrade of the agent.
    static let reconnectLimit = 120
    private static let program = "godwit"

    var options: ClusterOptions
    var interval: Duration = .seconds(1)
    /// The message printed when Ctrl-C ends the command.
    var interruptNote = ""

    /// Displays status updates until the job has ended, or indefinitely if no job is named.
    ///
    /// Reconnects when the agent restarts, since jobs keep running. Returns the last displayed state of the jobs.
    @discardableResult
    func watch(_ job: String?, in context: CommandContext) async throws -> [WireJobSummary] {
        let isLive = context.output.isTerminal && options.outputOptions.output == .table
        context.onInterrupt((isLive ? LiveScreen.showCursor : "") + interruptNote)
        var display = WatchDisplay(options: options.outputOptions, context: context, isLive: isLive)
        defer { if isLive { context.output.write(LiveScreen.showCursor) } }
        var request = WireJobWatchRequest()
        if let job { request.job.nameOrID = job }
        request.intervalMilliseconds = UInt32(clamping: max(100, interval.nanoseconds / 1_000_000))
        var attempts = 0
        while true {
            do {
                let finalRequest = request
                try await options.withConnection(in: context) { connection in
                    try await connection.follow(.jobWatch, finalRequest) { reply in
                        attempts = 0
                        try display.show(reply)
                        return job == nil || !display.haveAllEnded
                    }
                }
                return display.jobs
            } catch let failure as CommandFailure where failure.status == .unreachable && display.hasShown {
                if attempts == 0 {
                    context.diagnostics.write("godwit: \(oneLine(failure.message)); reconnecting\n")
                }
                guard attempts < Self.reconnectLimit else { throw failure }
                attempts += 1
                display.startNewFrame()
                try await context.sleep(.seconds(1))
            }
        }
    }

    /// The failure to report for an ended job; nil if it completed.
    static func failure(of job: WireJobSummary) -> CommandFailure? {
        guard job.state != JobState.completed.rawValue else { return nil }
        let reason = withoutFinalPeriod(oneLine(job.message))
        // Suggest a command only if the message has none.
        let remedy = reason.contains("`\(program) ") ? "" : "; see 'godwit job explain \(job.id)'"
        return CommandFailure(
            .failure,
            "job \(job.name) \(job.state == "cancelled" ? "was cancelled" : job.state)"
                + (reason.isEmpty ? "" : ": \(reason)") + remedy
        )
    }

    /// Watches the job until it ends, and reports its outcome.
    func follow(_ id: String, in context: CommandContext) async throws -> ExitStatus {
        let lastSummary = try await watch(id, in: context).first
        var request = WireJobShowRequest()
        request.job.nameOrID = id
        let finalRequest = request
        var reply = WireJobShowReply()
        do {
            reply = try await options.withConnection(in: context) { try await $0.call(.jobShow, finalRequest) }
        } catch let
            failure as CommandFailure where failure.status == .unreachable
        {
            // The agent may have stopped since, but the job's outcome is already known.
            guard let lastSummary, lastSummary.hasEnded else { throw failure }
            reply.job = lastSummary
        }
        let job = reply.job
        guard job.hasEnded else {
            throw CommandFailure(
                .failure,
                "the agent ended the watch while job \(id) is \(job.state); follow it again with 'godwit job watch \(id)'"
            )
        }
        if options.outputOptions.output == .json {
            try context.output.send(jsonText(reply, isIndented: context.output.isTerminal))
        }
        if let failure = Self.failure(of: job) { throw failure }
        if options.outputOptions.output == .table {
            let style = options.outputOptions.presentation(on: context.output, in: context)
            try context.output.send(style.ending(job) + "\n")
        }
        return .success
    }
}

/// Renders job status updates: redrawn in place, appended as lines, or as JSON.
private struct WatchDisplay {
    private let options: OutputOptions
    private let context: CommandContext
    private let isLive: Bool
    private let height: Int
    private var view = WatchView()
    private var screen: LiveScreen
    private(set) var hasShown = false

    init(options: OutputOptions, context: CommandContext, isLive: Bool) {
        self.options = options
        self.context = context
        self.isLive = isLive
        height = context.output.height ?? 24
        screen = LiveScreen(height: height)
    }

    /// The jobs as they were shown last.
    var jobs: [WireJobSummary] { view.jobs }

    /// Whether every watched job has ended.
    var haveAllEnded: Bool { !view.jobs.isEmpty && view.jobs.allSatisfy(\.hasEnded) }

    /// Starts the next frame below other output that was written meanwhile.
    mutating func startNewFrame() { screen = LiveScreen(height: height) }

    mutating func show(_ reply: WireJobWatchReply) throws {
        view.receive(reply)
        hasShown = true
        var style = options.presentation(on: context.output, in: context)
        // Compute relative times from the agent's clock, because the timestamps in the reply come from that clock.
        if reply.timeUnixSeconds > 0 { style.now = reply.timeUnixSeconds }
        if options.output == .json {
            try context.output.send(jsonText(reply, isIndented: false))
        } else if isLive {
            try context.output.send(screen.redraw(view.lines(style, height: height)))
        } else {
            let lines = view.newLines(style)
            if !lines.isEmpty { try context.output.send(lines.joined(separator: "\n") + "\n") }
        }
    }
}

/// `godwit job explain`.
struct JobExplain: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "explain",
        abstract: "Show a job's history: what was decided, when and why.",
        discussion: """
            --figure also draws the history as an SVG file: consumed and desired CPU time, allocation, usage, and the \
            numbered decisions. JSON: JobExplainReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Option(
        help: ArgumentHelp("Also draw the history into this SVG file.", valueName: "file"),
        completion: .file(extensions: ["svg"])
    )
    var figure: String?

    @Flag(
        name: [.customShort("a"), .long],
        help: "Show every decision, including each change of the CPU allocation."
    )
    var all = false

    @Option(
        name: [.customShort("n"), .long],
        help: ArgumentHelp("Only the newest decisions, at most this many; 0 for all.", valueName: "count")
    )
    var limit: UInt32 = 0

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireJobExplainRequest()
        request.job = job.reference
        request.limit = limit
        try await options.withConnection(in: context) { connection in
            let reply = try await connection.call(.jobExplain, request)
            try options.print(reply, in: context) { $0.historyLines(reply, includesAll: all) }
            guard let figure else { return }
            let style = options.outputOptions.presentation(on: context.output, in: context)
            let drawing = Figure(reply: reply, style: style.plain)
            try File.replace(figure, with: Array(drawing.svg().utf8))
            context.diagnostics.write("wrote \(figure)\n")
            let missing = style.plain.missingSamples(reply)
            if !missing.isEmpty { context.diagnostics.write("godwit: \(missing)\n") }
        }
        return .success
    }
}
