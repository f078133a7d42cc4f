import ArgumentParser
import ControlAPI
import ControlMessages
import ForeignJobs
import FoundationEssentials
import JobClient
import JobModel
import Methods
import Reports
import SlurmCLI
import SwiftProtobuf
import TLS
import Transport

// `sbatch`, `salloc`, and `srun` outside a job.
extension SlurmClient {
    /// A batch script with its `sbatch` options and its arguments.
    private struct Script {
        var call: SbatchCall
        var bytes: [UInt8] = []
        var arguments: [String] = []
        /// The option values, keyed by long option name.
        var options: [String: String] = [:]

        var isSingleton: Bool { options["dependency"]?.split(separator: ",").contains("singleton") == true }
    }

    func sbatch(_ words: [String]) async throws -> ExitStatus {
        let script = try script(of: words)
        if script.options["test-only"] != nil { return try await test(script) }
        let reply = try await submit(script)
        if script.options["parsable"] != nil {
            try print(["\(reply.number)"])
        } else if script.options["quiet"] == nil {
            try print(["Submitted batch job \(reply.number)"])
        }
        return script.options["wait"] == nil ? .success : try await wait(for: reply.id)
    }

    private func script(of words: [String]) throws -> Script {
        let (options, rest) = try split(words, isStep: false)
        var script = Script(call: SbatchCall(options: options.flatMap(\.words), clock: caller.clock))
        if let line = script.call.values(for: [], environment: { _ in nil })["wrap"] {
            guard rest.isEmpty else { throw SlurmError("Script arguments not permitted with --wrap option") }
            guard options.last?.words != ["--wrap"] else { throw SlurmError("option '--wrap' requires an argument") }
            script.bytes = Array("#!/bin/sh\n# This script was created by sbatch --wrap.\n\n\(line)\n".utf8)
            script.call.defaultName = "wrap"
        } else if let file = rest.first {
            guard File.exists(file) else { throw SlurmError("Unable to open file \(file)") }
            script.bytes = try File.read(file)
            script.arguments = Array(rest.dropFirst())
            script.call.path = absolute(file, from: try File.workingDirectory())
            script.call.defaultName = String(file.split(separator: "/").last ?? "")
        } else {
            script.bytes = try context.readStandardInput()
        }
        guard let text = ForeignJob.text(ofScript: script.bytes, assumingScript: true), text.hasPrefix("#!") else {
            let message =
                "This does not look like a batch script. The first line must start with #!, for instance #!/bin/sh"
            throw SlurmError(script.bytes.isEmpty ? "Batch script is empty!" : message)
        }
        script.options = script.call.values(for: script.bytes, environment: context.environment)
        return script
    }

    private func split(
        _ words: [String],
        isStep: Bool
    ) throws -> (options: [(name: String?, words: [String])], rest: [String]) {
        let line = SbatchCall.split(words, isStep: isStep)
        let sallocLacks = ["wait", "output", "error", "input", "open-mode", "export", "requeue"]
        let batchOnlyOptions =
            command == "sbatch" ? [] : ["array", "wrap", "parsable", "test-only"] + (isStep ? [] : sallocLacks)
        guard let unknown = line.options.first(where: { $0.name.map(batchOnlyOptions.contains) ?? true }) else {
            return line
        }
        throw SlurmError("the option '\(unknown.words[0])' is not supported; --help lists the options")
    }

    func salloc(_ words: [String]) async throws -> ExitStatus {
        guard context.environment("GODWIT_JOB_NUMBER") == nil else {
            throw SlurmError("salloc does not work inside a job; use srun for a step, or sbatch for another job")
        }
        let (options, program) = try split(words, isStep: false)
        // Each step brings its caller's environment.
        let allWords = options.flatMap(\.words) + ["--export=NIL", "--no-requeue"]
        var script = Script(call: SbatchCall(options: allWords, clock: caller.clock))
        script.bytes = Array(AllocationScripts.holderScript.utf8)
        script.call.streams = .log
        script.call.isAllocation = true
        script.call.defaultName = "interactive"
        script.options = script.call.values(for: [], environment: context.environment)
        let (interruptions, receiver) = AsyncStream<ExitStatus>.makeStream()
        let reply = try await submit(script) { context.divertInterrupt(receiver) }
        var allocation = SlurmAllocation(client: self, id: reply.id, number: "\(reply.number)")
        allocation.isQuiet = script.options["quiet"] != nil
        allocation.folder = script.options["chdir"]
        if reply.node.isEmpty { allocation.printNotice("Pending job allocation \(reply.number)") }
        let shell = context.environment("SHELL") ?? "/bin/sh"
        return try await allocation.hold(for: program.isEmpty ? [shell] : program, unless: interruptions)
    }

