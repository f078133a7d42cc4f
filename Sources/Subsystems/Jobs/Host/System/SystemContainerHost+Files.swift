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
            try await runtime.userFiles.deliver(nil, to: folder, under: plan.securityContext)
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
        specification.files.inputs == nil ? [] : try await supplier.sharedFiles(of: job)
    }

    func datasetMounts(of job: JobID, _ specification: JobSpecification) async throws -> [SuppliedMount] {
        specification.datasets == nil ? [] : try await datasets.datasetMounts(of: job)
    }

    // MARK: Output

    /// The folder that holds a container's output until the container is removed.
    func outputFolder(of key: ContainerKey) -> String { "\(runtime.configuration.stateFolder)/output/\(key)" }

    /// Stores a container's output; after a failure it is moved to ``NodeFiles/keptOutputs`` for a retry.
    package func storeOutput(
        of key: ContainerKey,
        for job: JobRecord,
        under securityContext: SecurityContext?
    ) async -> OutputReport {
        var report = OutputReport()
        guard case let files = job.specification.files, files.hasOutput else { return report }
        let folder = outputFolder(of: key)
        let names = job.outputSubfolders
        let id = "\(key)"
        let keptOutputs = nodeFiles.keptOutputs
        do {
            try FileSystem.createFolder(folder, mode: 0o700)
            // The agent may have moved the output to `keptOutputs` before a restart. Take it back and try again.
            if case let kept = try keptOutputs.folder(of: id), FileSystem.exists(kept) {
                try FileSystem.move(kept, to: folder)
                try await keptOutputs.discard(id)
            }
            // The only output of a task in a reused container is its stdout and stderr.
            let reusedLogFolder = reusedLogs(of: key)?.folder
            let plan = reusedLogFolder == nil ? try await extractFiles(files.outputPaths, of: key, for: job) : nil
            report.missingPaths = plan?.missing ?? []
            report.warnings = plan?.warnings ?? []
            // Check the file servers first, because a copy that hangs holds a thread until they answer.
            let stageOutPaths = files.stagedNodePaths.filter(\.isWritten).map(\.path)
            try await waitUntilResponsive(stageOutPaths + [job.specification.outputFolder].compactMap(\.self), for: job)
            var links: [String] = []
            if let output = files.output {
                if let mirrored = mirrorFolder(of: key, for: job) {
                    try await tryOnThread { try mirrored.copyStreams(to: folder) }
                } else if job.specification.outputDataset == nil {
                    if let streamWarning = try await writeStreams(of: key, for: job, into: folder) {
                        report.warnings.append(streamWarning)
                    }
                }
                switch output.destination {
                case .folder(let path):
                    _ = try await copying(to: [path], for: job) { [runtime] in
                        try await runtime.userFiles.deliver(folder, to: path, below: names, under: securityContext)
                    }
                case .dataset:
                    report.isEmpty = try output.isAlwaysStored == true && FileSystem.list(folder).isEmpty
                    if report.isEmpty { break }
                    // Refuse an incomplete version, because other jobs would read it at once.
                    let lacksRequired = output.requiredPaths?.contains(where: report.missingPaths.contains) == true
                    guard !lacksRequired || output.isAlwaysStored == true, try !FileSystem.list(folder).isEmpty else {
                        throw ContainerError(.settingInvalid, "Files of `output.paths` are missing.", remedy: "")
                    }
                    try await datasets.storeDataset(folder, of: key)
                case .storage(let place):
                    links = try await supplier.store(
                        folder,
                        at: place.appending(names.joined(separator: "/")),
                        for: key.job
                    )
                }
                if let warning = await supplier.leftoverWarning(for: job, beside: folder) {
                    report.warnings.append(warning)
                }
            } else {
                report.staging = try await copying(to: stageOutPaths, for: job) { [supplier] in
                    try await supplier.stageOut(plan?.staged ?? [], from: folder, for: key.job)
                }
                links = report.staging.skippedLinks
            }
            if let first = links.first {
                report.warnings.append(
                    "Storage cannot hold links, such as \(first.prefix(200)) (\(links.count) are left out)."
                )
            }
        } catch {
            // If a newer attempt of the job exists, do not keep this output; it is removed with the container.
            if WritePermit.current?.isSuperseded == true { return report }
            let reason = error is CancellationError ? "it was cancelled meanwhile" : "\(error)"
            let description = WireKeptOutput.with {
                $0.id = id
                $0.job = key.job.rawValue
                $0.incarnation = key.incarnation.rawValue
                $0.name = job.specification.name
                $0.user = job.submitter.rawValue
                $0.subfolders = names
                $0.destination = job.outputLocation
                $0.sites = job.specification.allowedSites?.map(\.rawValue) ?? []
                $0.reason = String(reason.prefix(400))
                $0.keptUnixSeconds = Date.now.timeIntervalSince1970
            }
            do { try await supplier.requireSpace(for: key.job, keeping: folder) } catch {
                report.failure = "\(reason)\(reason.hasSuffix(".") ? "" : ".") \(error)"
                return report
            }
            await onThread { bestEffort("keep output", of: key) { try keptOutputs.keep(folder, as: description) } }
            report.failure = reason
            report.isKept = keptOutputs.ids.contains(id)
        }
        return report
    }
}
