internal import AccessRules
internal import JobModel
internal import Glibc
internal import LinuxSystem

/// The files of the node that show in one container, held from their check until runc has mounted them.
struct HeldPaths {
    /// As whom the container runs; nil leaves that to the job.
    let unixUser: UnixUser?
    private let root: HeldFile?
    private var sources: [[UInt8]: HeldFile] = [:]
    private let isRecursive: Bool

    /// Refuses what the job may not use.
    init(
        image: PreparedImage,
        mounts: [JobSpecification.Mount],
        supplied: [SuppliedMount] = [],
        by pathGuard: PathGuard
    ) throws {
        root = image.key.isOfFolder ? try pathGuard.require(image.rootFolder, for: .image) : nil
        let seesNode = root != nil || !mounts.isEmpty || image.key.isOfNode
        // An agent without root runs every job as its own user.
        unixUser = !seesNode || !Privileges.current.isRoot ? nil : pathGuard.securityContext?.unixUser
        isRecursive = pathGuard.isRecursive
        for own in supplied { sources[Array(own.mount.source.utf8)] = own.folder }
        // Of a source that is named twice the last is kept, so that must be the one that was judged for writing.
        for mount in mounts.filter(\.isReadOnly) + mounts.filter({ !$0.isReadOnly }) {
            sources[Array(mount.source.utf8)] = try pathGuard.require(
                mount.source,
                for: .mount(isWritten: !mount.isReadOnly)
            )
        }
    }

    /// Mounts the container's root file system.
    func mountRoot(of image: PreparedImage, in folder: ContainerFolder, mappedBy map: IDMap? = nil) throws {
        var image = image
        if let root { image.rootFolder = root.path }
        try withExtendedLifetime(root) { try folder.mountRoot(image: image, mappedBy: map) }
    }

    /// Mounts the sources where only root can change a name, and gives the configuration that names them there.
    ///
    /// runc takes no descriptors. The container's own configuration keeps the job's names, for its checkpoints.
    ///
    /// For a restore all sources are mounted there, with their restrictions. Where one source lies within another and
    /// both have the same ones, CRIU does not set them again, and the container gets those of the source.
    func stage(
        _ specification: RuntimeSpecification,
        on stage: MountStage,
        isRestore: Bool = false
    ) throws -> RuntimeSpecification {
        var staged = specification
        for (index, mount) in staged.mounts.enumerated() where mount.type == "bind" {
            let held = sources[Array(mount.source.utf8)]
            guard let file = try held ?? (isRestore ? HeldFile(mount.source) : nil) else { continue }
            let source = try stage.add(file, as: "\(index)", isRecursive: isRecursive || held == nil)
            if isRestore { try Mounts.restrict(source, by: mount.options) }
            staged.mounts[index].source = source
        }
        return staged
    }
}

/// Where the sources of a container's mounts are while it starts.
///
/// Not in the container's folder: that is deleted with all that is in it, and these are users' files.
struct MountStage {
    let path: String
    /// Who may pass through it besides root.
    var group: UInt32?

    private func create() throws(SystemError) {
        guard let group else { return try FileSystem.createFolder(path, mode: 0o700) }
        try FileSystem.createFolder(FileSystem.parent(of: path))
        try FileSystem.setMode(FileSystem.parent(of: path), 0o711)
        try FileSystem.createFolder(path, mode: 0o700)
        guard unsafe chown(path, 0, group) == 0 else { throw .last("change the owner of", path) }
        try FileSystem.setMode(path, 0o710)
    }

    func add(_ file: HeldFile, as name: String, isRecursive: Bool) throws -> String {
        let target = "\(path)/\(name)"
        try create()
        if file.status?.kind == .folder {
            try FileSystem.createFolder(target)
        } else {
            _ = try FileSystem.create(target, mode: 0o600)
        }
        try withExtendedLifetime(file) { try Mounts.bind(file.path, to: target, isRecursive: isRecursive) }
        try Mounts.makePrivate(target)
        return target
    }

    func clear() { Mounts.removeMountPoints(in: path) }
}

extension RuntimeSpecification {
    /// What it mounts of the node beyond the container's own files.
    func nodeMounts(beside folder: ContainerFolder) -> [JobSpecification.Mount] {
        let own = ["hosts", "resolv.conf", "hostname"].map(folder.network)
        return mounts.filter { $0.type == "bind" && !own.contains($0.source) }.map {
            .init(source: $0.source, target: $0.destination, isReadOnly: $0.options.contains("ro"))
        }
    }
}

extension ContainerFolder {
    /// What runc said, with the job's names for the sources of mounts instead of their places on the stage.
    func withNamedSources(_ message: String) -> String {
        guard let staged = try? Self.readSpecification(at: stagedBundle + "/config.json"),
            let named = try? readSpecification()
        else { return message }
        return zip(staged.mounts, named.mounts).reduce(message) {
            $0.replacing("\"\($1.0.source)\"", with: "\"\($1.1.source)\"")
        }
    }
}
