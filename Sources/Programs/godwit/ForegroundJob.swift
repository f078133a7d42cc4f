import ControlMessages
import JobClient
import JobModel
import Methods
import Reports
import SwiftProtobuf
import Transport

/// A job that runs in the foreground like a local shell command, for `godwit run` and `srun`.
struct ForegroundJob {
    let options: ClusterOptions
    let interactive: Bool
    let tty: Bool
    /// The job's project; such a job outlives this process unless Ctrl-C cancels it.
    var project: ProjectRun?
    /// The build that the job waits for.
    var build: WireImageBuildJob?
    /// Whether the job mounts a volume, and so may be frozen when that is full.
    var hasVolumes = false

    private var isInteractive: Bool { interactive || tty }

    /// Follows a submitted job until it ends, cancels it on Ctrl-C or SIGTERM, and returns its exit status.
    func follow(
        _ reply: WireJobSubmitReply,
        until interrupts: (AsyncStream<ExitStatus>, AsyncStream<ExitStatus>.Continuation),
        in context: CommandContext
    ) async throws -> ExitStatus {
        let (interruptions, receiver) = interrupts
        context.onInterrupt("godwit: job \(reply.name) may still be running; see 'godwit job show \(reply.id)'\n")
        let hint = project.map { "; \($0.hint(for: reply))" } ?? ""
        if project != nil, !isInteractive {
            context.diagnostics.write("godwit: job \(reply.name) goes on if this terminal closes; Ctrl-C cancels it\n")
        }
        let building = Task(name: "run.build") { try await followBuild(in: context) }
        async let interruption = cancel(reply, at: interruptions, thenStopping: building, in: context)
        let endedJob: WireJobShowReply
        let outputProblem: String?
        do {
            let buildFailure = try await building.value
            if let buildFailure {
                buildFailure.report(in: context)
                return buildFailure.status
            }
            (endedJob, outputProblem) = try await attach(to: reply, in: context)
        } catch is OutputClosed where project == nil {
            // The output pipe was closed, so stop the job, as SIGPIPE would stop a local program.
            try await cancel(reply.id, in: context)
            return .success
        } catch is OutputClosed {
            throw CommandFailure(.failure, "the output was closed, and job \(reply.name) goes on\(hint)")
        } catch var failure as CommandFailure {
            failure.message = withoutFinalPeriod(failure.message) + "; job \(reply.name) may still be running\(hint)"
            throw failure
        }
        receiver.finish()
        if let status = await interruption { return status }
        JobFollower.warn(of: endedJob.job, in: context)
        context.onInterrupt("godwit: job \(reply.name) has ended\(hint)\n")
        do { try await project?.fetchResults(of: reply, options: options, in: context) } catch let failure
            as CommandFailure
        {
            guard JobFollower.failure(of: endedJob.job) != nil else { throw failure }
            // The program's own status matters more.
            failure.report(in: context)
        }
        if let outputProblem, JobFollower.failure(of: endedJob.job) == nil {
            throw CommandFailure(
                .failure,
                "job \(reply.name) has completed, but \(outputProblem); run it again, or let it write to a file"
            )
        }
        return try Self.status(of: endedJob)
    }

    /// Prints the output of the build, and returns its failure; nil also if Ctrl-C has stopped this.
    private func followBuild(in context: CommandContext) async throws -> CommandFailure? {
        guard let build else { return nil }
        do {
            return JobFollower.failure(of: try await BuildFollower(options: options, context: context).follow(build))
        } catch _ where Task.isCancelled {
            // Other runs may wait for the same build, and the next one can use it.
            context.diagnostics.write("godwit: the build goes on; 'godwit job cancel \(build.name)' stops it\n")
            return nil
        }
    }

