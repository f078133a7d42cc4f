internal import AccessRules
internal import JobModel
internal import LinuxSystem

extension BundleBuilder {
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
        // Mark the sources of writable mounts with a trailing "/.". The container's root file system may itself lie
        // below such a source, and its paths must not be mistaken for paths in the mount.
        var mounts = mounts
        for index in mounts.indices where writable.contains(mounts[index].source + "/.") {
            if FileSystem.status(mounts[index].source, followingLinks: true)?.kind != .file {
                mounts[index].source += "/."
            }
        }
        // Examine the sources as the agent, because the job's Unix user cannot access some of them.
        let kinds = mounts.map { FileSystem.status($0.source, followingLinks: true)?.kind ?? .folder }
        try withImageRoot(of: request.image) { root in
            func create(_ path: String, isFile: Bool, below outer: [RuntimeSpecification.Mount]) throws {
                let files = ContainerFiles(root: root, mounts: outer, user: user)
                guard let place = files.hostPath(of: path), writable.contains(where: { place.hasPrefix($0 + "/") }),
                    !FileSystem.exists(place)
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
                try create(mount.destination, isFile: kinds[index] != .folder, below: Array(mounts[..<index]))
            }
            try create(directory, isFile: false, below: mounts)
        }
    }
}
