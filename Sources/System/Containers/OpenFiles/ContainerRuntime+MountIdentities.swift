package import FileJournal
package import JobModel
internal import LinuxSystem

extension ContainerRuntime {
    /// Examines a frozen container's mounts for its dump; nil if it has none.
    package func mountIdentities(
        of id: ContainerID,
        _ job: JobSpecification,
        journals: JobJournals
    ) async throws -> MountIdentities? {
        guard job.runsOnNodeFiles || !job.mounts.isEmpty else { return nil }
        return try await tryOnThread { [self] in
            let folder = try existingFolder(of: id)
            let specification = try folder.readSpecification()
            // The folders that a script gets without asking keep their paths, unlike volumes and datasets.
            let implicit = specification.nodeMounts(excluding: folder).filter {
                job.runsOnNodeFiles && $0.source == $0.target
            }
            let user = specification.process.user
            let credentials = FileCredentials(user: user.uid, group: user.gid, groups: user.additionalGids ?? [])
            return try MountIdentities(
                job.mountedFolders(among: try submounts(of: id).added(to: job.mounts) + implicit),
                user: user.uid == 0 ? nil : credentials,
                journals: journals,
                isTracked: folder.tracker.isAlive
            )
        }
    }
}

extension JobSpecification {
    /// Describes mounts of the job's container, which may include those that it has not asked for.
    package func mountedFolders(among all: [Mount]) -> [MountedFolder] {
        var targets: Set<String> = []
        return all.filter { targets.insert($0.target).inserted }.map { mount in
            let names = mount.target.split(separator: "/")
            return MountedFolder(
                source: mount.source,
                target: mount.target,
                isReadOnly: mount.isReadOnly,
                isRequested: mounts.contains { names.starts(with: $0.target.split(separator: "/")) }
            )
        }
    }
}