    /// Prints the job's output until it has ended, and returns the job and what is wrong with that output.
    private func attach(
        to job: WireJobSubmitReply,
        in context: CommandContext
    ) async throws -> (WireJobShowReply, String?) {
        let follower = JobFollower(options: options)
        if job.node.isEmpty, build == nil, !job.waitsFor.isEmpty {
            let reason = context.calendar.localized(oneLine(job.waitsFor))
            context.diagnostics.write("godwit: \(printable(job.name)) waits: \(reason)\n")
            _ = try await follower.wait(for: job.id, in: context) { $0.state != JobState.queued.rawValue }
        } else if job.node.isEmpty || build != nil {
            // The scheduler may only need a moment to place the job.
            try await BuildFollower(options: options, context: context).waitForStart(job.id, job.name)
        }
        let pauses = hasVolumes ? Task(name: "run.pauses") { try await reportPauses(of: job, in: context) } : nil
        defer { pauses?.cancel() }
        var outputProblem: String?
        if isInteractive {
            try await runSession(job.id, in: context)
        } else {
            outputProblem = try await ForegroundOutput(job: job.id, options: options).print(in: context)
        }
        _ = try await follower.wait(for: job.id, in: context) { $0.hasEnded }
        let endedJob = try await options.withConnection(in: context) {
            try await $0.call(.jobShow, .with { $0.job.nameOrID = job.id })
        }
        return (endedJob, outputProblem)
    }

    /// Says why the job stands still, each time that it does.
    private func reportPauses(of job: WireJobSubmitReply, in context: CommandContext) async throws {
        let follower = JobFollower(options: options)
        // A short job needs no further connection.
        try await Task.sleep(for: .seconds(2))
        while case let summary = try await follower.wait(
            for: job.id,
            in: context,
            until: { $0.halt == "paused" || $0.hasEnded }
        ),
            !summary.hasEnded
        {
            context.diagnostics.write("godwit: \(printable(job.name)): \(oneLine(summary.message))\n")
            _ = try await follower.wait(for: job.id, in: context) { $0.halt != "paused" }
        }
    }

    /// Starts the job's program attached to the user's input and terminal; the job ends when the program exits.
    private func runSession(_ id: String, in context: CommandContext) async throws {
        let follower = JobFollower(options: options)
        let waitingStates = [JobState.queued, .starting].map(\.rawValue)
        if try await follower.wait(for: id, in: context, until: { !waitingStates.contains($0.state) }).hasEnded {
            return
        }
        let session = Session(interactive: interactive, tty: tty, isRaw: options.outputOptions.raw)
        _ = try await options.withConnection(in: context) {
            try await session.run([], in: id, through: $0, in: context)
        }
    }

    /// Cancels the job on Ctrl-C or SIGTERM, and returns the signal's exit status, or nil if no signal arrived.
    private func cancel(
        _ job: WireJobSubmitReply,
        at interruptions: AsyncStream<ExitStatus>,
        thenStopping building: Task<CommandFailure?, any Error>,
        in context: CommandContext
    ) async -> ExitStatus? {
        for await status in interruptions {
            // A laptop that shuts down sends SIGTERM.
            if let project, status != .interrupted {
                context.diagnostics.write("godwit: job \(job.name) goes on; \(project.hint(for: job))\n")
                endProcess(status)
            }
            context.diagnostics.write(
                "godwit: cancelling \(printable(job.name)); press Ctrl-C again to exit immediately\n"
            )
            do { try await cancel(job.id, in: context) } catch {
                (error as? CommandFailure)?.report(in: context)
            }
            building.cancel()
            return status
        }
        return nil
    }

    private func cancel(_ id: String, in context: CommandContext) async throws {
        _ = try await options.withConnection(in: context) {
            try await $0.call(.jobCancel, .with { $0.job.nameOrID = id })
        }
    }

    /// Returns the container's exit code.
    ///
    /// If the job ended in another way, throws a failure that says why.
    private static func status(of endedJob: WireJobShowReply) throws -> ExitStatus {
        guard var failure = JobFollower.failure(of: endedJob.job) else { return .success }
        let exit = Reason(endedJob.exitReason) ?? LegacyMessages.reason(ofExit: endedJob.exit)
        if let code = exit?.numbers["exitCode"].flatMap(UInt8.init(exactly:)), code > 0 {
            failure.status = ExitStatus(rawValue: Int32(code))
            // A shell's own words for 126 and 127 can mislead, as when it calls a script from Windows "not found".
            if endedJob.job.state == JobState.failed.rawValue, code != 126, code != 127 { return failure.status }
        }
        if let signal = exit?.numbers["signal"].flatMap(UInt8.init(exactly:)) {
            failure.status = ExitStatus(rawValue: 128 + (exit?.code == .outOfMemory ? 9 : Int32(signal)))
        }
        throw failure
    }
}
