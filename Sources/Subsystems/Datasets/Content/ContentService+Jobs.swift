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
    package func fetchDatasets(of id: JobID) async throws {
        let job = try await files.record(id)
        for (version, _) in try await inputs(of: job) { try await download(version, for: job) }
    }

    private func download(_ version: DatasetVersion, for job: JobRecord) async throws {
        if has(version), entry(of: version).hasTree || version.isInFolder { return }
        try await files.withInputProgress("data set \(version.id)", to: job) { progress in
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
        try await fetchDatasets(of: id)
        var mounts: [SuppliedMount] = []
        for (version, target) in try await inputs(of: files.record(id)) {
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
                throw Self.failure("Node \(node) cannot provide data set \(version.id): \(error)")
            }
        }
        return mounts
    }

    package func storeDataset(_ folder: String, of key: ContainerKey) async throws {
        let job = try await files.record(key.job)
        guard let name = job.specification.outputDataset else { return }
        let manifest = try await withCancellationCheck { check in
            try await tryOnThread { try SourceFolder(PathDescriptor(folder)).manifest { _, _ in try check() } }
        }
        let dataset = try await dataset(name)
        try await storeContent(manifest, of: dataset, adopting: folder) { target, missing, _ in
            try await self.copy(missing, from: folder, into: target)
        }
        let content = DatasetContent(manifest)
        let tree = store.entry(manifest.digest, of: name).treePath
        let image = await onThread { StoredLayout(manifest, in: tree) }?.facts(writtenBy: job.specification)
        try await files.retryingDuringElections {
            let command = DatasetCommand.addDatasetOutput(
                content,
                job: key.job,
                incarnation: key.incarnation,
                time: now(),
                image: image
            )
            do {
                if let refusal = try await replica.propose(.dataset(command)).refusal { throw refusal }
            } catch { throw RPCFailure(refusing: error) ?? error }
        }
    }

    /// The versions that a job is pinned to, if it may still read them.
    private func inputs(of job: JobRecord) async throws -> [(version: DatasetVersion, target: String)] {
        let table = await replica.state.datasets
        let usable = job.datasetMounts.compactMap { mount in
            table[mount.version].flatMap { $0.isUsable ? (version: $0, target: mount.target) : nil }
        }
        guard usable.count == job.specification.datasets?.count, job.datasets?.denial == nil else {
            throw Self.failure("It may no longer read its data sets")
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
