import JobModel
import ClusterState
import ResourceSamples

import class Containers.WritePermit

/// Stores a job's output when its last container has ended, and keeps the files of a job that does not complete.
struct OutputHook: JobHook {
    let host: any ContainerHost

    func update(_ record: JobRecord, in context: RunContext) {
        if case .cancel = record.request { context.container?.abandonOutput?() }
    }

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        let ended = context.now()
        guard let record = await record(of: key, in: context) else { return [] }
        await reportUnstoredFiles(of: key, of: record, after: exit, in: context)
        let report = await store(key, of: record, after: exit, at: ended, in: context)
        // The agent is stopping, and the next one stores the output from the layer.
        if Task.isCancelled { return [] }
        let state = await context.newestState
        let outcome = report.map { OutputOutcome($0, of: record, key, enforcesStageOut: state.hasNewestFormat) }
        var kept: KeptFiles?
        // Read the record again, since storing may take hours.
        if let newest = await self.record(of: key, in: context),
            newest.datasets?.inputs.contains(where: { state.datasets[$0]?.withdrawal != nil }) != true,
            let scope = newest.filesToKeep(after: exit, lacksOutput: outcome?.failsJob == true, at: ended)
        {
            kept = await host.keepFiles(of: key, for: newest, scope, near: outcome?.missingRequired.first)
        }
        let time = context.now()
        var commands = outcome?.commands(nearby: kept?.nearby ?? [], at: time) ?? []
        if kept != nil, state.hasNewestFormat { commands.append(.flow(.keepFiles(job: key.job, time: time))) }
        return commands
    }

    /// The job's record, unless the job has gone on without this container.
    private func record(of key: ContainerKey, in context: RunContext) async -> JobRecord? {
        guard let record = await context.newestState.job(key.job), !record.role.returnsResult else { return nil }
        if record.state.isFinal { return record.incarnation == key.incarnation ? record : nil }
        let isCurrent = record.incarnation == key.incarnation && record.node == context.node
        return isCurrent && record.state.mayHaveContainer || record.lease?.incarnation == key.incarnation ? record : nil
    }

    /// Puts a multi-node job in doubt if a member other than the first has written a part of its dataset.
    private func reportUnstoredFiles(
        of key: ContainerKey,
        of record: JobRecord,
        after exit: ContainerExit,
        in context: RunContext
    ) async {
        guard let number = record.member?.number, number > 0, record.isFinalExit(with: exit),
            record.succeeds(with: exit),
            case let gang = await context.newestState.attemptOwner(of: record).specification, gang.outputDataset != nil,
            let file = await host.firstWrittenFile(of: key, for: record, at: gang.files.outputPaths)
        else { return }
        let message = "Only member 0 writes its dataset, so that lacks the files of member \(number); use `output.to`"
        await context.reportDoubt(Doubt(.output, message, paths: [file]))
    }

    /// Stores the output; nil if none is due.
    private func store(
        _ key: ContainerKey,
        of record: JobRecord,
        after exit: ContainerExit,
        at time: Timestamp,
        in context: RunContext
    ) async -> OutputReport? {
        guard record.specification.files.hasOutput, record.isFinalExit(with: exit) else { return nil }
        let hasFinished = record.hasFinishedWork(with: exit, at: time)
        // By default a dataset version is stored only after a successful exit. In a multi-node job (gang), only the
        // first member writes the version.
        let isWanted = record.specification.files.output?.isAlwaysStored == true || hasFinished
        if record.specification.outputDataset != nil, !isWanted || record.member?.number ?? 0 > 0 { return nil }
        let securityContext = await context.newestState.securityContext(of: record)
        let permit = context.writePermit(for: key)
        let storeTask = Task(name: "job.output") {
            await permit.run {
                await host.storeOutput(of: key, for: record, hasFinished: hasFinished, under: securityContext)
            }
        }
        // A job that was cancelled before its end still gets its output.
        if record.state != .stopping { context.onAbandonedOutput { storeTask.cancel() } }
        return await withTaskCancellationHandler(
            operation: { await storeTask.value },
            onCancel: { storeTask.cancel() }
        )
    }
}

extension JobRecord {
    /// Whether the attempt ends with this container, instead of continuing after a restore or migration.
    func isFinalExit(with exit: ContainerExit) -> Bool {
        guard state.mayHaveContainer, !exit.isInterruption, datasets?.denial == nil else { return false }
        if case .cancel = request { return true }
        if continuesWithNextStep(after: exit) { return false }
        // A stopping checkpoint, a migration and a restore all end the old container with SIGKILL.
        let expectsKill = state == .stopping || checkpoints.open != nil || migrations.current != nil
        return migrations.current?.handover == nil && !(expectsKill && exit == .killed)
    }
}
