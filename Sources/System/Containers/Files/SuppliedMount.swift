internal import Glibc
internal import JobModel
package import LinuxSystem

/// A folder or file that the agent has chosen and opened for a container, such as a dataset.
///
/// Unlike a mount that the job names, it is not subject to path rules, and does not make the job run as a Unix user.
package struct SuppliedMount: Sendable {
    let folder: PathDescriptor
    let mount: JobSpecification.Mount
    /// Set for a volume.
    package var filling: VolumeFilling?

    package init(folder: PathDescriptor, target: String, isReadOnly: Bool) {
        self.folder = folder
        mount = JobSpecification.Mount(source: folder.realPath ?? folder.path, target: target, isReadOnly: isReadOnly)
    }
}

extension SuppliedMount {
    /// Makes a new container's user the owner of a writable folder, so that the job can call chown and chmod on it.
    ///
    /// Only a world-writable folder is changed, so no other container loses access.
    func chownToUser(of specification: RuntimeSpecification) throws(SystemError) {
        guard !mount.isReadOnly, let status = folder.status, status.mode == 0o777 else { return }
        let user = specification.process.user.uid + (specification.linux.uidMappings?.first?.hostID ?? 0)
        let group = specification.process.user.gid + (specification.linux.gidMappings?.first?.hostID ?? 0)
        guard status.user != user, unsafe chown(folder.path, user, group) != 0 else { return }
        // Tolerate a file system that cannot store this owner, because most programs work without the change.
        if ![EPERM, EACCES, EINVAL, EOPNOTSUPP].contains(errno) { throw .last("change the owner of", mount.target) }
    }
}

extension [ContainerFile] {
    /// Opens the files and folders that are mounted read-only.
    func suppliedMounts() throws -> [SuppliedMount] {
        try compactMap { file in
            guard case .mounted(let source) = file.content else { return nil }
            return SuppliedMount(folder: try PathDescriptor(source), target: file.target, isReadOnly: true)
        }
    }
}

extension [RuntimeSpecification.Mount] {
    /// Replaces the sources of the mounts that the agent supplies, which are known by their targets.
    func replacingSources(of supplied: [SuppliedMount], with source: (SuppliedMount) -> String) -> Self {
        map { mount in
            guard mount.type == "bind", let own = supplied.first(where: { $0.mount.target == mount.destination }) else {
                return mount
            }
            var replaced = mount
            replaced.source = source(own)
            return replaced
        }
    }
}
