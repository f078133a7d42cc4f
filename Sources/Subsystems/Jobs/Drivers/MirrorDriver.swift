import BatchSystem
import ClusterState
import JobModel
import LinuxSystem
import Logging
import Synchronization
import Transport
import Waiting

/// Runs a mirrored job: a batch script that this node submits to an external batch system, and then follows.
///
/// One operation lasts from the submission to the end. A restarted agent continues it from the job's journal.
@NodeActor struct MirrorDriver: JobDriver {
    let runner: JobRunner

    func start(_ record: JobRecord, _ key: ContainerKey) {
        runner.runOperation(.mirror) { [self] in
            guard let mirroring = host.abilities.mirroring else {
                let exit = ContainerExit.notStarted(reason: "node \(node) has no batch system")
                return await finish(key, MirrorCore.Journal(end: .init(exit: exit, time: now())))
            }
            mirroring.polledKeys.withLock { _ = $0.insert(key) }
            defer { mirroring.polledKeys.withLock { _ = $0.remove(key) } }
            guard let journal = await openJournal(of: record, key, mirroring) else {
                // The next pass tries again.
                try? await Task.sleep(for: settings.stopRetry)
                return
            }
            var shell = MirrorShell(key: key, mirroring: mirroring, now: now) { [controller] in
                await controller.intent(for: key)
            } onProblem: { [self] in
                logger.warning("mirror.failed", metadata: ["job": "\(key)", "error": "\($0)"])
                await recordEvent(
                    JobEvent(.warned, "Node \(node) cannot submit or follow its batch job, and keeps trying: \($0)")
                )
            }
            shell.timeLimit = record.specification.scheduling.timeLimit
            shell.onProgress = { [self] in await reportProgress($0, of: key) }
            await finish(key, await shell.run(from: journal))
        }
    }

    /// Reads the journal, or prepares the folder of a job without a journal; nil if that must wait.
    private func openJournal(
        of record: JobRecord,
        _ key: ContainerKey,
        _ mirroring: Mirroring
    ) async -> MirrorCore.Journal? {
        let folder = mirroring.folder(of: key)
        do {
            if let journal = try await tryOnThread({ try folder.journal() }) { return journal }
        } catch {
            logger.warning("mirror.journal.unreadable", metadata: ["job": "\(key)", "error": "\(error)"])
            // The job may have been submitted, so count one attempt.
            return MirrorCore.Journal(attempts: 1, progress: record.mirror.map { .init(status: $0) })
        }
        if let status = record.mirror { return MirrorCore.Journal(attempts: 1, progress: .init(status: status)) }
        let intent = await controller.intent(for: key)
        guard intent == .run else { return intent == .cancel ? MirrorCore.Journal() : nil }
        let state = await newestState
        let prepareTask = Task(name: "mirror.prepare") {
            guard mirroring.isEnabled, state.node(node)?.owner != nil || state.isStandalone else {
                throw MirrorScript.Problem(description: "node \(node) needs `batch.mirror`, and in a cluster an owner")
            }
            var plan = await runner.plan(record, key)
            for hook in controller.hooks(for: record) { try await hook.prestart(&plan, of: record, in: runner.context) }
            try await tryOnThread { [plan] in try folder.prepare(plan) }
        }
        await runner.onAbort { _ in prepareTask.cancel() }
        do {
            try await prepareTask.value
            return MirrorCore.Journal()
        } catch let failure as RPCFailure where failure.code == .unavailable {
            logger.warning("job.start.postponed", metadata: ["job": "\(job)", "reason": "\(failure)"])
            return nil
        } catch {
            let reason = error is CancellationError ? "it was being stopped" : "\(error)"
            return MirrorCore.Journal(end: .init(exit: .notStarted(reason: reason), time: now()))
        }
    }

    private func reportProgress(_ progress: MirrorCore.Progress, of key: ContainerKey) async {
        guard fence.mayRun, let record = await controller.currentRecord(of: key) else { return }
        let commands = changes(progress, to: record, at: now())
        if !commands.isEmpty { await report(commands) }
    }

