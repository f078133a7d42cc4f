import ArgumentParser
import ControlAPI
import ControlMessages
import ForeignJobs
import FoundationEssentials
import FunctionMessages
import JobClient
import JobModel
import Reports
import Transport

/// Submits documents for `job submit`, `job edit` and `run`.
struct SubmitOptions {
    var options: ClusterOptions
    var accepted: [Difference] = []
    var allowInfeasible = false
    /// Called after all files are uploaded, just before the job is submitted.
    var willSubmit: () -> Void = {}

    /// Submits one document.
    ///
    /// If it is invalid, the error message includes `outcome`, such as "nothing was submitted".
    func submit(
        _ source: WireDocument,
        as document: DocumentArgument,
        outcome: String,
        in context: CommandContext
    ) async throws -> WireJobSubmitReply {
        let submission = document.submission(of: source, accepting: accepted, options: options, in: context)
        do {
            let reply = try await submission.submit(allowInfeasible: allowInfeasible, willSubmit: willSubmit)
            context.warn(reply.sizeWarning)
            return reply
        } catch { throw CommandFailure.rendering(error, outcome: outcome, options: options.outputOptions, in: context) }
    }

    /// Applies or plans each service of a file.
    func applyServices(
        _ document: DocumentArgument,
        as stack: StackOptions,
        isPlan: Bool,
        in context: CommandContext,
        receive: (WireServiceApplyReply) throws -> Void
    ) async throws {
        let source = try document.load(in: context)
        var submission = document.submission(of: source, accepting: accepted, options: options, in: context)
        submission.conversion.stackName = stack.stack
        submission.prunes = stack.prune
        var outcome = isPlan ? "there is nothing to plan" : "nothing was applied"
        do {
            try await submission.applyServices(isPlan: isPlan, allowInfeasible: allowInfeasible) { reply in
                reply.warnings.forEach(context.warn)
                if !isPlan { outcome = "it and the services after it were not applied" }
                try receive(reply)
            }
        } catch { throw CommandFailure.rendering(error, outcome: outcome, options: options.outputOptions, in: context) }
    }

    /// Applies or plans each function of a file, and prints the results.
    @discardableResult
    func applyFunctions(
        _ document: DocumentArgument,
        isPlan: Bool,
        in context: CommandContext
    ) async throws -> [WireFunction] {
        var functions: [WireFunction] = []
        let source = try document.load(in: context)
        let submission = document.submission(of: source, accepting: accepted, options: options, in: context)
        var outcome = isPlan ? "there is nothing to plan" : "nothing was applied"
        do {
            try await submission.applyFunctions(isPlan: isPlan, allowInfeasible: allowInfeasible) { reply in
                functions.append(reply.function)
                reply.warnings.forEach(context.warn)
                if !isPlan { outcome = "it and the functions after it were not applied" }
                try options.print(reply, in: context) { [$0.functionApplied(reply, isPlan: isPlan)] }
            }
        } catch { throw CommandFailure.rendering(error, outcome: outcome, options: options.outputOptions, in: context) }
        return functions
    }
}

// Passes command-line options to JobClient, and renders its events and failures as text.
extension DocumentArgument {
    /// Sends the document with `sendRequest`, and renders validation errors with their source lines.
    ///
    /// The error message includes `outcome`, such as "nothing was submitted".
    func send<Reply>(
        _ loaded: WireDocument? = nil,
        outcome: String,
        accepting accepted: [Difference],
        attaching extent: AttachmentScope,
        options: ClusterOptions,
        in context: CommandContext,
        _ sendRequest: (WireDocument) async throws -> Reply
    ) async throws -> Reply {
        let submission = submission(
            of: try loaded ?? load(in: context),
            accepting: accepted,
            options: options,
            in: context
        )
        do { return try await submission.perform(attaching: extent, sendRequest) } catch {
            throw CommandFailure.rendering(error, outcome: outcome, options: options.outputOptions, in: context)
        }
    }

    /// Converts another system's file to a job or services.
    ///
    /// The result is empty if the format is not recognized.
    func converted(_ source: WireDocument, asServices: Bool, in context: CommandContext) throws -> [ForeignJob] {
        do {
            if asServices { return try conversion.printableServices(source, by: context.submitter) }
            return try conversion.printableJob(source, by: context.submitter).map { [$0] } ?? []
        } catch {
            throw CommandFailure.rendering(
                error,
                outcome: "nothing was converted",
                options: try .parse([]),
                in: context
            )
        }
    }

    /// Whether the file is a script, so that the words after it are its arguments.
    func isScript(_ source: WireDocument, in context: CommandContext) throws -> Bool {
        do { return try conversion.isScript(source, by: context.submitter) } catch {
            throw CommandFailure.rendering(
                error,
                outcome: "nothing was submitted",
                options: try .parse([]),
                in: context
            )
        }
    }

