package import ClusterState
import Containers
import Glibc
import JobModel
package import LinuxSystem

/// The folder of a volume on this node.
///
/// Its functions block their thread, for as long as a file server does not answer.
package struct VolumeFolder: Sendable {
    package let volume: Volume
    package let storage: VolumeStorage

    package init(volume: Volume, storage: VolumeStorage) {
        self.volume = volume
        self.storage = storage
    }

    /// The folder's absolute path.
    package var path: String { volume.folder(on: storage) }

    /// The folder for the file journals of the volume's jobs, files that rollbacks have set aside, and uploads.
    package var recoveryPath: String { path + ".recovery" }

    /// Creates the volume's folder.
    ///
    /// The storage's folder is never created, because its absence means that the storage is not mounted.
    package func create() throws {
        guard FileSystem.status(storage.path, followingLinks: true)?.kind == .folder else { throw missingError }
        try FileSystem.createFolder(storage.root, mode: 0o700)
        try requirePrivateRoot()
        try FileSystem.createFolder(path, mode: 0o700)
        // Containers may run under any UID, so the folder is world-writable. Its parent folders have mode 0700, which
        // keeps out the node's other Unix users.
        try FileSystem.setMode(path, 0o777)
        // The folder must be durable before the volume's record says that it exists.
        for created in [storage.root, FileSystem.parent(of: path), path] {
            try FileSystem.synchronizeFolder(of: created)
        }
    }

    /// Throws if the owner has an unrecorded folder from an earlier volume with the same name.
    ///
    /// This can happen after a backup was restored, and the job must not silently get an empty volume instead.
    package func requireNoPredecessor(except known: Set<VolumeFolderName>) throws {
        let ownerFolders = storage.folders(of: volume.id.owner)
        guard let old = ownerFolders.first(where: { $0.id == volume.id && !known.contains($0) }) else { return }
        throw ContainerError(
            .settingInvalid,
            "An earlier volume '\(volume.id.name)' has left files that the cluster has no record of.",
            remedy:
                "An administrator must run `godwit cluster unknown adopt volume/\(storage.name)/\(old)`, or delete them."
        )
    }

    /// Opens the folder.
    ///
    /// A missing folder is not recreated, because the job would mistake the empty folder for its data.
    package func open() throws -> PathDescriptor {
        try requirePrivateRoot()
        guard FileSystem.exists(path) else { throw missingError }
        return try PathDescriptor(path)
    }

    func delete() throws {
        try requirePrivateRoot()
        try FileSystem.removeAll(recoveryPath)
        try FileSystem.removeAll(path)
    }

    private func requirePrivateRoot() throws {
        guard let status = FileSystem.status(storage.root) else { throw missingError }
        if status.kind == .folder, status.user == geteuid(), status.mode & 0o077 == 0 { return }
        throw ContainerError(
            .pathRefused,
            "The folder godwit-volumes of storage '\(storage.name)' is open to other users of this node.",
            remedy: "An administrator must give it to the agent's user, with mode 0700. NFS needs no_root_squash."
        )
    }

    private var missingError: ContainerError {
        ContainerError(
            .settingInvalid,
            "Volume '\(volume.id.name)' is missing on this node.",
            remedy: "An administrator must check that the folder of storage '\(storage.name)' is mounted there."
        )
    }
}

extension ClusterState {
    func folder(of volume: Volume) -> VolumeFolder? {
        volumes.storage(volume.storage).map { VolumeFolder(volume: volume, storage: $0) }
    }

    /// The folders of a job's volumes in mount order, or the reason why the job cannot mount them on the node.
    func volumeFolders(of job: JobRecord, on node: NodeID) -> Result<[VolumeFolder], Refusal> {
        var folders: [VolumeFolder] = []
        for mount in job.specification.volumes {
            do throws(Refusal) {
                let volume = try volumes.mountableVolume(mount, by: job.submitter)
                folders.append(VolumeFolder(volume: volume, storage: try storage(of: volume, on: node)))
            } catch { return .failure(error) }
        }
        return .success(folders)
    }
}

extension ContainerPlan {
    /// Opens the folders of the container's volumes.
    func volumeMounts() async throws -> [SuppliedMount] {
        var mounts: [SuppliedMount] = []
        let folders = try volumes.get()
        for mount in specification.volumes {
            // The folders are those of all containers of the job.
            guard let folder = folders.first(where: { $0.volume.id.name == mount.name }) else {
                throw Refusal(.notFound, "Volume '\(mount.name)' is not known on this node. Start the job again.")
            }
            let held = try await tryOnThread { try folder.open() }
            var supplied = SuppliedMount(folder: held, target: mount.target, isReadOnly: mount.isReadOnly)
            supplied.filling = VolumeFilling(
                name: folder.volume.id.name,
                workFolder: folder.recoveryPath,
                takesImageFiles: mount.isFilledFromImage
            )
            mounts.append(supplied)
        }
        return mounts
    }
}
