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
    var arguments: [String] = []

    private var commandLine: [String] { arguments.withoutSeparator }
    private var isInteractive: Bool { interactive || tty }

    func validate() throws {
        // ArgumentParser puts every unrecognized argument into `arguments`, including mistyped options.
        guard let image = commandLine.first else { throw ValidationError("Name an image") }
        if ["-h", "--help"].contains(image) { throw CleanExit.helpRequest(self) }
        if image.hasPrefix("-") { throw ValidationError("Unknown option '\(image)'") }
        if [".yaml", ".yml", ".json", ".sbatch"].contains(where: image.hasSuffix) {
            throw ValidationError("This takes an image; for a job's file use 'godwit job submit \(image)'")
        }
        if isInteractive, detach || options.outputOptions.output == .json {
            throw ValidationError(
                "-i and -t cannot be used with -d or JSON output; to attach later, start the job with -d and "
                    + "use 'godwit job exec -it JOB sh'"
            )
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        // Use the parsed flag, because a `--raw` in the container's arguments is not meant for godwit.
        try await RawText.$isEnabled.withValue(options.outputOptions.raw) {
            let (interruptions, receiver) = AsyncStream<ExitStatus>.makeStream()
            // Divert Ctrl-C before the submission, so that a job whose request is in flight is cancelled too.
            let reply = try await submit(in: context) { if !detach { context.divertInterrupt(receiver) } }
            guard !detach else {
                try options.print(reply, in: context) { _ in [printable(reply.id)] }
                return .success
            }
            return try await ForegroundJob(options: options, interactive: interactive, tty: tty)
                .follow(reply, until: (interruptions, receiver), in: context)
        }
    }

    private func submit(
        in context: CommandContext,
        after prepare: @escaping () -> Void
    ) async throws -> WireJobSubmitReply {
        let source = try job.document(
            image: commandLine[0],
            command: Array(commandLine.dropFirst()),
            isInteractive: isInteractive,
            in: context
        )
        do {
            return try await SubmitOptions(options: options, willSubmit: prepare).submit(
                source,
                as: .singleFile(source.name),
                outcome: "",
                in: context
            )
        } catch let failure as CommandFailure where !failure.problems.isEmpty {
            // Omit the source excerpt, because the user never saw the generated job document.
            throw CommandFailure(
                .usage,
                failure.problems.map { "\($0.path): \(withoutFinalPeriod($0.message))" }.joined(separator: "; ")
            )
        }
    }
}
