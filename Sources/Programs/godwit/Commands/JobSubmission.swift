import ArgumentParser
import JobModel
import ControlMessages
import ForeignJobs
import FoundationEssentials
import Methods

// Only for the type of `bytes` fields; SwiftProtobuf uses it anyway.

/// A job document on the command line.
struct DocumentArgument: ParsableArguments {
    @Argument(
        help: ArgumentHelp(
            "The job's file; - reads standard input. Relative paths in YAML and JSON start at its folder.",
            valueName: "file"
        ),
        completion: .file(extensions: ["yaml", "yml", "json", "sbatch", "slurm", "pbs", "sh", "nomad", "hcl"])
    )
    var file: String

    @Option(
        help: ArgumentHelp(
            "The image for another system's file: python:3.12, ./image.tar, or ./folder with a root file system. Default: the file's, else the cluster's.",
            valueName: "image"
        )
    )
    var image: String?

    @Option(
        name: .customLong("volume"),
        help: ArgumentHelp(
            "The folder on the nodes that stands for a claim of Kubernetes, or a volume of Nomad or compose; may be repeated.",
            valueName: "name=folder"
        ),
        transform: NamedVolume.init
    )
    var volumes: [NamedVolume] = []

    @Option(
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp(
            "Options of sbatch, which override those in a Slurm script: --sbatch '-t 30 -c 4'; may be repeated.",
            valueName: "options"
        )
    )
    var sbatch: [String] = []

    @Option(
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp("The same with options of qsub, for a PBS script.", valueName: "options")
    )
    var qsub: [String] = []

    @Argument(help: ArgumentHelp("Arguments for a script, after --.", valueName: "argument"))
    var arguments: [String] = []

    /// Asks an agent about the document and shows its problems in their places; `outcome` says what became of it then.
    ///
    /// The agent cannot know the time zone of a deadline that does not name one. It says where that deadline stands,
    /// and is asked once more with the user's zone written there, which agents of every release understand.
    func ask<Reply>(
        about loaded: WireDocument? = nil,
        outcome: String,
        accepting accepted: [Difference],
        enclosing extent: FileAttacher.Extent,
        options: ClusterOptions,
        in context: CommandContext,
        _ plainQuestion: (WireDocument) async throws -> Reply
    ) async throws -> Reply {
        let encloser = FileAttacher(extent, options: options, in: context)
        func question(_ document: WireDocument) async throws -> Reply {
            try await plainQuestion(encloser.enclose(document))
        }
        let source = try loaded ?? load(in: context)
        let given = [
            ("--image is", image != nil), ("--volume is", !volumes.isEmpty), ("--sbatch is", !sbatch.isEmpty),
            ("--qsub is", !qsub.isEmpty), ("further arguments are", !arguments.isEmpty),
        ]
        let foreign = given.first(where: \.1)?.0
        if let job = try await translate(
            source,
            isExpected: foreign != nil,
            outcome: outcome,
            asking: options,
            in: context
        ) {
            let submission = ForeignSubmission(
                job: job,
                source: source,
                outcome: outcome,
                options: options,
                context: context
            )
            try submission.announce(accepting: accepted)
            return try await submission.ask(question)
        }
        if let what = foreign {
            throw CommandFailure(
                .usage,
                "\(what) for files of other systems, and \(source.name) is none; write it there"
            )
        }
        var document = source
        let written = Array(document.content)
        do {
            do {
                return try await question(document)
            } catch let failure as CommandFailure {
                guard let zoned = withTimeZone(written, failure.problems, context.calendar) else { throw failure }
                if !zoned.remark.isEmpty { context.diagnostics.write("godwit: \(zoned.remark)\n") }
                document.content = Data(zoned.content)
                return try await question(document)
            }
        } catch let failure as CommandFailure {
            throw failure.located(in: source, outcome: outcome, options: options.outputOptions, in: context)
        }
    }

    /// The document as it is sent.
    func load(in context: CommandContext) throws -> WireDocument {
        var document = WireDocument()
        let bytes: [UInt8]
        if file == "-" {
            bytes = try context.readStandardInput()
            document.name = "<stdin>"
            document.workingDirectory = try File.workingDirectory()
        } else {
            bytes = try File.read(file)
            document.name = file
            document.workingDirectory = try File.folder(of: file)
        }
        // Agents of every release understand plain text; what is no text is for the agent to refuse. A script is bytes.
        let text = ForeignJob.text(ofScript: bytes) == nil ? try? SavedText.read(bytes) : nil
        document.content = Data(text.map { Array($0.utf8) } ?? bytes)
        return document
    }
}

extension CommandContext {
    /// Prints an agent's warning, if there is one.
    fileprivate func warn(_ warning: String) {
        if !warning.isEmpty { diagnostics.write("godwit: warning: \(oneLine(warning))\n") }
    }
}

