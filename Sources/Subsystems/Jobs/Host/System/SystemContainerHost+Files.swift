package import JobModel
package import ClusterState
package import Containers
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Logging
import SwiftProtobuf
import Synchronization

// What containers are given, and what is kept of them.
extension SystemContainerHost {
    var supplier: any JobSupplier { lateSupplier.withLock { $0 } }

    /// Lets it use what only the assembled agent has; before any container is started.
    package func connect(_ supplier: any JobSupplier) { lateSupplier.withLock { $0 = supplier } }

    /// The job's own, and for one among the node's programs the folders that are open to its user.
    func mounts(of plan: ContainerPlan) -> [JobSpecification.Mount] {
        let own = plan.specification.mounts
        guard plan.specification.runsOnNodeFiles, let securityContext = plan.securityContext else { return own }
        // One that this node lacks, or that the account cannot reach, is not the job's fault.
        return own
            + securityContext.openFolders(beside: own).filter { folder in
                do { try runtime.userFiles.requireMounts([folder], under: securityContext) } catch {
                    logger.notice("job.folder.skipped", metadata: ["job": "\(plan.key.job)", "reason": "\(error)"])
                    return false
                }
                return FileSystem.exists(folder.source)
            }
    }

    /// Checks the output folder first: a failure is cheaper now than after hours of work.
    package func supplies(for plan: ContainerPlan) async throws -> JobSupplies {
        if let folder = plan.specification.outputFolder {
            try await runtime.userFiles.deliver(nil, to: folder, under: plan.securityContext)
        }
        if plan.specification.datasets != nil { try await datasets.fetchDatasets(of: plan.key.job) }
        return try await supplier.supplies(of: plan.key.job, environment: plan.specification.environment)
    }

    func sharedFiles(of job: JobID, _ specification: JobSpecification) async throws -> [ContainerFile] {
        specification.files.inputs == nil ? [] : try await supplier.sharedFiles(of: job)
    }

    // MARK: Output

    /// Where the output of a container lies until that is removed.
    func outputFolder(of key: ContainerKey) -> String { "\(runtime.configuration.stateFolder)/output/\(key)" }

    /// The output that could not be stored.
    package var keptOutputs: KeptOutputs { KeptOutputs(stateFolder: runtime.configuration.stateFolder) }