    /// The commands that bring the record up to date.
    private func changes(_ progress: MirrorCore.Progress, to record: JobRecord, at time: Timestamp) -> [Command] {
        var commands = [Command]()
        var recordedStatus = record.mirror
        func mirror(_ status: MirrorStatus, at time: Timestamp) {
            guard status != recordedStatus else { return }
            commands.append(.flow(.mirror(job: job, incarnation: record.incarnation, status: status, time: time)))
            recordedStatus = status
        }
        if record.state == .starting, let started = progress.started {
            // Cores are charged from the start, even if the batch job ended before a query saw it run.
            var running = MirrorStatus(id: progress.status.id, state: BatchJob.State.running.rawValue)
            running.cpus = progress.status.cpus
            let moment = min(max(started, record.stateSince), time)
            mirror(running, at: moment)
            commands.append(.job(.started(job: job, incarnation: record.incarnation, time: moment)))
        }
        mirror(progress.status, at: time)
        return commands
    }

    /// Stores the output, reports the end, and deletes the folder.
    private func finish(_ key: ContainerKey, _ journal: MirrorCore.Journal) async {
        // Wait for a lease: storing output needs the job's secrets, and proof that the job is still on this node.
        while !fence.mayRun { try? await Task.sleep(for: .milliseconds(200)) }
        if let end = journal.end, let record = await controller.currentRecord(of: key) {
            let time = min(max(end.time, record.stateSince), now())
            var commands = journal.progress.map { changes($0, to: record, at: time) } ?? []
            if journal.progress?.started != nil {
                // Pass a lost job as failed, since hooks expect a lost job to continue elsewhere and store no output.
                let exit = end.exit == .lost ? .exited(code: 1) : end.exit
                for hook in controller.hooks(for: record) {
                    commands += await hook.exited(key, with: exit, lastSample: nil, in: runner.context)
                }
            }
            commands.append(
                .job(.exited(job: job, incarnation: key.incarnation, exit: end.exit, consumed: nil, time: time))
            )
            // No outcome means that the agent is stopping. Keep the folder, which the agent needs after its restart.
            guard await !report(commands).isEmpty else { return }
            // Wait until the local state shows the end. Otherwise the missing folder would cause a new submission.
            while await controller.currentRecord(of: key) != nil { try? await Task.sleep(for: .milliseconds(200)) }
        }
        await runner.cleanUp(key)
        await controller.removeMirrorFolders(of: key)
    }
}

extension NodeController {
    /// Deletes the folders of an ended job that ran in an external batch system, but not its logs.
    fileprivate func removeMirrorFolders(of key: ContainerKey) async {
        let folders = [
            host.abilities.files?.nodeFiles.outputFolder(of: key), host.abilities.mirroring?.folder(of: key).path,
        ]
        do { try await tryOnThread { for case let folder? in folders { try FileSystem.removeAll(folder) } } } catch {
            // The next start of the agent tries again.
            logger.warning("mirror.remove.failed", metadata: ["job": "\(key)", "error": "\(error)"])
        }
    }

    fileprivate func intent(for key: ContainerKey) async -> MirrorCore.Intent {
        // Read the lease first, so that the state is at least as new as the lease.
        let hasLease = fence.mayRun
        let record = await currentRecord(of: key)
        if record?.state == .stopping { return .cancel }
        return !hasLease ? .unknown : record == nil ? .cancel : .run
    }

    /// Cancels the external batch jobs whose Godwit jobs ended while this agent was down, and deletes their folders.
    func cancelOrphanedMirrors() async {
        guard let mirroring = host.abilities.mirroring else { return }
        let keys = await onThread { mirroring.keys() }
        do { try await waitUntil(every: .milliseconds(200)) { keys.isEmpty || fence.mayRun } } catch { return }
        for key in keys
        where await currentRecord(of: key) == nil && !mirroring.polledKeys.withLock({ $0.contains(key) }) {
            logger.warning("mirror.stray", metadata: ["job": "\(key)"])
            Task(name: "mirror.stray") {
                let journal = await onThread { try? mirroring.folder(of: key).journal() }
                let shell = MirrorShell(key: key, mirroring: mirroring, now: now) {
                    .cancel
                } onProblem: { [logger] in
                    logger.warning("mirror.failed", metadata: ["job": "\(key)", "error": "\($0)"])
                }
                _ = await shell.run(from: journal ?? MirrorCore.Journal(attempts: 1))
                await removeMirrorFolders(of: key)
            }
        }
    }
}
