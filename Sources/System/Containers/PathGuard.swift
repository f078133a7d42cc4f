internal import AccessRules
internal import JobModel
internal import Glibc
internal import LinuxSystem
internal import ResourceSamples

/// Opens the paths that a job names, and checks access on the opened file, so that a swapped link cannot bypass the
/// check.
///
/// No path may overlap the agent's private folders, even through another mount of the same file system. With a security
/// context, the path must also be allowed by its rules and reachable by its Unix user.
struct PathGuard: Sendable {
    /// How a job uses a path.
    enum Use: Equatable {
        case mount(isWritten: Bool)
        /// An image is read as root, directly or through overlayfs, so the Unix user's read permission is checked here.
        case image
    }

    /// A location in a file system, independent of the mount through which it is reached.
    private struct Location {
        let mount: MountEntry
        let path: NodePath

        func overlaps(_ other: Location) -> Bool { mount.device == other.mount.device && path.overlaps(other.path) }

        /// Whether the location exposes a `/proc/PID/root`, which leads to all files on the node.
        var exposesProcesses: Bool {
            mount.fileSystem == "proc"
                && path.components.first.map { Int(String(decoding: $0, as: UTF8.self)) != nil } ?? true
        }
    }

    let configuration: ContainersConfiguration
    /// The job's restrictions; nil allows everything except the agent's private paths.
    let securityContext: SecurityContext?

    /// Whether bind mounts include submounts.
    ///
    /// A root agent omits them for a restricted job, which gets them as ``Submounts`` instead.
    var isRecursive: Bool { securityContext == nil || !Privileges.current.isRoot }

    /// Opens a file or folder; returns nil if it does not exist, and throws if the job may not use it.
    func open(_ path: String, for use: Use) throws -> PathDescriptor? {
        guard let file = try openAsUser(path, for: use) else { return nil }
        let mounts = try Machine.mounts()
        guard let resolvedPath = file.realPath,
            let location = Self.location(of: file, at: NodePath(resolvedPath), in: mounts)
        else {
            throw ContainerError(
                .pathRefused,
                "\(path) leads out of this node's file systems.",
                remedy: "Name the file or folder itself."
            )
        }
        let submounts =
            isRecursive && use != .image
            ? mounts.filter { NodePath(resolvedPath).contains(NodePath($0.mountPoint)) } : []
        let exposed = [location] + submounts.map { Location(mount: $0, path: NodePath($0.root)) }
        if let exposedPath = try privatePath(among: exposed, at: NodePath(resolvedPath), mounts) {
            throw ContainerError(
                .pathRefused,
                "\(path) would expose \(exposedPath) to the job; no job may access Godwit's keys, state or sockets.",
                remedy: "No role allows it: name a path that neither contains that path nor lies inside it."
            )
        }
        do throws(AccessDenial) {
            try securityContext?.check(resolvedPath, isWritten: use == .mount(isWritten: true))
        } catch {
            let redirection = resolvedPath == path ? "" : "\(path) leads to \(resolvedPath). "
            throw ContainerError(.pathRefused, redirection + error.reason, remedy: error.remedy)
        }
        return file
    }

    /// Like ``open(_:for:)``, but throws if the path does not exist.
    func require(_ path: String, for use: Use) throws -> PathDescriptor {
        if let file = try open(path, for: use) { return file }
        guard use == .image else { throw ContainerError.missingMountSource(path) }
        throw ContainerError(.imageMissing, "There is no \(path) on this node.", remedy: "Put the image there.")
    }

    /// Opens the source of a mount; a job on the node's root file system may also read the node's software.
    func require(_ mount: JobSpecification.Mount, onNodeFiles: Bool) throws -> PathDescriptor {
        if onNodeFiles, mount.isReadOnly, let context = securityContext,
            let folder = NodeRootImage.softwareFolders.first(where: { NodePath($0).contains(NodePath(mount.source)) }),
            let resolved = try PathDescriptor(folder).realPath
        {
            let reader = SecurityContext(user: context.user, unixUser: context.unixUser, paths: [AllowedPath(resolved)])
            let softwareGuard = PathGuard(configuration: configuration, securityContext: reader)
            if let file = try? softwareGuard.open(mount.source, for: .mount(isWritten: false)) { return file }
        }
        return try require(mount.source, for: .mount(isWritten: !mount.isReadOnly))
    }