    /// What cannot be stored is moved to ``keptOutputs``, from where a repetition takes it.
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
        do {
            try FileSystem.createFolder(folder, mode: 0o700)
            // An agent before this one may have come so far.
            if case let kept = try keptOutputs.folder(of: id), FileSystem.exists(kept) {
                try FileSystem.move(kept, to: folder)
                try await keptOutputs.discard(id)
            }
            // A task in a reused container has only its streams.
            let reused = reusedLogs(of: key)?.folder
            let plan = reused == nil ? try await takeOut(files.outputPaths, of: key, for: job) : nil
            report.missing = plan?.missing ?? []
            report.warnings = plan?.warnings ?? []
            // Output that cannot be stored is kept, whereas a copy that hangs could not even be cancelled.
            let staged = files.stagedNodePaths.filter(\.isWritten).map(\.path)
            try await waitUntilResponsive(staged + [job.specification.outputFolder].compactMap(\.self), for: job)
            var links: [String] = []
            if let output = files.output {
                if let mirrored = mirrorFolder(of: key, for: job) {
                    try await tryOnThread { try mirrored.copyStreams(to: folder) }
                } else if job.specification.outputDataset == nil {
                    if let doubt = try await writeStreams(of: key, for: job, into: folder) {
                        report.warnings.append(doubt)
                    }
                }
                switch output.destination {
                case .folder(let path):
                    try await runtime.userFiles.deliver(folder, to: path, below: names, under: securityContext)
                    report.warnings += await leftoverWarnings(of: job, beside: folder, under: securityContext)
                case .dataset:
                    // Other jobs would read an incomplete version at once.
                    let lacksRequired = output.requiredPaths?.contains(where: report.missing.contains) == true
                    guard !lacksRequired, try !FileSystem.list(folder).isEmpty else {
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
            } else {
                report.staging = try await supplier.stageOut(plan?.staged ?? [], from: folder, for: key.job)
                links = report.staging.skippedLinks
            }
            if let first = links.first {
                report.warnings.append(
                    "Storage cannot hold links, such as \(first.prefix(200)) (\(links.count) are left out)."
                )
            }
        } catch {
            // Another attempt's output counts, and this one goes with its container.
            if WritePermit.current?.isSuperseded == true { return report }
            let reason = error is CancellationError ? "it was cancelled meanwhile" : "\(error)"
            let description = WireKeptOutput.with {
                $0.id = id
                $0.job = key.job.rawValue
                $0.incarnation = key.incarnation.rawValue
                $0.name = job.specification.name
                $0.user = job.submitter.rawValue
                $0.subfolders = names
                $0.destination = job.outputPlace
                $0.sites = job.specification.allowedSites?.map(\.rawValue) ?? []
                $0.reason = String(reason.prefix(400))
                $0.keptUnixSeconds = Date.now.timeIntervalSince1970
            }
            do { try await supplier.requireRoom(for: key.job, keeping: folder) } catch {
                report.failure = "\(reason)\(reason.hasSuffix(".") ? "" : ".") \(error)"
                return report
            }
            await onThread { [keptOutputs] in try? keptOutputs.keep(folder, as: description) }
            report.failure = reason
            report.isKept = keptOutputs.ids.contains(id)
        }
        return report
    }

    /// Names what a failed attempt may have stored; it is not deleted, because others can write there too.
    private func leftoverWarnings(
        of job: JobRecord,
        beside folder: String,
        under securityContext: SecurityContext?
    ) async -> [String] {
        // The other members of a gang store below the first one's folder.
        guard job.retriesUsed > 0, !job.isMember, !job.specification.files.outputPaths.isEmpty,
            let since = job.firstStarted,
            let found = try? await runtime.userFiles.leftovers(
                beside: folder,
                in: job.outputPlace,
                since: since,
                under: securityContext
            ),
            let first = found.first
        else { return [] }
        return [
            "Its output is beside files that a failed attempt may have stored (\(found.count)), such as \(job.outputPlace)\(first.prefix(200))."
        ]
    }

    /// Copies kept output into a folder of this node, as the job's end would have.
    package func deliverKept(
        _ id: String,
        to path: String,
        below names: [String],
        under securityContext: SecurityContext?
    ) async throws {
        try await runtime.userFiles.deliver(keptOutputs.folder(of: id), to: path, below: names, under: securityContext)
    }

    /// The folders on the state's disk with a user's kept output, and with images, inputs and checkpoints of `jobs`.
    ///
    /// Some may not exist. It blocks its thread.
    package func folders(of user: UserID, jobs: [JobID]) -> [String] {
        let state = runtime.configuration.stateFolder
        let kept = keptOutputs
        let own = (kept.ids + kept.resultIDs).filter { (try? kept.description(of: $0))?.user == user.rawValue }
        let images = jobs.compactMap(jobImages.image).map { "\(state)/images/\($0.key)" }
        let sharesDisk = FileSystem.status(state + "/checkpoints/.")?.device == FileSystem.status(state + "/.")?.device
        return own.compactMap { try? kept.folder(of: $0) } + images + jobs.map { "\(callsFolder)/\($0)" }
            + (sharesDisk ? jobs.map { "\(state)/checkpoints/\($0)" } : [])
    }

    /// For `godwit status`: that output is kept here.
    package var keptOutputProblem: String? {
        guard case let count = keptOutputs.ids.count, count > 0 else { return nil }
        return "Output that could not be stored is kept here (\(count)). See `godwit output list`."
    }

    // MARK: Images for other nodes

    /// The image that a job has here, or could have without a registry unless `mayFetch`; nil when there is none.
    package func lendImage(
        of job: JobRecord,
        under securityContext: SecurityContext?,
        mayFetch: Bool
    ) async throws -> PreparedImage? {
        let source = job.specification.image
        if case .rootFolder = source { return nil }
        if let known = jobImages.image(of: job.id), let image = await images.image(known.key) { return image }
        guard mayFetch else { return nil }
        try await requireResponsive(job.specification.imagePaths)
        var access = await supplier.imageAccess(of: job.id)
        access.fetchFromPeer = nil
        let image = try await images.prepare(source, under: securityContext, access: access)
        note(image.pin, of: job.id, isStored: true)
        return image
    }

    /// Whether this node has a job's image or its file.
    package func hasImage(of job: JobRecord, under securityContext: SecurityContext?) async -> Bool {
        if (try? await lendImage(of: job, under: securityContext, mayFetch: false)) != nil { return true }
        return await hasSource(of: job.specification, under: securityContext, supplier.imageAccess(of: job.id))
    }
}