extension CommandFailure {
    /// The same with its problems shown in their places in the document; `outcome` says what became of that.
    func located(
        in document: WireDocument,
        outcome: String,
        options: OutputOptions,
        in context: CommandContext
    ) -> CommandFailure {
        guard !problems.isEmpty else { return self }
        var located = self
        let style = options.presentation(on: context.diagnostics, in: context)
        let content =
            ForeignJob.text(ofScript: Array(document.content)).map { Array($0.utf8) } ?? Array(document.content)
        located.excerpt = documentExcerpt(problems, name: document.name, content: content, style: style)
        located.message = "\(document.name) has \(style.count(problems.count, "problem")); \(outcome)"
        return located
    }
}

/// The document with the calendar's zone behind its deadline, and what is odd about that moment, if anything is; nil
/// when that is not what the agent complains about.
func withTimeZone(
    _ content: [UInt8],
    _ problems: [WireDocumentProblem],
    _ calendar: LocalCalendar
) -> (content: [UInt8], remark: String)? {
    guard let problem = problems.first(where: { $0.path == "objective.deadline" }) else { return nil }
    var lines = String(decoding: content, as: UTF8.self).split(separator: "\n", omittingEmptySubsequences: false)
    let (line, column) = (Int(problem.line) - 1, Int(problem.column) - 1)
    guard lines.indices.contains(line), column >= 0 else { return nil }
    let start = lines[line].prefix(column)
    let quote = lines[line].dropFirst(column).prefix { "\"'".contains($0) }
    let rest = lines[line].dropFirst(column + quote.count)
    // All that is written there: half of a moment is another one.
    var text = rest.prefix { character in quote.isEmpty ? !"#,]}".contains(character) : character != quote.first }
    while text.last == " " { text.removeLast() }
    guard let written = WrittenMoment(text: String(text)) else { return nil }
    let (minutes, remark) =
        written.offset.map { (Int($0 / 60), "") }
        ?? offset(of: written, calendar.reading(ofClock: written.clock.seconds))
    let moment = written.text + LocalCalendar.offsetText(minutes)
    guard moment != text else { return nil }
    lines[line] = start + quote + moment + rest.dropFirst(text.count)
    return (Array(lines.joined(separator: "\n").utf8), remark)
}

/// Minutes east of Greenwich for a moment without a zone, and what its author should know of it.
func offset(of written: WrittenMoment, _ reading: LocalCalendar.ClockReading) -> (minutes: Int, remark: String) {
    let text = written.text.replacing("T", with: " ")
    switch reading {
    case .once(let minutes): return (minutes, "")
    case .never(let before, let after):
        // As long after the change as it was meant to be.
        let shown = String((written.clock + .seconds((after - before) * 60)).description.prefix(19))
        let taken = shown.replacing("T", with: " ")
        return (before, "the clocks go forward and skip \(text); using \(taken) instead")
    case .twice(let first, let second):
        let other = LocalCalendar.offsetText(second)
        return (
            first,
            "\(text) occurs twice because the clocks go back; using the first; write \(other) after it for the second"
        )
    }
}

/// `godwit job submit`.
struct JobSubmit: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "submit",
        abstract: "Submit jobs.",
        discussion: """
            What the file can say: godwit help job-file. Its `files`, and an image that only this machine has, are sent first; \
            after a break the same command goes on where it was.

            A job whose deadline cannot be met, or whose image or mounted folder is missing, is refused with status 4, unless \
            --allow-infeasible accepts it all the same. With --wait the command follows the job and ends with its fate: 0 when it \
            completed, 1 when it failed or was cancelled. JSON: JobSubmitReply, with --wait followed by JobShowReply.

            Files of Slurm, PBS, Kubernetes, Marathon, Chronos, Nomad and compose are taken too. What is not carried over is \
            listed first; what would change the result is refused with status 4 unless --accept names it.

            Several files and folders are submitted in order, up to the first that fails: it and the rest are named, and \
            those before it go on. Their --wait is that of 'godwit job wait'. What follows a script is its arguments, so \
            several scripts are submitted by their folder.

              godwit job submit prepare.yaml train.yaml nightly/
              godwit job submit run.sbatch --image python:3.12 -- data.csv
              godwit job submit run.sbatch --sbatch '--time=30 --array=1-10'
              godwit job submit job.yaml --accept secrets,volumes
            """
    )

    @OptionGroup var document: DocumentArgument
    @OptionGroup var accepted: AcceptedDifferences

    @Flag(help: "Accept the job although its deadline cannot be met or something is missing.")
    var allowInfeasible = false

    @Flag(help: "Follow the job and end with its fate.")
    var wait = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let submission = Submission(options: options, accepted: accepted.all, allowInfeasible: allowInfeasible)
        let files = try document.files(in: context)
        guard files.count == 1, let (file, source) = files.first else {
            let jobs = try await context.keepingConnection { try await submission.submitAll(files, in: $0) }
            return wait ? try await JobFollower(options: options).waitForAll(jobs, in: context) : .success
        }
        let reply = try await submission.submit(source, as: file, outcome: "nothing was submitted", in: context)
        try options.print(reply, in: context) { [$0.submissionText(reply)] }
        guard wait else { return .success }
        let note = "godwit: job \(reply.name) goes on; follow it again with 'godwit job watch \(reply.id)'\n"
        return try await JobFollower(options: options, interruptNote: note).follow(reply.id, in: context)
    }
}