    private func openAsUser(_ path: String, for use: Use) throws -> PathDescriptor? {
        do {
            // An unrestricted job may run as any user, so it acts as the path's owner where NFS refuses root.
            let unixUser = securityContext?.unixUser ?? (FileSystem.deniesAgent(path) ? UserFiles.owner(of: path) : nil)
            guard let unixUser else { return try PathDescriptor(path) }
            return try unixUser.withCredentials {
                let file = try PathDescriptor(path)
                if use == .image { try file.require(file.status?.kind == .folder ? R_OK | X_OK : R_OK) }
                return file
            }
        } catch let error as SystemError {
            if error.isAbsent || error.code == ENOTDIR { return nil }
            guard error.code == EACCES, let securityContext else {
                throw ContainerError(error, while: "opening \(path)")
            }
            throw ContainerError(
                .pathRefused,
                "The Unix user \(securityContext.unixUser), to which \(securityContext.user) is mapped, may not "
                    + "read \(path).",
                remedy:
                    "Its owner can allow that, or an administrator adds a group with `godwit access unix-users set`."
            )
        }
    }

    /// Finds a private path of the agent that overlaps one of the locations.
    private func privatePath(
        among exposed: [Location],
        at resolvedPath: NodePath,
        _ mounts: [MountEntry]
    ) throws -> String? {
        let state = configuration.stateFolder
        // A subfolder of the state folder may be a separate file system, or a link to one.
        let stateSubfolders = try FileSystem.list(state).map { "\(state)/\($0)" }
        for path in [state, configuration.runtimeFolder] + configuration.privatePaths + stateSubfolders {
            let file: PathDescriptor
            do throws(SystemError) { file = try PathDescriptor(path) } catch {
                // A path that the agent cannot reach is unreachable for jobs too.
                if error.isAbsent || [EACCES, ENOTDIR, ELOOP, EIO, ESTALE].contains(error.code) { continue }
                throw error
            }
            let found = file.realPath.map { NodePath($0) }
            if (found ?? NodePath(path)).overlaps(resolvedPath) { return path }
            guard let found, let privateLocation = Self.location(of: file, at: found, in: mounts) else { continue }
            if exposed.contains(where: privateLocation.overlaps) { return path }
        }
        return exposed.contains(where: \.exposesProcesses) ? "the node's /proc" : nil
    }

    /// Locates an open file; nil if it was reached through a mount of another mount namespace.
    private static func location(
        of file: PathDescriptor,
        at resolvedPath: NodePath,
        in mounts: [MountEntry]
    ) -> Location? {
        guard let number = file.mount, let mount = mounts.first(where: { $0.id == number }) else { return nil }
        var path = NodePath(mount.root)
        path.components += resolvedPath.components.dropFirst(NodePath(mount.mountPoint).components.count)
        return Location(mount: mount, path: path)
    }
}

extension UnixUser {
    /// Whether this user finds a folder at the path, which root may be unable to reach on NFS.
    func canReach(folder path: String) throws -> Bool {
        try withCredentials { FileSystem.status(path, followingLinks: true)?.kind == .folder }
    }

    /// Runs `body` with this user's file system credentials.
    func withCredentials<Result>(_ body: () throws -> Result) throws -> Result {
        try FileSystem.withCredentials(user: uid, group: gid, groups: groups, body)
    }
}

extension ContainerError {
    static func missingMountSource(_ path: String) -> ContainerError {
        ContainerError(
            .settingInvalid,
            "The mount source \(path) does not exist on this node.",
            remedy: "\(AccessDenial.mountHint) Otherwise correct the path, or create it on the nodes."
        )
    }
}
