import ArgumentParser
import ClusterModel
import ControlMessages
import Methods

/// `godwit job`.
struct JobGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "job",
        abstract: "Submit jobs, follow them, act on them.",
        subcommands: [
            JobSubmit.self, JobPlan.self, JobList.self, JobShow.self, JobWatch.self, JobExplain.self, JobLogs.self,
            JobHold.self, JobRelease.self, JobPause.self, JobResume.self, JobUpdate.self,
            JobCheckpoint.self, JobRestore.self, JobResize.self, JobMigrate.self, JobCancel.self,
            JobRestart.self, JobGraph.self, JobConvert.self,
        ]
    )
}

/// `godwit job list`.
struct JobList: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "list",
        abstract: "List the jobs that have not ended.",
        discussion: "JSON: JobListReply."
    )

    @Flag(name: [.customShort("a"), .long], help: "Also list the jobs that have ended.")
    var all = false

    @Option(
        help: ArgumentHelp("Only jobs in this state; may be repeated.", valueName: "state"),
        completion: .list(JobState.allCases.map(\.rawValue))
    )
    var state: [String] = []

    @Option(
        help: ArgumentHelp("Only the tasks of this array that have begun, or are next.", valueName: "job"),
        completion: jobCompletion
    )
    var tasksOf: String?

    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        for state in state where JobState(rawValue: state) == nil {
            let known = JobState.allCases.map(\.rawValue).joined(separator: ", ")
            throw ValidationError("'\(state)' is not a state of a job; there are \(known)")
        }
    }

    func run(in surroundings: Surroundings) async throws -> ExitStatus {
        var request = WireJobListRequest()
        // Who asks for a state that only ended jobs have wants to see those.
        request.includeEnded = all || state.contains { JobState(rawValue: $0)?.isFinal == true }
        (request.states, request.tasksOf) = (state, tasksOf ?? "")
        let none = [request.includeEnded ? "no jobs" : "no jobs; --all shows those that have ended"]
        guard watching.watch || options.outputOptions.output == .json else {
            var layout = Table.Layout()
            try await options.withConnection(in: surroundings) { connection in
                try await request.forEachPage {
                    try await connection.call(.jobList, $0)
                } _: { page in
                    if !page.nextPageToken.isEmpty { layout.isContinued = true }
                    try options.print(page, in: surroundings) { style in
                        page.jobs.isEmpty && !layout.isContinued
                            ? none : style.table(of: page.jobs).lines(style, &layout)
                    }
                }
            }
            return .success
        }
        // A picture shows no more than its first page.
        let isPicture = watching.watch && surroundings.output.isTerminal && options.outputOptions.output == .table
        request.pageSize = 250
        try await options.printRepeatedly(every: watching.period, in: surroundings) { connection in
            if isPicture { return try await connection.call(.jobList, request) }
            return try await request.allPages { try await connection.call(.jobList, $0) }
        } table: {
            $0.jobs.isEmpty ? none : $1.jobTable($0.jobs)
        }
        return .success
    }
}

