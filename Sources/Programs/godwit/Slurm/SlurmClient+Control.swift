import ControlMessages
import ForeignJobs
import FoundationEssentials
import JobClient
import LinuxSystem
import Methods
import SlurmCLI
import SwiftProtobuf

// `scancel` and `scontrol`.
extension SlurmClient {
    func scancel(_ arguments: [String]) async throws -> ExitStatus {
        let command = try Scancel(arguments, caller: caller)
        if let signal = command.signal { return try await run(command.command(sending: signal), in: command.selection) }
        // Cancelling fails harmlessly for a job that has just ended, so report only failures that recur on a second
        // pass.
        if try await cancel(command).isEmpty { return .success }
        return report(try await cancel(command))
    }

    private func cancel(_ command: Scancel) async throws -> [CommandFailure] {
        var failures: [CommandFailure] = []
        for round in command.targets(among: try await jobs(command.selection)) where !round.isEmpty {
            failures += try await withConnection { connection in
                try await round.concurrentMap { job -> CommandFailure? in
                    do {
                        _ = try await connection.call(
                            .jobCancel,
                            .with {
                                $0.job.nameOrID = job
                                $0.noWait = true
                                $0.onlyJobs = true
                            }
                        )
                        return nil
                    } catch let failure as CommandFailure where failure.status != .unreachable { return failure }
                }
            }.compactMap(\.self)
        }
        return failures
    }

    /// Runs a program in the container of each selected job.
    private func run(_ program: [String], in selection: SlurmSelection) async throws -> ExitStatus {
        let running = selection.select(try await jobs(selection)).filter { $0.state == .running }
        if running.isEmpty, !selection.references.isEmpty {
            throw SlurmError("Kill job error: Invalid job id specified; only a running job takes a signal")
        }
        return try await forEach(running) { job, connection in
            let remote = try await RemoteCommand(program, in: job.id, through: connection)
            remote.sendInput(from: nil)
            guard try await remote.waitForExit(output: { _ in }, errors: { try context.diagnostics.send($0) }) == 0
            else {
                throw CommandFailure(.failure, "Kill job error on job id \(job.displayID)")
            }
        }
    }

    func scontrol(_ arguments: [String]) async throws -> ExitStatus {
        let command = try Scontrol(arguments, caller: caller)
        switch command.action {
        case .text(let lines): return try print(lines)
        case .showJobs(let selection): return try print(command.lines(await jobs(selection), selection))
        case .showNodes(let names): return try print(command.lines(nodes: names, of: await cluster()))
        case .showPartitions(let names): return try print(command.lines(partitions: names, of: await cluster()))
        case .showReservations(let names): return try print(command.lines(reservations: names, of: await cluster()))
        case .showLicences(let names): return try print(command.lines(licences: names, of: await cluster()))
        case .writeScript(let selection, let file): return try await writeScript(of: selection, to: file)
        case .control(let verb, let selection, let update): return try await control(verb, selection, update)
        case .requeue(let selection): return try await requeue(selection)
        case .ping:
            let leader = try await context.connect(Self.request).closing { try await $0.call(.status).leader }
            try print(["Slurmctld(primary) at \(leader.isEmpty ? "(null) is DOWN" : "\(leader) is UP")"])
            return leader.isEmpty ? .failure : .success
        }
    }

    private func writeScript(of selection: SlurmSelection, to file: String?) async throws -> ExitStatus {
        struct Program: Decodable { let command, arguments: [String] }
        var selection = selection
        selection.endedSince = 0
        let job = try await job(selection)
        let reply = try await withConnection { try await $0.call(.jobShow, .with { $0.job.nameOrID = job.id }) }
        guard let program = try? JSONDecoder().decode(Program.self, from: Data(reply.specificationJson.utf8)),
            let script = SbatchCall.script(command: program.command, arguments: program.arguments)
        else { throw SlurmError("job script retrieval failed: job \(job.displayID) has no script, or is archived") }
        if file == "-" {
            try context.output.send(script)
            context.output.finish()
            return .success
        }
        let path = file ?? "slurm-\(job.number).sh"
        do { try Data(script).write(to: URL(filePath: path)) } catch {
            throw SlurmError("cannot write \(path); name another file, or - for standard output")
        }
        return try print(["batch script for job \(job.number) written to \(path)"])
    }

    private func control(
        _ verb: String,
        _ selection: SlurmSelection,
        _ update: Scontrol.Update
    ) async throws -> ExitStatus {
        var request = WireJobSteerRequest.with {
            $0.verb = verb
            $0.jobs = selection.targets
        }
        if let seconds = update.timeLimit { request.longestRunSeconds = Double(seconds) }
        if let priority = update.priority { request.priority = Int32(clamping: priority) }
        if let count = update.maxConcurrentTasks { request.atOnce = UInt32(clamping: count) }
        if let account = update.account { request.account = account }
        if let reservation = update.reservation { request.reservation = reservation }
        if let partition = update.partition { request.queue = try await isImplicit(partition) ? "" : partition }
        let reply = try await withConnection { try await $0.call(.jobSteer, request) }
        return report(reply.refusals.map { CommandFailure(.failure, $0) })
    }

    /// Whether the name is the implicit partition, which stands for jobs that have no queue.
    func isImplicit(_ partition: String) async throws -> Bool {
        guard partition == SlurmCluster.implicitPartition else { return false }
        return try await withConnection { try await $0.call(.sharesShow).queues.allSatisfy { $0.name != partition } }
    }

    private func requeue(_ selection: SlurmSelection) async throws -> ExitStatus {
        let live = selection.select(try await jobs(selection))
        if live.isEmpty { throw SlurmError("Invalid job id specified; 'godwit job restart' runs an ended job again") }
        return try await forEach(live.filter { $0.state != .pending }) { job, connection in
            guard job.requeues else { throw CommandFailure(.failure, "job \(job.displayID) has --no-requeue") }
            _ = try await connection.call(
                .jobRestore,
                .with {
                    $0.job.nameOrID = job.id
                    $0.fromBeginning = true
                    // A script requeues itself after it has saved its own state.
                    $0.keepsFiles = true
                    $0.noWait = true
                }
            )
        }
    }

    /// Runs `body` once for each job, without retries, because a signal or requeue must not take effect twice.
    private func forEach(
        _ jobs: [SlurmJob],
        _ body: (SlurmJob, any AgentConnection) async throws -> Void
    ) async throws -> ExitStatus {
        try await withConnection { connection in
            var failures: [CommandFailure] = []
            for job in jobs {
                do { try await body(job, connection) } catch let failure as CommandFailure { failures.append(failure) }
            }
            return report(failures)
        }
    }

    private func report(_ failures: [CommandFailure]) -> ExitStatus {
        for failure in failures { context.reportError(failure, as: command) }
        return failures.isEmpty ? .success : .failure
    }
}
