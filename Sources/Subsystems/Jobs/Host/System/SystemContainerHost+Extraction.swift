package import ClusterState
package import Containers
package import JobModel
import LinuxSystem

extension SystemContainerHost: FileHost {
    /// The folder of a job that runs in an external batch system; nil for other jobs.
    func mirrorFolder(of key: ContainerKey, for job: JobRecord) -> MirrorFolder? {
        job.specification.isMirrored ? mirroring?.folder(of: key) : nil
    }

    package func hasIsolatedContainer(_ id: ContainerID) -> Bool { runtime.isolation(of: id) != nil }

    package func extractFiles(_ paths: [String], of key: ContainerKey, for job: JobRecord) async throws -> OutputPlan {
        let target = nodeFiles.outputFolder(of: key)
        if let mirrored = mirrorFolder(of: key, for: job) {
            return try await mirrored.extractFiles(paths, of: job, to: target)
        }
        let container = id(key)
        return try await tryOnThread { [runtime] in
            var plan = try runtime.output(of: container).moveFiles(
                paths,
                prefix: job.specification.outputPrefix,
                withholding: job.secretPaths,
                to: target,
                staging: job.specification.files.stageOut.nilIfEmpty,
                holdsLinks: !job.specification.files.goesToObjectStorage
            )
            plan.makeStorable(target)
            return plan
        }
    }

    package func moveSharedFiles(of key: ContainerKey, for job: JobRecord, to folder: String) throws -> OutputPlan {
        try runtime.output(of: id(key))
            .moveFiles([], withholding: job.secretPaths, to: folder, staging: job.specification.pathsSharedBySteps)
    }

    package func deletedBytes(in mounts: [(key: ContainerKey, mount: VolumeMount)]) async -> ByteCount {
        await runtime.deletedBytes(
            in: mounts.map { key, mount in (mount.container.map(id(key).extra) ?? id(key), mount.target) }
        )
    }

    package func lastLines(of key: ContainerKey) -> [String] {
        var position = LogPosition.beginning
        return newestOutput(of: key, after: &position).map(\.text)
    }

    package func chargeLogs(of key: ContainerKey, to owner: UserID) async throws {
        try await tryOnThread { [logQuota] in try logQuota.charge(key, to: owner) }
    }
}

extension JobRecord {
    /// Where the job's container has its secrets, which no output may contain.
    var secretPaths: [String] { specification.files.secrets.compactMap(\.target) }
}
