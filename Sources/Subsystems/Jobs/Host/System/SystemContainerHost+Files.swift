import JobModel
package import ClusterState
import Containers
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Logging
import SwiftProtobuf

// The mounts, input files and output of containers.
extension SystemContainerHost {
    /// The job's mounts.
    ///
    /// A job on the node's root file system also gets the host folders that its user is allowed to use.
    func mounts(of plan: ContainerPlan) -> [JobSpecification.Mount] {
        let jobMounts = plan.specification.mounts
        guard plan.specification.runsOnNodeFiles, let securityContext = plan.securityContext else { return jobMounts }
        // Skip an allowed folder that this node lacks or the user cannot reach, since the job did not ask for it.
        return jobMounts
            + securityContext.implicitMounts(inAdditionTo: jobMounts).filter { folder in
                do { return try runtime.userFiles.hasSource(of: folder, under: securityContext) } catch {
                    logger.notice("job.folder.skipped", metadata: ["job": "\(plan.key.job)", "reason": "\(error)"])
                    return false
                }
            }
    }

    /// Fetches the job's inputs after checking its output folder, so that the job does not fail after hours of work.
    package func fetchInputs(for plan: ContainerPlan) async throws -> ContainerInputs {
        if let folder = plan.specification.outputFolder {
            try await runtime.userFiles.prepareFolder(folder, under: plan.securityContext)
        }
        let copies = plan.specification.datasets == nil ? [] : try await datasets.datasetCopies(of: plan.key.job)
        let inputs = try await supplier.fetchInputs(
            of: plan.key.job,
            container: plan.extraContainer?.name,
            environment: plan.specification.environment
        )
        return (copies + inputs.files, inputs.environment)
    }

    func sharedFiles(of job: JobID, _ specification: JobSpecification) async throws -> [ContainerFile] {
        specification.files.inputs.isEmpty ? [] : try await supplier.sharedFiles(of: job)
    }

    func datasetMounts(of job: JobID, _ specification: JobSpecification) async throws -> [SuppliedMount] {
        specification.datasets == nil ? [] : try await datasets.datasetMounts(of: job)
    }

    // MARK: Output

    /// Stores a container's output; after a failure it is moved to ``NodeFiles/keptOutputs`` for a retry.
    ///
    /// Unless all went well, the output is also in the layer afterwards, so that it is among the job's kept files.
    package func storeOutput(
        of key: ContainerKey,
        for job: JobRecord,
        hasFinished: Bool,
        under securityContext: SecurityContext?
    ) async -> OutputReport {
        var report = OutputReport()
        guard case let files = job.specification.files, files.hasOutput else { return report }
        let folder = nodeFiles.outputFolder(of: key)
        let id = "\(key)"
        let keptOutputs = nodeFiles.keptOutputs
        let layer = layer(of: key, for: job)
        var plan: OutputPlan?
        do {
            try FileSystem.createFolder(folder, mode: 0o700)
            // The agent may have kept the output or the files before a restart. Take them back and try again.
            if case let kept = try keptOutputs.folder(of: id), FileSystem.exists(kept) {
                try FileSystem.move(kept, to: folder)
                try await keptOutputs.discard(id)
            }
            try await takeBackFiles(of: key, into: layer)
            // The only output of a task in a reused container is its stdout and stderr.
            if reusedLogs(of: key) == nil { plan = try await extractFiles(files.outputPaths, of: key, for: job) }
            report.missingPaths = plan?.missing ?? []
            report.warnings = plan?.warnings ?? []
            report.omissions = plan?.omissions ?? []
            try await deliverOutput(of: key, for: job, plan, hasFinished, securityContext, &report)
        } catch {
            // If a newer attempt of the job exists, do not keep this output; it is removed with the container.
            if WritePermit.current?.isSuperseded == true { return report }
            report.failure = error is CancellationError ? "it was cancelled meanwhile" : "\(error)"
        }
        if hasFinished, report.failure == nil, report.omissions.isEmpty, report.missingPaths.isEmpty { return report }
        let mustKeep = report.failure != nil && (try? FileSystem.list(folder, limit: 1)) != []
        var description = WireKeptOutput(describing: key, of: job, id: id)
        description.destination = job.outputLocation
        description.ofFailedRun = !hasFinished || !job.isResultSound(report)
        description.reason = String((report.failure ?? "").prefix(400))
        await onThread { [plan, description] in
            bestEffort("return output to the layer", of: key) {
                if let plan, job.mayKeepFiles { try layer?.putBack(plan, from: folder, asLinks: mustKeep) }
            }
            if mustKeep { bestEffort("keep output", of: key) { try keptOutputs.keep(folder, as: description) } }
        }
        guard mustKeep else { return report }
        report.isKept = keptOutputs.ids.contains(id)
        await supplier.reviewShare(of: job.submitter)
        return report
    }

    /// Copies the collected output to its destinations.
    private func deliverOutput(
        of key: ContainerKey,
        for job: JobRecord,
        _ plan: OutputPlan?,
        _ hasFinished: Bool,
        _ securityContext: SecurityContext?,
        _ report: inout OutputReport
    ) async throws {
        let files = job.specification.files
        let folder = nodeFiles.outputFolder(of: key)
        // Check the file servers first, because a copy that hangs holds a thread until they answer.
        let stageOutPaths = files.stagedNodePaths.filter(\.isWritten).map(\.path)
        try await waitUntilResponsive(stageOutPaths + [job.specification.outputFolder].compactMap(\.self), for: job)
        var links: [String] = []
        if let output = files.output {
            if let mirrored = mirrorFolder(of: key, for: job) {
                try await tryOnThread { try mirrored.copyStreams(to: folder) }
            } else if job.specification.outputDataset == nil {
                if let gap = try await writeStreams(of: key, for: job, into: folder) { report.omissions.append(gap) }
            }
            let run = job.resultRun(named: "\(key)", isGood: hasFinished && job.isResultSound(report))
            switch output.destination {
            case .folder(let path):
                report.placement = try await copying(to: [path], for: job) { [runtime] in
                    try await runtime.userFiles.store(folder, as: run, in: path, under: securityContext)
                }
            case .dataset:
                let missing = Set(report.missingPaths)
                let lacksFiles =
                    output.requiredPaths.contains(where: missing.contains) || !report.omissions.isEmpty
                let isEmpty = try FileSystem.list(folder, limit: 1).isEmpty
                report.isWithheld = output.isAlwaysStored ? isEmpty : lacksFiles
                if report.isWithheld { break }
                guard !isEmpty else {
                    throw ContainerError(.settingInvalid, "Files of `output.paths` are missing.", remedy: "")
                }
                try await datasets.storeDataset(folder, of: key, isComplete: hasFinished && !lacksFiles)
            case .storage: report.placement = try await supplier.store(folder, as: run, for: key.job)
            }
            links = report.placement.skippedLinks
            await supplier.didStore(report.placement, of: job)
        } else {
            let run = job.resultRun(named: "\(key)", isGood: hasFinished && job.isResultSound(report))
            report.staging = try await copying(to: stageOutPaths, for: job) { [supplier] in
                try await supplier.stageOut(plan?.staged ?? [], from: folder, as: run, for: key.job)
            }
            links = report.staging.skippedLinks
        }
        guard let first = links.first else { return }
        report.omissions.append(
            "Storage cannot hold links, and \(first.prefix(200)) leads to nothing that the job has written "
                + "(\(links.count) are left out)."
        )
    }
}