    func srun(_ words: [String]) async throws -> ExitStatus {
        if let status = try await SlurmAllocation.runStep(words, with: self) { return status }
        let (options, program) = try split(words, isStep: true)
        guard let name = program.first?.split(separator: "/").last else {
            throw SlurmError("No command given to execute.")
        }
        let stepOptionNames =
            SbatchCall.stepOptions.map { String($0.prefix { $0 != "=" }) } + ["output", "error", "input", "open-mode"]
        let stepOptions = options.filter { stepOptionNames.contains($0.name ?? "") && $0.name != "pty" }
        let hasTerminal = options.contains { $0.name == "pty" }
        var script = Script(
            call: SbatchCall(
                options: options.filter { !stepOptionNames.contains($0.name ?? "") }.flatMap(\.words),
                clock: caller.clock
            )
        )
        script.bytes = Array("#!/bin/sh\nexec \"$@\"\n".utf8)
        script.arguments = (hasTerminal ? [] : ["srun"] + stepOptions.flatMap(\.words) + ["--"]) + program
        script.call.streams = .log
        script.options = script.call.values(for: [], environment: context.environment)
        // A client can attach only to a job with one container.
        let mayUseSeveralNodes = script.options["ntasks"] != nil && script.options["ntasks-per-node"] != nil
        let isAttached = script.options["nodes"].map { $0 == "1" } ?? !mayUseSeveralNodes
        if hasTerminal, !isAttached { throw SlurmError("--pty needs a job with one node; use --nodes=1") }
        script.call.defaultName = String(name)
        if isAttached { script.call.streams = .attached }
        let job = ForegroundJob(options: try ClusterOptions.parse([]), interactive: isAttached, tty: hasTerminal)
        let (interruptions, receiver) = AsyncStream<ExitStatus>.makeStream()
        let reply = try await submit(script, isFollowed: !isAttached) { context.divertInterrupt(receiver) }
        do { return try await job.follow(reply, until: (interruptions, receiver), in: context) } catch let failure
            as CommandFailure
        {
            context.reportError(failure, as: command)
            return failure.status
        }
    }

    private func submit(
        _ script: Script,
        isFollowed: Bool = false,
        willSubmit: () -> Void = {}
    ) async throws -> WireJobSubmitReply {
        var script = script
        let credentials = try credentials.get()
        let key = try TokenKey.random()
        let hasToken = context.environment("GODWIT_JOB_TOKEN") != "no"
        if hasToken {
            script.call.identity = try key.bundle(
                as: credentials.identity.identity,
                trusting: credentials.identity.authorities
            ).pem
            script.call.agents = credentials.agents.map(\.description).joined(separator: ",")
        }
        let lock = script.isSingleton ? await SingletonLock(sleep: context.sleep) : nil
        defer { lock?.release() }
        if script.isSingleton, lock == nil {
            warn("cannot lock \(SingletonLock.path), so singleton may miss a job that is submitted at the same time")
        }
        var submission = try await submission(of: script)
        submission.isFollowed = isFollowed
        let reply = try await withSubmissionErrors {
            try await submission.submit(
                idempotencyKey: String(key.hash.suffix(24)),
                tokenHash: hasToken ? key.hash : "",
                willSubmit: willSubmit
            )
        }
        if !reply.sizeWarning.isEmpty, showsWarnings(of: script) { warn(reply.sizeWarning) }
        return reply
    }

    private func test(_ script: Script) async throws -> ExitStatus {
        let submission = try await submission(of: script)
        let plan = try await withSubmissionErrors {
            try await submission.perform(attaching: .digests) { document in
                try await withConnection { try await $0.call(.jobPlan, .with { $0.document = document }) }
            }
        }
        if plan.admission.verdict == .infeasible { throw SlurmError("allocation failure: \(plan.admission.reason)") }
        let start = caller.clock.text(max(caller.clock.callTime, Int(whole: plan.estimate.startUnixSeconds)))
        context.diagnostics.write(
            "sbatch: Job 0 to start at \(start)\(plan.node.isEmpty ? "" : " on nodes " + plan.node)\n"
        )
        return .success
    }

