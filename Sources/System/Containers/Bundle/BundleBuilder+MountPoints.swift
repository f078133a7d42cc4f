internal import AccessRules
internal import JobModel
internal import LinuxSystem

extension BundleBuilder {
    /// Whether runc would fail to reach the working directory as root.
    func isDirectoryDeniedToRoot(_ specification: RuntimeSpecification, image: PreparedImage) -> Bool {
        guard hasInit, privileges.isRoot, specification.process.cwd != "/" else { return false }
        let process = specification.process
        let files = ContainerFiles(root: image.rootFolder, mounts: specification.mounts, user: process.user)
        return files.hostPath(of: process.cwd).map(FileSystem.deniesAgent) ?? false
    }

    /// Creates a missing working directory and nested mount points in writable mounts, as the job's Unix user.
    ///
    /// Otherwise runc would create them as root, even where that user may not write.
    func createMountPoints(
        of request: StartRequest,
        mounts: [RuntimeSpecification.Mount],
        directory: String,
        user: RuntimeSpecification.Process.User
    ) throws {
        let writable = request.mounts.filter { !$0.isReadOnly }.map { $0.source + "/." }
        guard let unixUser, !writable.isEmpty else { return }
        // The Unix user cannot reach the agent's own sources, and root cannot reach some on NFS.
        let kinds = try mounts.map { mount in
            let status = { FileSystem.status(mount.source, followingLinks: true) }
            return try (status() ?? unixUser.withCredentials(status))?.kind ?? .folder
        }
        // Mark the sources of writable mounts with a trailing "/.". The container's root file system may itself lie
        // below such a source, and its paths must not be mistaken for paths in the mount.
        var mounts = mounts
        for index in mounts.indices where writable.contains(mounts[index].source + "/.") {
            if kinds[index] != .file { mounts[index].source += "/." }
        }
        try withImageRoot(of: request.image) { root in
            func create(_ path: String, isFile: Bool, below outer: [RuntimeSpecification.Mount]) throws {
                let files = ContainerFiles(root: root, mounts: outer, user: user)
                guard let place = files.hostPath(of: path), writable.contains(where: { place.hasPrefix($0 + "/") }),
                    !FileSystem.exists(place), FileSystem.status(place) == nil
                else { return }
                do throws(SystemError) {
                    try FileSystem.createFolder(isFile ? FileSystem.parent(of: place) : place)
                    if isFile { _ = try FileSystem.create(place, mode: 0o644) }
                } catch {
                    throw ContainerError(
                        .pathRefused,
                        "Unix user \(unixUser) can neither reach nor create \(path) in the job's mounts.",
                        remedy: "Create it on the node, or choose another working directory or mount target."
                    )
                }
            }
            for (index, mount) in mounts.enumerated() where mount.type == "bind" {
                // The mount point of a submount exists, and its file system may hang.
                if request.submounts?.hasMount(at: mount.destination) == true { continue }
                try create(mount.destination, isFile: kinds[index] != .folder, below: Array(mounts[..<index]))
            }
            try create(directory, isFile: false, below: mounts)
        }
    }
}
