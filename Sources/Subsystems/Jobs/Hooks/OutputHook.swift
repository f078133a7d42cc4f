import JobModel
package import ClusterState
import ResourceSamples

import class Containers.WritePermit

/// Stores a job's output when its last container has ended.
struct OutputHook: JobHook {
    let host: any ContainerHost

    func update(_ record: JobRecord, in context: HookContext) {
        if case .cancel = record.request { context.container?.abandonOutput?() }
    }

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: HookContext
    ) async -> [Command] {
        let state = await context.newestState
        let node = context.node
        let now = context.now
        guard let record = state.job(key.job), record.specification.files.hasOutput, !record.role.returnsResult,
            record.incarnation == key.incarnation, record.node == node, record.isFinalExit(with: exit)
        else { return [] }
        let isDataset = record.specification.outputDataset != nil
        // A dataset version must be complete, so by default it is stored only after a successful exit. In a multi-node
        // job (gang), only the first member writes the version.
        let output = record.specification.files.output
        let isWanted = output?.isAlwaysStored == true || exit.isSuccess && record.state != .stopping
        if isDataset, !isWanted || record.member?.number ?? 0 > 0 { return [] }
        let place = record.outputLocation + (record.specification.outputFolder == nil ? "" : " of node \(node)")
        let permit = context.writePermit(for: key)
        let storeTask = Task(name: "job.output") {
            await permit.run { await host.storeOutput(of: key, for: record, under: state.securityContext(of: record)) }
        }
        // A job that was cancelled before its end still gets its output.
        if record.state != .stopping { context.container?.abandonOutput = { storeTask.cancel() } }
        let stored = await withTaskCancellationHandler(
            operation: { await storeTask.value },
            onCancel: { storeTask.cancel() }
        )
        guard var report = stored else { return [] }
        if record.specification.allowedSites != nil || record.specification.datasets != nil {
            report = report.redactingPaths
        }
        func note(_ event: JobEvent) -> Command { .recordEvent(event, of: key.job, at: now()) }
        var commands = [Command]()
        var warnings = [String]()
        if let reason = report.failure {
            let retryHint = output == nil || isDataset ? "" : "`godwit output retry \(key)` stores it, "
            let consequence =
                report.isKept
                ? "Node \(node) keeps it: \(retryHint)`godwit output fetch \(key)` copies it."
                : "It is lost."
            warnings.append(
                "Its output was not stored in \(place): \(reason)\(reason.hasSuffix(".") ? "" : ".") \(consequence)"
            )
        } else if output == nil {
            commands.append(note(.outputStaged(report.staging)))
        } else if !report.isEmpty {
            commands.append(note(.outputStored(in: place)))
        }
        // In most gangs only the first member writes results.
        let missing = record.member?.number ?? 0 == 0 ? report.missingPaths : []
        let missingRequired = missing.filter { output?.requiredPaths?.contains($0) == true }
        let missingOptional = missing.filter { !missingRequired.contains($0) }
        if !missingRequired.isEmpty {
            warnings.append("It wrote nothing at \(pathList(missingRequired)), which is required.")
            warnings.append("Files at paths that were not named are lost; check the spelling, and run it again.")
        }
        if !missingOptional.isEmpty { warnings.append("It wrote nothing at \(pathList(missingOptional)).") }
        let sentence = (warnings + report.warnings).joined(separator: " ")
        guard !sentence.isEmpty else { return commands }
        let job = key.job
        let incarnation = key.incarnation
        let failsJob = report.failure != nil || !missingRequired.isEmpty
        let warning = Command.flow(.warnOfOutput(job: job, incarnation: incarnation, sentence: sentence, time: now()))
        if state.versionRefusal(to: warning) == nil {
            commands.append(warning)
        } else if !failsJob {
            commands.append(note(JobEvent(.warned, sentence)))
        }
        if failsJob {
            commands.append(.flow(.keepOutput(job: job, incarnation: incarnation, sentence: sentence, time: now())))
        }
        return commands
    }

    /// Lists the first paths only, because the text is stored in the job's record.
    private func pathList(_ paths: [String]) -> String {
        paths.prefix(3).map { $0.prefix(200) }.joined(separator: ", ")
            + (paths.count > 3 ? " and \(paths.count - 3) more" : "")
    }
}

extension JobRecord {
    /// The subfolders of `output.to` for a scheduled run, an array task, or a gang member other than the first.
    package var outputSubfolders: [String] {
        (flow?.variables ?? []).filter { ["GODWIT_TURN", "GODWIT_TASK_INDEX"].contains($0.name) }.map(\.value)
            + [member?.number ?? 0].filter { $0 > 0 }.map(GangLaunch.hostname)
    }

    /// The destination of the job's output, for messages.
    var outputLocation: String {
        specification.files.output?.destination.appending(outputSubfolders.joined(separator: "/")).description
            ?? "its destinations"
    }

    /// Whether the attempt ends with this container, instead of continuing after a restore or migration.
    func isFinalExit(with exit: ContainerExit) -> Bool {
        guard state.mayHaveContainer, !exit.isInterruption, datasets?.denial == nil else { return false }
        if case .cancel = request { return true }
        if continuesWithNextStep(after: exit) { return false }
        // A stopping checkpoint, a migration and a restore all end the old container with SIGKILL.
        let expectsKill = state == .stopping || openCheckpoint != nil || migration != nil
        return migration?.handover == nil && !(expectsKill && exit == .killed)
    }
}