    private func submission(of script: Script) async throws -> Submission {
        try caller.requireCluster(among: script.options["clusters"])
        var call = script.call
        var generator = SystemRandomNumberGenerator()
        call.suffix = String(JobID.random(using: &generator).rawValue.prefix(8))
        call.nodeAliases = caller.nodeAliases
        if let list = script.options["exclude"] { try await requireKnownNodes(HostList.expand(list) ?? []) }
        call.program = SlurmProgram.path
        call.isImplicitPartition = try await isImplicit(String(script.options["partition"]?.prefix { $0 != "," } ?? ""))
        if script.isSingleton {
            var selection = try SlurmSelection()
            selection.users = [caller.user]
            selection.names = [script.options["job-name"] ?? call.defaultName]
            call.sameNameJobs = Set(selection.select(try await jobs(selection)).map(\.jobOrArrayReference)).sorted()
        }
        var source = WireDocument()
        source.name = call.defaultName
        source.content = Data(script.bytes)
        source.workingDirectory = try File.workingDirectory()
        var submission = Submission(source, by: context.submitter, now: context.now, sleep: context.sleep) {
            try await context.connect(Self.request)
        }
        submission.conversion.sbatch = call
        submission.conversion.arguments = script.arguments
        submission.conversion.image = script.options["container-image"].map(PyxisOptions.image)
        // Accept all behaviour differences from Slurm that the converter reports, because here they are only guesses
        // based on the script's text. Unsupported options are rejected separately.
        submission.conversion.acceptedDifferences = Difference.allCases
        var filter = RemarkFilter(isVerbose: script.options["verbose"] != nil)
        submission.report = { event in
            guard case .remarks(let remarks) = event, showsWarnings(of: script) else { return }
            for remark in filter.select(remarks) { warn(located(remark.reason, at: remark.line, remark.subject)) }
        }
        return submission
    }

    /// Refuses a misspelt node, as Slurm does, because the job could run on the node that was meant.
    private func requireKnownNodes(_ names: [String]) async throws {
        let known = try await withConnection { try await $0.call(.nodeList).nodes.map(\.name) }
        guard let unknown = Set(names.map { caller.nodeAliases[$0] ?? $0 }).subtracting(known).min() else { return }
        throw SlurmError("Invalid node name specified: --exclude=\(unknown); 'sinfo -N' lists the nodes")
    }

    private func withSubmissionErrors<Reply>(_ body: () async throws -> Reply) async throws -> Reply {
        let text: String
        do { return try await retrying(body) } catch SubmissionFailure.invalidDocument(_, let failure) {
            text = failure.problems.map { located($0.message, at: $0.position.line, $0.path) }.joined(separator: "; ")
        } catch SubmissionFailure.infeasible(let failure) {
            text = failure.message
        } catch {
            let failure = CommandFailure.rendering(error, outcome: "", options: try .parse([]), in: context)
            text = context.calendar.localized((failure as? CommandFailure)?.message ?? "\(failure)")
        }
        throw SlurmError(
            "\(command != "sbatch" ? "Unable to allocate resources" : "Batch job submission failed"): \(text)"
        )
    }

    private func located(_ text: String, at line: Int, _ subject: String) -> String {
        [line > 0 ? "line \(line)" : "", subject, text].filter { !$0.isEmpty }.joined(separator: ": ")
    }

    /// Whether to print warnings, which would confuse programs that read the job number from merged stdout and stderr.
    private func showsWarnings(of script: Script) -> Bool {
        context.diagnostics.isTerminal || script.options["verbose"] != nil
    }

    private func warn(_ text: String) { context.diagnostics.write("\(command): warning: \(printable(text))\n") }

    /// Waits for a job, and returns the highest exit code of its tasks.
    ///
    /// No connection stays open between polls, so a job that runs `sbatch --wait` can be checkpointed.
    private func wait(for id: String) async throws -> ExitStatus {
        var selection = try SlurmSelection(jobs: id)
        var pause = Duration.milliseconds(100)
        while try await !jobs(selection).isEmpty {
            try await context.sleep(pause)
            pause = min(pause * 1.3, .seconds(10))
        }
        selection.endedSince = 0
        let ended = try await jobs(selection)
        for job in ended.filter({ !$0.systemComment.isEmpty }).prefix(10) {
            context.diagnostics.write("sbatch: job \(job.number): \(oneLine(job.systemComment))\n")
        }
        let codes = ended.map { $0.state == .completed ? 0 : max(1, $0.exitCode) }
        return ExitStatus(rawValue: Int32(codes.max() ?? 1))
    }
}
