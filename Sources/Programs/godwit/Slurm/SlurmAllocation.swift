import ArgumentParser
import ControlMessages
import ForeignJobs
import JobClient
import JobModel
import LinuxSystem
import Methods
import Reports
import SlurmCLI
import SwiftProtobuf

/// A job that `salloc` holds, or in which `srun` starts a step from outside.
struct SlurmAllocation: Sendable {
    /// Names the allocation to `srun`; `SLURM_JOB_ID` would not do, because it may come from a real Slurm.
    static let environmentVariable = "GODWIT_ALLOCATION"
    private static let outputLimit = 64 << 10

    let client: SlurmClient
    let id: String
    let number: String
    var isQuiet = false
    /// Where the program of `salloc` starts; nil for the caller's folder.
    var folder: String?

    private var context: CommandContext { client.context }

    func printNotice(_ text: String) { if !isQuiet { context.diagnostics.write("salloc: \(text)\n") } }

    // MARK: salloc

    /// Waits for the job, runs a program on this machine, and then ends the job with the program's exit code.
    func hold(for program: [String], unless interruptions: AsyncStream<ExitStatus>) async throws -> ExitStatus {
        do {
            guard let variables = try await waitForStart(unless: interruptions) else {
                throw SlurmError("Job allocation \(number) has been revoked; see 'godwit job explain \(number)'")
            }
            printNotice("Granted job allocation \(number)")
            let change = folder.map { ["--chdir=\($0)"] } ?? []
            let status = try await run(
                ["env"] + change + ["\(Self.environmentVariable)=\(number)"] + variables + program
            )
            printNotice("Relinquishing job allocation \(number)")
            if (try? await output(of: AllocationScripts.releaseCommand(status: status))) == nil { await cancel() }
            return ExitStatus(rawValue: status)
        } catch {
            await cancel()
            throw error
        }
    }

    /// Returns the job's variables, or nil if it has ended or the user has interrupted the wait.
    private func waitForStart(unless interruptions: AsyncStream<ExitStatus>) async throws -> [String]? {
        try await withThrowingTaskGroup(of: [String]?.self) { tasks in
            tasks.addTask(name: "salloc.start") {
                let job = try await JobFollower(options: .parse([])).wait(for: id, in: context) {
                    $0.hasEnded || $0.state == JobState.running.rawValue
                }
                if job.hasEnded { return nil }
                return try await output(of: AllocationScripts.printVariablesCommand).filter {
                    $0.hasPrefix("SLURM_") && $0.contains("=")
                }
            }
            tasks.addTask(name: "salloc.interruption") {
                for await _ in interruptions { break }
                return nil
            }
            defer { tasks.cancelAll() }
            return try await tasks.next() ?? nil
        }
    }

    private func run(_ program: [String]) async throws -> Int32 {
        let (interruptions, receiver) = AsyncStream<ExitStatus>.makeStream()
        context.divertInterrupt(receiver)
        let end = try await withThrowingTaskGroup(of: Void.self, returning: ProcessExit.self) { tasks in
            tasks.addTask(name: "salloc.heartbeat") { try await keepAlive() }
            tasks.addTask(name: "salloc.signals") {
                for await status in interruptions {
                    // Ctrl-C is meant for the program.
                    if status == .interrupted { context.divertInterrupt(receiver) } else { await cancel() }
                }
            }
            defer { tasks.cancelAll() }
            return try await tryOnThread { try ProcessRunner.runInForeground(program) }
        }
        return switch end {
        case .exited(let code): code
        case .signalled(let number, _): 128 + number
        }
    }

    /// Runs the heartbeat until the job ends, and starts it again after an agent's restart or a migration.
    private func keepAlive() async throws {
        repeat {
            _ = try? await output(of: AllocationScripts.heartbeatCommand)
            try await context.sleep(.seconds(3))
        } while try await !client.jobs(SlurmSelection(jobs: id)).isEmpty
        printNotice("Job allocation \(number) has been revoked.")
    }

    /// A failure is ignored: the job has ended, or will end without its heartbeat.
    private func cancel() async {
        let request = WireJobCancelRequest.with {
            $0.job.nameOrID = id
            $0.noWait = true
        }
        _ = try? await client.withConnection { try await $0.call(.jobCancel, request) }
    }

    // MARK: srun

    /// Runs a step in the job that `--jobid` or `salloc` names; returns nil if neither names one.
    static func runStep(_ words: [String], with client: SlurmClient) async throws -> ExitStatus? {
        let (options, program) = SbatchCall.split(words, isStep: true)
        let given = options.last { $0.name == "jobid" }?.words.last.map { String($0.trimmingPrefix("--jobid=")) }
        guard let number = given ?? client.context.environment(environmentVariable) else { return nil }
        let selection = try SlurmSelection(jobs: number)
        guard selection.references.count == 1 else { throw SlurmError("--jobid needs the number of one job") }
        let job = try await client.job(selection)
        let allocation = SlurmAllocation(client: client, id: job.id, number: number)
        let stepOptions = options.filter { $0.name != "jobid" }
        guard options.contains(where: { $0.name == "pty" }) else {
            return try await allocation.step(["srun"] + stepOptions.flatMap(\.words) + program, hasTerminal: false)
        }
        if program.isEmpty { throw SlurmError("No command given to execute.") }
        if job.nodeCount > 1, options.contains(where: { [nil, "nodelist", "exclude"].contains($0.name) }) {
            throw SlurmError("--pty runs on the job's first node; enter another with 'godwit job exec -it MEMBER sh'")
        }
        return try await allocation.step(program, hasTerminal: true)
    }

    private func step(_ program: [String], hasTerminal: Bool) async throws -> ExitStatus {
        let submitter = context.submitter
        var environment: [String: String] = [:]
        for name in submitter.environmentNames { environment[name] = submitter.environment(name) }
        let script = AllocationScripts.step(
            environment: environment,
            folder: try File.workingDirectory(),
            umask: submitter.umask
        )
        let path = try await output(of: AllocationScripts.uploadCommand, input: script).joined()
        let (interruptions, receiver) = AsyncStream<ExitStatus>.makeStream()
        context.divertInterrupt(receiver)
        // This is not retried, because the step must not run twice.
        return try await context.connect(SlurmClient.request).closing { connection in
            try await Session(interactive: true, tty: hasTerminal, isRaw: false)
                .run(
                    AllocationScripts.runStepCommand + [path] + program,
                    in: id,
                    through: connection,
                    until: interruptions,
                    in: context
                )
        }
    }

    /// Runs a command in the job, and returns the lines that it printed.
    private func output(of command: [String], input: String = "") async throws -> [String] {
        try await client.withConnection { connection in
            let remote = try await RemoteCommand(command, in: id, through: connection)
            try await remote.sendInput(Array(input.utf8))
            var output: [UInt8] = []
            var errors: [UInt8] = []
            let status = try await remote.waitForExit(
                output: { output += $0.prefix(Self.outputLimit - output.count) },
                errors: { errors += $0.prefix(Self.outputLimit - errors.count) }
            )
            guard status == 0 else {
                throw SlurmError("job \(number): \(oneLine(String(decoding: errors, as: UTF8.self)))")
            }
            return String(decoding: output, as: UTF8.self).split(separator: "\n").map(String.init)
        }
    }
}
