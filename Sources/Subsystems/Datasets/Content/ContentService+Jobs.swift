package import JobModel
import ClusterState
package import Containers
import DatasetFiles
import Files
package import Jobs
import LinuxSystem
import Peers
import Replication
import Transport

extension ContentService: DatasetSupplier {
    package func datasetCopies(of id: JobID) async throws -> [ContainerFile] {
        let job = try await files.record(id)
        var copies: [ContainerFile] = []
        for (version, target, isCopy) in try await inputs(of: job) {
            // The agent copies as root, so it must not read a folder that a user can change meanwhile.
            guard !isCopy || !version.isInFolder else {
                let reason = "Dataset \(version.id) is a shared folder, which cannot be copied."
                throw ContainerError(.settingInvalid, reason, remedy: "Remove `copy`, and copy it in the command.")
            }
            try await download(version, for: job)
            guard isCopy else { continue }
            let entry = entry(of: version)
            entry.touch()
            guard !entry.isDamaged else {
                throw Self.failure("The only copy of dataset \(version.id) is damaged; \(Self.damageRemedy)")
            }
            // The first entry gives the folder to the container's user, even if the image has it.
            copies += [ContainerFile(.folder, at: target), ContainerFile(.copy(of: entry.treePath), at: target)]
        }
        return copies
    }

    private func download(_ version: DatasetVersion, for job: JobRecord) async throws {
        try await verifyIfChanged(version)
        if has(version), entry(of: version).hasTree || version.isInFolder { return }
        try await files.withInputProgress("dataset \(version.id)", to: job) { progress in
            try await fetch(version, for: job.id, progress, retries: TransferRetries())
            guard case .storage(_, let login) = version.content.origin else { return }
            try await cacheBucket(of: version, key: key(named: login, of: version, for: job.id), progress)
        }
    }

    package func imageLayout(of id: JobID) async throws -> String {
        let job = try await files.record(id)
        guard let pinned = job.imageVersion, let version = await replica.state.datasets[pinned], version.isUsable,
            job.datasets?.denial == nil
        else { throw Self.failure("It may no longer read its image") }
        try await download(version, for: job)
        let entry = entry(of: version)
        entry.touch()
        guard !entry.isDamaged else {
            throw Self.failure("The only copy of the image \(version.id) is damaged; \(Self.damageRemedy)")
        }
        return entry.treePath
    }

    package func datasetMounts(of id: JobID) async throws -> [SuppliedMount] {
        let job = try await files.record(id)
        // A restore needs no version that was copied, because the checkpoint has the copy.
        for input in try await inputs(of: job) where !input.isCopy { try await download(input.version, for: job) }
        var mounts: [SuppliedMount] = []
        for (version, target, isCopy) in try await inputs(of: files.record(id)) where !isCopy {
            let entry = entry(of: version)
            entry.touch()
            do {
                if entry.isDamaged { throw ContentError("its only copy is damaged; \(Self.damageRemedy)") }
                let shared = try await sharedFolder(of: version)
                try await shared?.requireUnchanged(entry.manifest())
                mounts.append(
                    SuppliedMount(
                        folder: try shared?.handle ?? PathDescriptor(entry.treePath),
                        target: target,
                        isReadOnly: true
                    )
                )
            } catch {
                throw Self.failure("Node \(node) cannot provide dataset \(version.id): \(error)")
            }
        }
        return mounts
    }

    /// The folder of the newest image in a build's personal output dataset; nil if this node does not have it.
    package func lastImage(of id: JobID) async throws -> String? {
        guard let name = try await files.record(id).specification.outputDataset, name.isPersonal,
            let version = try await dataset(name).versions.last(where: \.isUsable)
        else { return nil }
        let entry = entry(of: version)
        guard entry.hasTree, !entry.isDamaged else { return nil }
        entry.touch()
        return entry.treePath
    }

    package func storeDataset(_ folder: String, of key: ContainerKey, isComplete: Bool) async throws {
        let job = try await files.record(key.job)
        guard let name = job.specification.outputDataset else { return }
        let isImage = job.specification.build != nil
        let written = try await withCancellationCheck { check in
            try await tryOnThread {
                let own = try SourceFolder(PathDescriptor(folder)).manifest(keepingTimes: !isImage) { _, _ in
                    try check()
                }
                guard name.isPersonal, isImage else { return own }
                // A build leaves out the layers of its last image, which are then linked from that version.
                return try Manifest(entries: own.entries + StoredLayout.absentLayers(of: own, in: folder))
            }
        }
        let dataset = try await dataset(name)
        let manifest = try await nextVersion(written, of: dataset)
        try await storeContent(manifest, of: dataset, adopting: folder) { target, missing, _ in
            try await self.copy(missing, from: folder, into: target)
        }
        let content = DatasetContent(manifest)
        let tree = store.entry(manifest.digest, of: name).treePath
        let image = await onThread { StoredLayout(manifest, in: tree) }?.facts(writtenBy: job.specification)
        let mayMark = await replica.state.hasNewestFormat
        try await files.retryingDuringElections {
            let command = DatasetCommand.addDatasetOutput(
                content,
                job: key.job,
                incarnation: key.incarnation,
                time: now(),
                image: image,
                isIncomplete: mayMark && !isComplete ? true : nil
            )
            do {
                if let refusal = try await replica.propose(.dataset(command)).refusal { throw refusal }
            } catch { throw RPCFailure(refusing: error) ?? error }
        }
    }

    /// The versions that a job is pinned to, if it may still read them.
    private func inputs(of job: JobRecord) async throws -> [(version: DatasetVersion, target: String, isCopy: Bool)] {
        let table = await replica.state.datasets
        let usable = job.datasetMounts.compactMap { mount in
            table[mount.version].flatMap {
                $0.isUsable ? (version: $0, target: mount.target, isCopy: mount.isCopy) : nil
            }
        }
        guard usable.count == job.specification.datasets?.count, job.datasets?.denial == nil else {
            throw Self.failure("It may no longer read its datasets")
        }
        return usable
    }

    /// Makes an error that blames this node, so that a failed restore does not mark the job's checkpoint as damaged.
    private static func failure(_ reason: String) -> ContainerError {
        ContainerError(.imageMissing, reason.hasSuffix(".") ? reason : reason + ".", remedy: "")
    }
}

extension DatasetVersion {
    fileprivate var isInFolder: Bool { if case .folder = content.origin { true } else { false } }
}