    private var conversion: Conversion {
        var conversion = Conversion()
        conversion.file = file == "-" ? nil : file
        conversion.image = image
        conversion.arguments = arguments
        conversion.inputs = inputs.byName
        conversion.sbatchOptions = sbatch
        conversion.qsubOptions = qsub
        for volume in volumes { conversion.volumes[volume.name] = volume.folder }
        return conversion
    }

    func submission(
        of source: WireDocument,
        accepting accepted: [Difference],
        options: ClusterOptions,
        in context: CommandContext
    ) -> Submission {
        var submission = options.submission(of: source, in: context)
        submission.conversion = conversion
        submission.conversion.acceptedDifferences = accepted
        return submission
    }
}

extension ClusterOptions {
    /// Creates a submission that prints file conversion notes and upload progress on standard error.
    func submission(of source: WireDocument, in context: CommandContext) -> Submission {
        let request = ConnectionRequest(agents: agents, identity: identity, timeout: timeout)
        var submission = Submission(source, by: context.submitter, now: context.now, sleep: context.sleep) {
            try await context.connect(request)
        }
        BuildFollower(options: self, context: context).attach(to: &submission.builds)
        submission.whileHashing = { try await withProgress("reading \(printable($0))", in: context, $1) }
        let showsProgress = context.diagnostics.isTerminal && outputOptions.output == .table
        var lastProgressAt: Double?
        submission.report = { event in
            switch event {
            case .remarks(let remarks):
                let lines = remarks.map {
                    printable("\(source.name):\($0.line > 0 ? "\($0.line):" : "") \($0.text)") + "\n"
                }
                context.diagnostics.write(lines.joined())
            case .ambiguousDeadline(let note): context.diagnostics.write("godwit: \(note)\n")
            case .warning(let text): context.warn(text)
            case .uploading(let path, let sent, let total):
                let now = context.now()
                lastProgressAt = lastProgressAt ?? now
                guard showsProgress, now - (lastProgressAt ?? now) > 0.2 else { return }
                lastProgressAt = now
                let amounts = [sent, total].map { "\(ByteCount.bytes(Int64($0)))" }.joined(separator: " of ")
                context.diagnostics.write(.line("sending \(printable(path)) ... \(amounts)"))
            case .uploadEnded:
                lastProgressAt = nil
                if showsProgress { context.diagnostics.write(.line("")) }
            }
        }
        return submission
    }
}

extension CommandContext {
    /// Prints an agent's warning, if there is one.
    func warn(_ warning: String) {
        if !warning.isEmpty { diagnostics.write("godwit: warning: \(oneLine(warning))\n") }
    }

    var submitter: SubmitterContext {
        var submitter = SubmitterContext.currentProcess(environment: environment, names: environmentNames)
        submitter.calendar = calendar
        return submitter
    }
}

extension CommandFailure {
    /// Runs JobClient code that only reads files, and converts its errors to `CommandFailure`.
    static func translatingErrors<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let failure as RPCFailure {
            throw CommandFailure(failure.wire)
        } catch SubmissionFailure.usage(let message) { throw CommandFailure(.usage, message) }
    }

    /// Converts a JobClient error to a `CommandFailure`.
    ///
    /// `outcome` states the consequence, such as "nothing was submitted".
    static func rendering(
        _ error: any Error,
        outcome: String,
        options: OutputOptions,
        in context: CommandContext
    ) -> any Error {
        switch error as? SubmissionFailure {
        case nil: return (error as? RPCFailure).map { CommandFailure($0.wire) } ?? error
        case .usage(let message): return CommandFailure(.usage, message)
        case .infeasible(let failure):
            var refused = CommandFailure(failure.wire)
            refused.status = .refused
            return refused
        case .differs(let kind, let differences):
            let all = differences.map(\.rawValue).joined(separator: ",")
            return CommandFailure(
                .refused,
                "the \(kind.rawValue) would behave differently in Godwit, so \(outcome); change it, or add --accept \(all)"
            )
        case .invalidDocument(let document, let cause):
            var failure = CommandFailure(cause.wire)
            let style = options.presentation(on: context.diagnostics, in: context)
            let content =
                ForeignJob.text(ofScript: Array(document.content)).map { Array($0.utf8) } ?? Array(document.content)
            failure.excerpt = documentExcerpt(failure.problems, name: document.name, content: content, style: style)
            failure.message = "\(document.name) has \(style.count(failure.problems.count, "problem")); \(outcome)"
            return failure
        }
    }
}
