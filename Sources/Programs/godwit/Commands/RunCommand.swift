import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import SwiftProtobuf
import Transport

/// `godwit run`.
struct RunCommand: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "run",
        abstract: "Run a command in a container, print its output, and exit with its exit code.",
        discussion: """
            Options go before the image. Mounts are paths on the node; an image that only this machine has is \
            uploaded. Ctrl-C cancels the job, and a second Ctrl-C exits immediately. If a signal ended the container, \
            the status is 128 plus its number. Without an exit code, godwit prints the reason and uses one of its own \
            statuses. JSON: one LogLine on each line; with --detach, JobSubmitReply.

              godwit run debian:12-slim echo hello
              godwit run -it debian:12-slim bash
              godwit run -v ./data:/data:ro -e N=4 -m 2g --cpus 2 python:3.12 python /data/fit.py
              godwit run -d --name fit --deadline 1h --cpu-time 20m ./image.tar
            """
    )

    @OptionGroup var job: RunOptions

    @Flag(name: .shortAndLong, help: "Print the job's id and exit.")
    var detach = false

    @Flag(help: "Ignored: the container is always removed, and the job's record and output are always kept.")
    var rm = false

    @Flag(name: .shortAndLong, help: "Forward standard input; the output is then not stored.")
    var interactive = false

    @Flag(name: .shortAndLong, help: "Allocate a terminal; the output is then not stored.")
    var tty = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    @Argument(
        parsing: .captureForPassthrough,
        help: ArgumentHelp(
            "The image, then arguments for its entry point. Default: the image's command.",
            valueName: "image command"
        )
    )
    var words: [String] = []

    private var line: [String] { words.withoutSeparator }
    private var isAttended: Bool { interactive || tty }

    func validate() throws {
        // ArgumentParser leaves here all that it does not know.
        guard let image = line.first else { throw ValidationError("Name an image") }
        if ["-h", "--help"].contains(image) { throw CleanExit.helpRequest(self) }
        if image.hasPrefix("-") { throw ValidationError("Unknown option '\(image)'") }
        if [".yaml", ".yml", ".json", ".sbatch"].contains(where: image.hasSuffix) {
            throw ValidationError("This takes an image; for a job's file use 'godwit job submit \(image)'")
        }
        if isAttended, detach || options.outputOptions.output == .json {
            throw ValidationError(
                "-i and -t cannot be used with -d or JSON output; to attach later, start the job with -d and "
                    + "use 'godwit job exec -it JOB sh'"
            )
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        // A --raw among the container's words is not ours.
        try await RawText.$isEnabled.withValue(options.outputOptions.raw) {
            let (interruptions, receiver) = AsyncStream<ExitStatus>.makeStream()
            // Before the submission: a job that Ctrl-C overtakes is cancelled too.
            let reply = try await submit(in: context) { if !detach { context.divertInterrupt(receiver) } }
            guard !detach else {
                try options.print(reply, in: context) { _ in [printable(reply.id)] }
                return .success
            }
            context.onInterrupt("godwit: job \(reply.name) may go on; see 'godwit job show \(reply.id)'\n")
            async let interruption = cancel(reply, at: interruptions, in: context)
            let end: WireJobShowReply
            do { end = try await attach(to: reply, in: context) } catch is OutputClosed {
                // As a program in a pipe ends when nobody reads it.
                try await cancel(reply.id, in: context)
                return .success
            } catch var failure as CommandFailure {
                failure.message = withoutStop(failure.message) + "; job \(reply.name) may go on"
                throw failure
            }
            receiver.finish()
            if let status = await interruption { return status }
            JobFollower.warn(of: end.job, in: context)
            return try Self.status(of: end)
        }
    }

    private func submit(
        in context: CommandContext,
        after prepare: @escaping () -> Void
    ) async throws -> WireJobSubmitReply {
        let source = try job.document(
            image: line[0],
            command: Array(line.dropFirst()),
            isAttended: isAttended,
            in: context
        )
        do {
            return try await SubmitOptions(options: options, willSubmit: prepare).submit(
                source,
                as: .only(source.name),
                outcome: "",
                in: context
            )
        } catch let failure as CommandFailure where !failure.problems.isEmpty {
            // Lines of a document that the user never saw would not help.
            throw CommandFailure(
                .usage,
                failure.problems.map { "\($0.path): \(withoutStop($0.message))" }.joined(separator: "; ")
            )
        }
    }

    /// Prints the job's output until it has ended.
    private func attach(to job: WireJobSubmitReply, in context: CommandContext) async throws -> WireJobShowReply {
        let follower = JobFollower(options: options)
        if job.node.isEmpty {
            let reason = context.calendar.localized(oneLine(job.waitsFor))
            context.diagnostics.write("godwit: \(printable(job.name)) waits: \(reason)\n")
            _ = try await follower.wait(for: job.id, in: context) { $0.state != JobState.queued.rawValue }
        }
        if isAttended {
            try await attend(job.id, in: context)
        } else {
            try await LogReader(request: .with { $0.follow = true }, options: options, isJobKnown: true).print(
                job.id,
                in: context
            )
        }
        _ = try await follower.wait(for: job.id, in: context) { $0.hasEnded }
        return try await options.withConnection(in: context) {
            try await $0.call(.jobShow, .with { $0.job.nameOrID = job.id })
        }
    }

    /// Starts the job's program on the user's input and terminal; the job ends with it.
    private func attend(_ id: String, in context: CommandContext) async throws {
        let follower = JobFollower(options: options)
        let waiting = [JobState.queued, .starting].map(\.rawValue)
        if try await follower.wait(for: id, in: context, until: { !waiting.contains($0.state) }).hasEnded {
            return
        }
        let session = Session(interactive: interactive, tty: tty, isRaw: options.outputOptions.raw)
        _ = try await options.withConnection(in: context) {
            try await session.run([], in: id, through: $0, in: context)
        }
    }

    /// Cancels the job when the user interrupts; nil when that does not happen.
    private func cancel(
        _ job: WireJobSubmitReply,
        at interruptions: AsyncStream<ExitStatus>,
        in context: CommandContext
    ) async -> ExitStatus? {
        for await status in interruptions {
            context.diagnostics.write("godwit: cancelling \(printable(job.name)); another Ctrl-C leaves at once\n")
            do { try await cancel(job.id, in: context) } catch {
                (error as? CommandFailure)?.tell(in: context)
            }
            return status
        }
        return nil
    }

    private func cancel(_ id: String, in context: CommandContext) async throws {
        _ = try await options.withConnection(in: context) {
            try await $0.call(.jobCancel, .with { $0.job.nameOrID = id })
        }
    }

    /// The container's exit code; any other end is also explained.
    private static func status(of end: WireJobShowReply) throws -> ExitStatus {
        guard var failure = JobFollower.failure(of: end.job) else { return .success }
        let exit = Reason(end.exitReason) ?? LegacyMessages.reason(ofExit: end.exit)
        if let code = exit?.numbers["exitCode"].flatMap(UInt8.init(exactly:)), code > 0 {
            failure.status = ExitStatus(rawValue: Int32(code))
            if end.job.state == JobState.failed.rawValue { return failure.status }
        }
        if let signal = exit?.numbers["signal"].flatMap(UInt8.init(exactly:)) {
            failure.status = ExitStatus(rawValue: 128 + (exit?.code == .outOfMemory ? 9 : Int32(signal)))
        }
        throw failure
    }
}