/// Makes jobs of documents: for `job submit` and `run`.
struct Submission {
    var options: ClusterOptions
    var accepted: [Difference] = []
    var allowInfeasible = false
    /// Called when all files are sent, and the job itself is next.
    var willSubmit: () -> Void = {}

    /// Submits one document; `outcome` says what became of it when it has problems.
    func submit(
        _ source: WireDocument,
        as document: DocumentArgument,
        outcome: String,
        in context: CommandContext
    ) async throws -> WireJobSubmitReply {
        var request = WireJobSubmitRequest()
        request.allowInfeasible = allowInfeasible
        request.refuseMissing = true
        // A submission that is sent again, to this agent or the next, must not make a second job.
        var generator = SystemRandomNumberGenerator()
        request.idempotencyKey = (0..<2).map { _ in
            String(UInt64.random(in: .min ... .max, using: &generator), radix: 16)
        }
        .joined(separator: "-")
        let submission = request
        let reply = try await document.ask(
            about: source,
            outcome: outcome,
            accepting: accepted,
            enclosing: .content,
            options: options,
            in: context
        ) { document in
            var request = submission
            request.document = document
            willSubmit()
            return try await submit(request, in: context)
        }
        if reply.id.isEmpty { throw refusal(reply) }
        context.warn(reply.sizeWarning)
        return reply
    }

    /// Sends the request, once more when the agent went away meanwhile: the key makes that harmless.
    private func submit(
        _ request: WireJobSubmitRequest,
        in context: CommandContext
    ) async throws -> WireJobSubmitReply {
        var wasConnected = false
        func attempt() async throws -> WireJobSubmitReply {
            try await options.withConnection(in: context) {
                wasConnected = true
                return try await $0.call(.jobSubmit, request)
            }
        }
        do {
            do {
                return try await attempt()
            } catch let failure as CommandFailure where failure.status == .unreachable && wasConnected {
                return try await attempt()
            }
        } catch let failure as CommandFailure {
            if failure.problems.isEmpty, failure.status == .failure, !allowInfeasible,
                await isInfeasible(request, in: context)
            {
                throw CommandFailure(.refused, failure.message)
            }
            throw failure
        }
    }

    /// Whether the agent said no because the job is not possible: its failure has no code for that, its plan has.
    private func isInfeasible(_ request: WireJobSubmitRequest, in context: CommandContext) async -> Bool {
        var question = WireJobPlanRequest()
        question.document = request.document
        let plan = question
        let reply = try? await options.withConnection(in: context) { try await $0.call(.jobPlan, plan) }
        return reply?.admission.verdict == .infeasible
    }

    private func refusal(_ reply: WireJobSubmitReply) -> CommandFailure {
        let sentence = withoutStop(oneLine(reply.admission.reason))
        return CommandFailure(
            .refused,
            "job \(reply.name) was refused: \(sentence); relax the deadline, or submit it with --allow-infeasible"
        )
    }
}

/// `godwit job plan`.
struct JobPlan: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "plan",
        abstract: "Say whether a job's deadline would hold and why, without submitting it.",
        discussion: """
            What the file can say: godwit help job-file. Ends with status 4 when the job is not possible: its deadline cannot be met, or \
            what it needs is not there. Files of other systems are taken as by 'godwit job submit'. JSON: JobPlanReply.
            """
    )

    @OptionGroup var document: DocumentArgument
    @OptionGroup var accepted: AcceptedDifferences
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await document.ask(
            outcome: "there is nothing to plan",
            accepting: accepted.all,
            enclosing: .digests,
            options: options,
            in: context
        ) { document in
            var request = WireJobPlanRequest()
            request.document = document
            let question = request
            return try await options.withConnection(in: context) { try await $0.call(.jobPlan, question) }
        }
        context.warn(reply.sizeWarning)
        try options.print(reply, in: context) {
            $0.admissionLines(name: reply.name, reply.admission, node: reply.node, estimate: reply.estimate)
        }
        return reply.admission.verdict == .infeasible ? .refused : .success
    }
}
