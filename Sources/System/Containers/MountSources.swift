internal import AccessRules
internal import JobModel
internal import Glibc
internal import LinuxSystem

/// The mount sources of one container, kept open from the access check until runc has mounted them.
struct MountSources {
    /// The Unix user that the container must run as; nil lets the job choose.
    let unixUser: UnixUser?
    private let root: PathDescriptor?
    private var sources: [[UInt8]: PathDescriptor] = [:]
    private let isRecursive: Bool

    /// Opens the sources, and throws if the job may not use one.
    init(
        image: PreparedImage,
        mounts: [JobSpecification.Mount],
        supplied: [SuppliedMount] = [],
        sharesUnixUser: Bool = false,
        by pathGuard: PathGuard
    ) throws {
        root = image.key.isHostFolder ? try pathGuard.require(image.rootFolder, for: .image) : nil
        let seesNode = root != nil || !mounts.isEmpty || image.key.isNodeRoot || sharesUnixUser
        // An agent without root runs every job as its own user.
        unixUser = !seesNode || !Privileges.current.isRoot ? nil : pathGuard.securityContext?.unixUser
        isRecursive = pathGuard.isRecursive
        for own in supplied { sources[Array(own.mount.source.utf8)] = own.folder }
        // Check writable mounts last: for a source that is named twice, the last descriptor is kept.
        for mount in mounts.filter(\.isReadOnly) + mounts.filter({ !$0.isReadOnly }) {
            if mount.source == MountPlaceholder.source { continue }
            sources[Array(mount.source.utf8)] = try pathGuard.require(mount, onNodeFiles: image.key.isNodeRoot)
        }
    }

    /// Mounts the container's root file system.
    func mountRoot(of image: PreparedImage, in folder: ContainerFolder, mappedBy map: IDMap? = nil) throws {
        var image = image
        if let root { image.rootFolder = root.path }
        try withExtendedLifetime(root) { try folder.mountRoot(image: image, mappedBy: map) }
    }

    /// Bind-mounts the open sources into a folder that only root can change.
    ///
    /// Returns a specification whose mounts use these staged paths.
    ///
    /// runc accepts paths, not descriptors. The stored specification keeps the job's own paths for checkpoints.
    ///
    /// A restore stages every source, and applies the mount's flags to the staged source. CRIU does not set the flags
    /// of nested sources whose flags are equal, so the container would otherwise inherit the flags of the node's mount.
    func stage(
        _ specification: RuntimeSpecification,
        on stage: MountStage,
        isRestore: Bool = false
    ) throws -> RuntimeSpecification {
        var staged = specification
        lazy var targets: [(target: String, isFolder: Bool)] = specification.mounts.map {
            let status = FileSystem.status(sources[Array($0.source.utf8)]?.path ?? $0.source, followingLinks: true)
            return ($0.destination, status?.kind ?? .folder == .folder)
        }
        for (index, mount) in staged.mounts.enumerated() where mount.type == "bind" {
            if mount.source == MountPlaceholder.source {
                let source = try stage.addFolder("\(index)")
                try MountPlaceholder.create(on: source, for: mount.destination, among: targets)
                try Mounts.makePrivate(source)
                try Mounts.restrict(source, by: ["ro"])
                staged.mounts[index].source = source
                continue
            }
            let held = sources[Array(mount.source.utf8)]
            let isReadOnly = mount.options.contains("ro")
            // Without root, the mounts of the node's own software are recursive too.
            let isNodeSoftware =
                !Privileges.current.isRoot && isReadOnly && mount.source == mount.destination && mount.source != "/sys"
            guard let file = try held ?? (isRestore || isNodeSoftware ? PathDescriptor(mount.source) : nil) else {
                continue
            }
            let includesSubmounts = isRecursive || held == nil && mount.options.contains("rbind")
            let source = try stage.add(file, as: "\(index)", isRecursive: includesSubmounts)
            // runc makes only the topmost mount read-only. On older kernels, `RecursiveMounts` causes a warning.
            if isRecursive, held != nil || isNodeSoftware, isReadOnly, Mounts.canMakeTreeReadOnly {
                try Mounts.makeTreeReadOnly(source)
            }
            if isRestore { try Mounts.restrict(source, by: mount.options) }
            staged.mounts[index].source = source
        }
        return staged
    }
}

/// A staging folder for a container's mount sources during its start.
///
/// It is outside the container's folder, whose recursive deletion must never reach users' files.
struct MountStage {
    let path: String
    /// A group that may traverse the folder besides root.
    var group: UInt32?

    private func create() throws(SystemError) {
        guard let group else { return try FileSystem.createFolder(path, mode: 0o700) }
        try FileSystem.createFolder(FileSystem.parent(of: path))
        try FileSystem.setMode(FileSystem.parent(of: path), 0o711)
        try FileSystem.createFolder(path, mode: 0o700)
        guard unsafe chown(path, 0, group) == 0 else { throw .last("change the owner of", path) }
        try FileSystem.setMode(path, 0o710)
    }

    func addFolder(_ name: String) throws -> String {
        try create()
        try FileSystem.createFolder("\(path)/\(name)")
        return "\(path)/\(name)"
    }

    func add(_ file: PathDescriptor, as name: String, isRecursive: Bool) throws -> String {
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
    /// The bind mounts of node paths, excluding the container's own files in `/etc`.
    func nodeMounts(excluding folder: ContainerFolder) -> [JobSpecification.Mount] {
        let own = ["hosts", "resolv.conf", "hostname", "passwd", "group"].map(folder.network)
        return mounts.filter { $0.type == "bind" && !own.contains($0.source) }.map {
            .init(source: $0.source, target: $0.destination, isReadOnly: $0.options.contains("ro"))
        }
    }
}

extension ContainerFolder {
    /// Replaces the staging paths in a message of runc with the mount sources that the job named.
    func withNamedSources(_ message: String) -> String {
        guard let staged = try? Self.readSpecification(at: stagedBundle + "/config.json"),
            let named = try? readSpecification()
        else { return message }
        return zip(staged.mounts, named.mounts).reduce(message) {
            $0.replacing("\"\($1.0.source)\"", with: "\"\($1.1.source)\"")
        }
    }
}