/// `godwit job show`.
struct JobShow: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "show",
        abstract: "Show one job: progress, resources, checkpoints, latest decisions.",
        discussion: """
            JSON: JobShowReply; its field specificationJson holds the job as the agent understood it. The values of env \
            are "(hidden)" for all but administrators and the job's owner with the right submit.
            """
    )

    @OptionGroup var job: JobArgument
    @OptionGroup var watching: WatchOptions
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in surroundings: Surroundings) async throws -> ExitStatus {
        var request = WireJobShowRequest()
        request.job = job.reference
        let question = request
        try await options.printRepeatedly(every: watching.period, in: surroundings) {
            try await $0.call(.jobShow, question)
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
            On a terminal the picture is redrawn in place; else one line is printed for each decision and each change. Ends when the \
            job has ended. JSON: one JobWatchReply on each line.
            """
    )

    @Argument(
        help: ArgumentHelp("The job's name or id. Default: all jobs.", valueName: "job"),
        completion: jobCompletion
    )
    var job: String?

    @Option(help: ArgumentHelp("The time between two pictures.", valueName: "duration"), transform: parseDuration)
    var interval: Duration = .seconds(1)

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in surroundings: Surroundings) async throws -> ExitStatus {
        try await JobFollower(options: options, interval: interval).watch(job, in: surroundings)
        return .success
    }
}

/// Follows jobs with a watch: for `job watch` and `job submit --wait`.
struct JobFollower {
    /// How often an agent that went away is looked for, once a second: longer than its restart or upgrade takes.
    static let reconnectLimit = 120
    private static let program = "godwit"

    var options: ClusterOptions
    var interval: Duration = .seconds(1)
    /// What Ctrl-C says besides ending the command.
    var interruptNote = ""

    /// Shows the watch until the job has ended, or for ever when no job is named.
    ///
    /// Jobs live on while their agent restarts; so does the watch. Returns the jobs as they were shown last.
    @discardableResult
    func watch(_ job: String?, in surroundings: Surroundings) async throws -> [WireJobSummary] {
        let isLive = surroundings.output.isTerminal && options.outputOptions.output == .table
        surroundings.onInterrupt((isLive ? LiveScreen.restoration : "") + interruptNote)
        var picture = WatchPicture(options: options.outputOptions, surroundings: surroundings, isLive: isLive)
        defer { if isLive { surroundings.output.write(LiveScreen.restoration) } }
        var request = WireJobWatchRequest()
        if let job { request.job.nameOrID = job }
        request.intervalMilliseconds = UInt32(clamping: max(100, interval.nanoseconds / 1_000_000))
        var attempts = 0
        while true {
            do {
                let question = request
                try await options.withConnection(in: surroundings) { connection in
                    try await connection.follow(.jobWatch, question) { reply in
                        attempts = 0
                        try picture.show(reply)
                        return job == nil || !picture.isOver
                    }
                }
                return picture.jobs
            } catch let failure as CommandFailure where failure.status == .unreachable && picture.hasShown {
                if attempts == 0 {
                    surroundings.diagnostics.write("godwit: \(oneLine(failure.message)); looking for it again\n")
                }
                guard attempts < Self.reconnectLimit else { throw failure }
                attempts += 1
                picture.forgetScreen()
                try await surroundings.sleep(.seconds(1))
            }
        }
    }

    /// Watches the job to its end and reports its fate.
    func follow(_ id: String, in surroundings: Surroundings) async throws -> ExitStatus {
        let shown = try await watch(id, in: surroundings).first
        var request = WireJobShowRequest()
        request.job.nameOrID = id
        let question = request
        var reply = WireJobShowReply()
        do {
            reply = try await options.withConnection(in: surroundings) { try await $0.call(.jobShow, question) }
        } catch let
            failure as CommandFailure where failure.status == .unreachable
        {
            // Its agent may have stopped since; who waits for the job wants its fate.
            guard let shown, shown.hasEnded else { throw failure }
            reply.job = shown
        }
        let job = reply.job
        guard job.hasEnded else {
            throw CommandFailure(
                .failure,
                "the agent ended the watch while job \(id) is \(job.state); follow it again with 'godwit job watch \(id)'"
            )
        }
        if options.outputOptions.output == .json {
            try surroundings.output.send(jsonText(reply, isIndented: surroundings.output.isTerminal))
        }
        guard job.state == JobState.completed.rawValue else {
            let reason = withoutStop(oneLine(job.message))
            // One command to go on with is enough.
            let remedy = reason.contains("`\(Self.program) ") ? "" : "; see 'godwit job explain \(job.id)'"
            throw CommandFailure(
                .failure,
                "job \(job.name) \(job.state == "cancelled" ? "was cancelled" : job.state)"
                    + (reason.isEmpty ? "" : ": \(reason)") + remedy
            )
        }
        if options.outputOptions.output == .table {
            let style = options.outputOptions.presentation(on: surroundings.output, in: surroundings)
            try surroundings.output.send(style.ending(job) + "\n")
        }
        return .success
    }
}

/// The watch as it is shown: a picture in place, lines, or JSON.
private struct WatchPicture {
    private let options: OutputOptions
    private let surroundings: Surroundings
    private let isLive: Bool
    private let height: Int
    private var view = WatchView()
    private var screen: LiveScreen
    private(set) var hasShown = false

    init(options: OutputOptions, surroundings: Surroundings, isLive: Bool) {
        (self.options, self.surroundings, self.isLive) = (options, surroundings, isLive)
        height = surroundings.output.height ?? 24
        screen = LiveScreen(height: height)
    }

    /// The jobs as they were shown last.
    var jobs: [WireJobSummary] { view.jobs }

    /// Whether every watched job has ended.
    var isOver: Bool { !view.jobs.isEmpty && view.jobs.allSatisfy(\.hasEnded) }

    /// Something else was written: the next picture starts below it.
    mutating func forgetScreen() { screen = LiveScreen(height: height) }

    mutating func show(_ reply: WireJobWatchReply) throws {
        view.receive(reply)
        hasShown = true
        var style = options.presentation(on: surroundings.output, in: surroundings)
        // Distances are told from the agent's clock, to which all its times belong.
        if reply.timeUnixSeconds > 0 { style.now = reply.timeUnixSeconds }
        if options.output == .json {
            try surroundings.output.send(jsonText(reply, isIndented: false))
        } else if isLive {
            try surroundings.output.send(screen.redraw(view.lines(style, height: height)))
        } else {
            let lines = view.newLines(style)
            if !lines.isEmpty { try surroundings.output.send(lines.joined(separator: "\n") + "\n") }
        }
    }
}

/// A sentence as part of a longer one.
func withoutStop(_ sentence: String) -> String { sentence.hasSuffix(".") ? String(sentence.dropLast()) : sentence }

/// `godwit job explain`.
struct JobExplain: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "explain",
        abstract: "Tell a job's story: what was decided, when and why.",
        discussion: """
            With --figure the story is also drawn: consumed against desired CPU time, allocation and usage, decisions numbered with \
            their sentences, as one SVG file. JSON: JobExplainReply.
            """
    )

    @OptionGroup var job: JobArgument

    @Option(
        help: ArgumentHelp("Also draw the story into this SVG file.", valueName: "file"),
        completion: .file(extensions: ["svg"])
    )
    var figure: String?

    @Flag(
        name: [.customShort("a"), .long],
        help: "Tell every decision with its reason, also each change of the CPU that the job gets."
    )
    var all = false

    @Option(help: ArgumentHelp("Only the newest decisions, at most this many; 0 for all.", valueName: "count"))
    var limit: UInt32 = 0

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in surroundings: Surroundings) async throws -> ExitStatus {
        var request = WireJobExplainRequest()
        request.job = job.reference
        request.limit = limit
        try await options.withConnection(in: surroundings) { connection in
            let reply = try await connection.call(.jobExplain, request)
            try options.print(reply, in: surroundings) { $0.story(reply, tellsAll: all) }
            guard let figure else { return }
            let style = options.outputOptions.presentation(on: surroundings.output, in: surroundings)
            let drawing = Figure(reply: reply, style: style.plain)
            try File.replace(figure, with: Array(drawing.svg().utf8))
            surroundings.diagnostics.write("wrote \(figure)\n")
            let missing = style.plain.missingSamples(reply)
            if !missing.isEmpty { surroundings.diagnostics.write("godwit: \(missing)\n") }
        }
        return .success
    }
}

/// `godwit job logs`.
struct JobLogs: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "logs",
        abstract: "Print what a job wrote.",
        discussion: """
            The job's standard output goes to standard output, its standard error to standard error. JSON: one LogLine on each line; \
            text is base64. A terminal is shown control characters as escapes, unless you say --raw; a pipe gets every byte.
            """
    )

    @OptionGroup var job: JobArgument

    @Flag(name: [.customShort("f"), .long], help: "Go on until the job has ended.")
    var follow = false

    @Option(name: [.customShort("n"), .long], help: ArgumentHelp("Only the last lines.", valueName: "count"))
    var tail: UInt32?

    @Flag(help: "Only standard output.")
    var stdout = false

    @Flag(help: "Only standard error.")
    var stderr = false

    @Flag(name: [.customShort("t"), .long], help: "Put the time before each line.")
    var timestamps = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if tail == 0 { throw ValidationError("--tail 0 would print nothing; leave it out to print all") }
    }

    func run(in surroundings: Surroundings) async throws -> ExitStatus {
        var request = WireJobLogsRequest()
        request.job = job.reference
        request.follow = follow
        request.tailLines = tail ?? 0
        request.noStdout = stderr && !stdout
        request.noStderr = stdout && !stderr
        if follow { surroundings.onInterrupt("") }
        let style = options.outputOptions.presentation(on: surroundings.output, in: surroundings)
        // Whether the last bytes of each stream ended a line.
        var isOpen = (output: false, error: false)
        var place = LogPlace()
        var attempts = 0
        while true {
            do {
                let question = request
                try await options.withConnection(in: surroundings) { connection in
                    try await connection.stream(.jobLogs, question) { reply in
                        let lines = place.new(reply.lines)
                        // An agent that has nothing new to say is not better than none.
                        if !lines.isEmpty { attempts = 0 }
                        if place.hasGap {
                            surroundings.diagnostics.write(
                                "godwit: lines are missing here; 'godwit job logs \(job.job)' has all that are kept\n"
                            )
                            place.hasGap = false
                        }
                        try show(lines, &isOpen, style, surroundings)
                    }
                }
                return .success
            } catch let failure as CommandFailure where follow && failure.status == .unreachable && place.isKnown {
                // The job lives on while its agent restarts.
                if attempts == 0 {
                    surroundings.diagnostics.write("godwit: \(oneLine(failure.message)); looking for it again\n")
                }
                // What has ended writes nothing more: then the reason is another one.
                if attempts > 0, await hasEnded(in: surroundings) { throw failure }
                guard attempts < JobFollower.reconnectLimit else { throw failure }
                attempts += 1
                place.begin(isTail: tail != nil)
                request.tailLines = LogPlace.tailLineCount
                try await surroundings.sleep(.seconds(1))
            }
        }
    }

    /// Whether an agent says that the job has ended.
    private func hasEnded(in surroundings: Surroundings) async -> Bool {
        var request = WireJobShowRequest()
        request.job = job.reference
        let question = request
        let reply = try? await options.withConnection(in: surroundings) { try await $0.call(.jobShow, question) }
        return reply?.job.hasEnded ?? false
    }

    private func show(
        _ lines: [WireLogLine],
        _ isOpen: inout (output: Bool, error: Bool),
        _ style: Presentation,
        _ surroundings: Surroundings
    ) throws {
        if options.outputOptions.output == .json {
            for line in lines { try surroundings.output.send(jsonText(line, isIndented: false)) }
            return
        }
        // Lines in a row for one stream leave in one write.
        var pending: [UInt8] = []
        var isError = false
        func flush() throws {
            if isError {
                try? surroundings.diagnostics.send(pending)
            } else {
                try surroundings.output.send(pending)
            }
            pending = []
        }
        for line in lines {
            if line.isStderr != isError {
                if !pending.isEmpty { try flush() }
                isError = line.isStderr
            }
            let continues = isError ? isOpen.error : isOpen.output
            if timestamps, !continues { pending += Array("\(style.clock(line.timeUnixSeconds)) ".utf8) }
            pending += line.text
            if !line.isPartial { pending.append(0x0A) }
            if isError { isOpen.error = line.isPartial } else { isOpen.output = line.isPartial }
        }
        if !pending.isEmpty { try flush() }
    }
}

/// How far output was read, so that it can be gone on with after a connection broke: lines have a time and no number.
struct LogPlace {
    /// How many of the last lines are asked for then; an agent sends no more.
    static let tailLineCount: UInt32 = 10_000

    private var time = -Double.infinity
    private var firstTime: Double?
    /// Lines of exactly that time that were read.
    private var count = 0
    /// Lines of that time that come once more.
    private var known = 0
    private var isBeginning = false
    /// Whether more was written since than came again.
    var hasGap = false

    /// Whether anything was read.
    var isKnown: Bool { time > -.infinity }

    /// The same lines come again from here on, or the last of them; `isTail`: those that were read first had others of
    /// their time before them.
    mutating func begin(isTail: Bool = false) {
        known = isTail && time == firstTime ? .max : count
        isBeginning = true
    }

    /// Those of these lines that were not read before.
    mutating func new(_ lines: [WireLogLine]) -> [WireLogLine] {
        if isBeginning, let first = lines.first {
            (hasGap, isBeginning) = (first.timeUnixSeconds > time && isKnown, false)
        }
        firstTime = firstTime ?? lines.first?.timeUnixSeconds
        return lines.filter { line in
            if line.timeUnixSeconds < time, known > 0 { return false }
            if line.timeUnixSeconds == time, known > 0 {
                known -= 1
                return false
            }
            known = 0
            if line.timeUnixSeconds > time {
                (time, count) = (line.timeUnixSeconds, 1)
            } else if line.timeUnixSeconds == time {
                count += 1
            }
            return true
        }
    }
}
