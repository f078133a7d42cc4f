import JobFile
import Checkpointing
import ClusterState
import ControlMessages
import Copies
import FoundationEssentials
import ImageStore
import JobModel
import LinuxSystem
import Logging
import Methods
import Peers
import Replication
import SubsystemCore
import Transport

/// Answers `checkpoint export` and `import`.
struct CheckpointArchiveHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let lookup: JobLookup
    let checks: AdmissionChain
    let secrets: JobSecrets
    let checkpoints: CheckpointAccess?
    let logger: Logger
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [Route(streaming: .checkpointExport, checkpointExport), Route(.checkpointImport, checkpointImport)]
    }

    func checkpointExport(
        _ request: WireCheckpointExportRequest,
        _ replies: Replies<WireCheckpointExportReply>
    ) async throws {
        let job = try await lookup.managedJob(request.job, replies.call)
        try await lookup.replica.requireDatasetAccess(to: job, for: replies.call.request, at: now())
        try job.requireSingleContainer()
        let entry = try CheckpointHandler.entry(request.generation, of: job)
        guard JobSecrets.showsSecrets(of: job, to: replies.call.request.peer) else {
            throw RPCFailure(.forbidden, "a node may not export a checkpoint; ask the job's owner or an administrator")
        }
        // An exported archive could be copied anywhere, which would bypass the job's restriction to sites.
        if let sites = job.specification.allowedSites {
            throw RPCFailure(
                .forbidden,
                "the checkpoint has data that may not leave \(sites.siteNames); use `godwit job restore` instead",
                reason: Reason(.dataResidency)
            )
        }
        guard let checkpoints else { throw CheckpointHandler.noCheckpoints(node.node) }
        try await fetch(entry, of: job, with: checkpoints.replicator)
        let description = ArchiveDescription(
            cluster: node.cluster.rawValue,
            job: job.id.rawValue,
            name: job.specification.name,
            generation: entry.generation.rawValue,
            takenUnixSeconds: entry.taken.seconds,
            cpuSeconds: entry.consumed.inSeconds,
            completedIterations: entry.completedIterations,
            imageBytes: entry.raw.rawValue,
            godwit: productVersion
        )
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        var specification = try await secrets.decrypted(job).standalone
        specification.datasets = job.pinnedDatasets
        specification.image = job.pinnedImage
        let archive: any OutgoingArchive
        do {
            archive = try await checkpoints.store.export(
                job: job.id,
                generation: entry.generation,
                description: [UInt8](try encoder.encode(description)) + [0x0A],
                document: Array(specification.document.jsonText.utf8) + [0x0A]
            )
        } catch let error as ImageStoreError {
            throw RPCFailure(.unavailable, error.description)
        }
        logger.notice(
            "checkpoint.exported",
            metadata: ["job": "\(job.id)", "generation": "\(entry.generation)", "by": "\(replies.call.user)"]
        )
        var isFirst = true
        while true {
            let bytes: [UInt8]
            do { bytes = try await archive.next() } catch let error as ImageStoreError where error.code == .damaged {
                // Handle the damaged copy as if the periodic integrity check had found it.
                _ = await checkpoints.replicator.actOnDamage(job.id, entry.generation, reason: error.description)
                throw RPCFailure(.unavailable, "\(error) Another copy is used if there is one; try again")
            }
            if bytes.isEmpty { return }
            var reply = WireCheckpointExportReply()
            if isFirst {
                reply.totalBytes = archive.byteCount
                reply.generation = entry.generation.rawValue
            }
            isFirst = false
            reply.data = Data(bytes)
            try await replies.send(reply)
        }
    }

    /// Copies a checkpoint to the leader, because the nodes that store it may not have its key.
    private func fetch(_ entry: CatalogEntry, of job: JobRecord, with keeper: CheckpointReplicator) async throws {
        guard !entry.holders.contains(node.node) else { return }
        do {
            guard await replica.leadingTerm != nil else {
                throw RestoreProblem.unavailable(reason: "no leader answers")
            }
            try await keeper.fetchIfMissing(job.id, entry.generation)
        } catch let problem as RestoreProblem {
            throw RPCFailure(
                .unavailable,
                "checkpoint \(entry.generation) of '\(job.specification.name)' is on "
                    + "\(entry.holders.map(\.rawValue).joined(separator: ", ")), and node \(node.node) cannot fetch it now "
                    + "(\(problem.reason)); try again"
            )
        }
    }

    func checkpointImport(
        _ request: WireCheckpointImportRequest,
        _ call: RPCCall
    ) async throws -> WireCheckpointImportReply {
        try await checks.admitImport(call)
        guard let checkpoints else { throw CheckpointHandler.noCheckpoints(node.node) }
        do {
            let (received, archive) = try await checkpoints.uploads.append(
                [UInt8](request.data),
                at: request.offset,
                isLast: request.isLast,
                of: request.upload,
                by: call.user
            )
            var reply = WireCheckpointImportReply()
            reply.received = received
            if let archive { try await adopt(archive, request, call, &reply) }
            return reply
        } catch let error as ImageStoreError {
            throw RPCFailure(error.code == .damaged ? .invalid : .exhausted, error.description)
        } catch let problem as CopyProblem {
            throw RPCFailure(.exhausted, problem.description)
        }
    }

    @_optimize(none)  // Optimised, it crashes Swift 6.3.1 in "splitting coroutine".
    private func adopt(
        _ archive: any IncomingArchive,
        _ request: WireCheckpointImportRequest,
        _ call: RPCCall,
        _ reply: inout WireCheckpointImportReply
    ) async throws {
        let content = try await archive.finish()
        let description = try Self.description(content.description, of: content.record)
        var specification = try await DocumentReader.parsing(byteCount: content.document.count) {
            [bytes = content.document] in
            try DocumentReader().jobSpecification(bytes, name: "job.json", baseFolder: "/")
        }
        if !request.name.isEmpty { specification.name = request.name }
        let moment = now()
        var submission: Submission?
        let job: JobID
        var generation = CheckpointGeneration(rawValue: 1)
        var incarnation = Incarnation(rawValue: 1)
        if request.hasInto {
            let target = try await lookup.authorizedJob(request.into, call)
            let existing = target.specification
            guard target.pinnedImage == specification.image, existing.command == specification.command else {
                throw RPCFailure(
                    .conflict,
                    "the checkpoint is of '\(description.name)', whose image or command differs from that of '\(existing.name)'; "
                        + "import it as a job of its own"
                )
            }
            guard target.pinnedDatasets == specification.datasets else {
                throw RPCFailure(
                    .conflict,
                    "the checkpoint's datasets differ from those of '\(existing.name)'; import it as a job of its own"
                )
            }
            try await requireUsedVolumes(of: existing, owner: target.submitter)
            job = target.id
            generation = target.checkpoints.lastGeneration.next
            incarnation = max(incarnation, target.incarnation)
        } else {
            try await requireUsedVolumes(of: specification, owner: call.user)
            var generator = SystemRandomNumberGenerator()
            job = JobID.random(using: &generator)
            submission = try await checks.imported(specification, as: job, at: moment, call)
        }
        let record = try await archive.adopt(as: job, generation, incarnation: incarnation)
        let entry = CatalogEntry(
            generation: generation,
            taken: record.taken,
            node: node.node,
            incarnation: incarnation,
            frozen: record.frozen,
            total: record.total,
            raw: record.rawBytes,
            stored: record.storedBytes,
            consumed: record.ledger,
            completedIterations: description.completedIterations,
            seal: record.seal
        )
        try await commitImport(
            CheckpointImport(submission: submission, job: job, entry: entry, by: call.user, time: moment)
        )
        // Request the restore for a queued job, which would otherwise start from the beginning.
        if await replica.state.job(job)?.state == .queued {
            _ = try await replica.commit(
                .checkpoint(.requestRestore(job: job, generation: generation, by: call.user, time: now()))
            )
        }
        reply.jobID = job.rawValue
        reply.generation = generation.rawValue
        reply.jobName = await replica.state.job(job)?.specification.name ?? specification.name
        reply.message = await replica.state.job(job)?.message ?? ""
        if submission != nil, !specification.files.uploadDigests.isEmpty {
            reply.message +=
                " Its restore needs uploaded files, which the checkpoint does not contain. Unless you have uploaded "
                + "them to this cluster, let their owner submit the job with `hold: true`, and import with --into."
        }
    }

    /// Refuses an import unless the job's volumes exist and have been used.
    ///
    /// A restore needs the files that the checkpoint was taken with, and does not create volumes.
    private func requireUsedVolumes(of job: JobSpecification, owner: UserID) async throws {
        let volumes = await replica.state.volumes
        for mount in job.volumes where volumes.volume(mount.name, of: owner)?.measurement == nil {
            throw RPCFailure(
                .conflict,
                "the checkpoint needs the files of volume '\(mount.name)', and \(owner) has none there; copy them "
                    + "into that volume first, or import it with --into a held job of the volume's owner"
            )
        }
    }

    private static func description(_ bytes: [UInt8], of taken: CheckpointRecord) throws -> ArchiveDescription {
        let description: ArchiveDescription
        do {
            description = try JSONDecoder().decode(ArchiveDescription.self, from: Data(bytes))
        } catch {
            throw RPCFailure(.invalid, "this is not a checkpoint that can be imported: its description cannot be read")
        }
        guard description.format <= ArchiveDescription.newestFormat else {
            throw RPCFailure(
                .invalid,
                "the tar has format \(description.format), and this agent knows \(ArchiveDescription.newestFormat); upgrade it"
            )
        }
        guard description.job == taken.job.rawValue, description.generation == taken.generation.rawValue,
            (0...Int(UInt32.max)).contains(description.completedIterations)
        else {
            throw RPCFailure(
                .invalid,
                "this is not a checkpoint that can be imported: it says that it is checkpoint \(description.generation) of job "
                    + "\(description.job), and its index is of checkpoint \(taken.generation) of job \(taken.job)"
            )
        }
        return description
    }

    private func commitImport(_ imported: CheckpointImport) async throws {
        do {
            _ = try await replica.commit(.checkpoint(.importCheckpoint(imported)))
        } catch let refusal as Refusal {
            // Only a refusal proves that the import failed. After any other error the files are left to garbage
            // collection.
            await bestEffort("remove a refused checkpoint import", of: imported.job) {
                try await checkpoints?.store.remove(job: imported.job, generation: imported.entry.generation)
            }
            throw refusal
        }
    }
}
