package import JobModel

/// The host paths and the Unix user that one job may use, which both the leader and the job's node enforce.
package struct SecurityContext: Sendable, Hashable {
    /// The user who submitted the job.
    package let user: UserID
    package let unixUser: UnixUser
    let paths: [AllowedPath]
    /// Whether the user's mapping to a Unix user has changed since the job was accepted.
    var isOutdated = false
    /// Whether jobs may use the node's own root file system.
    var mayRunOnNodeFiles = false

    /// Creates a context, where `paths` are the host paths that this user may use.
    package init(user: UserID, unixUser: UnixUser, paths: [AllowedPath]) {
        self.user = user
        self.unixUser = unixUser
        self.paths = paths
    }

    /// Refuses a job that uses a forbidden path, or asks for another Unix user or more capabilities.
    package func check(_ job: JobSpecification) throws(AccessDenial) {
        guard unixUser != .forOwnNodes else {
            throw AccessDenial(
                "The job may use paths only on the nodes of \(user).",
                remedy: "Keep it there with the constraint `labels: {\(NodeOwner.labelKey): \(user)}`."
            )
        }
        guard !isOutdated else {
            let groups = unixUser.groups.map { " --group \($0)" }.joined() + (unixUser.isRoot ? " --allow-root" : "")
            throw AccessDenial(
                "The job was accepted for the Unix user \(unixUser), to which \(user) is no longer mapped.",
                remedy: "Submit it again, or ask an administrator for "
                    + "`godwit access unix-users set \(user) \(unixUser)\(groups)`."
            )
        }
        if job.runsOnNodeFiles, !mayRunOnNodeFiles || unixUser.isRoot {
            throw AccessDenial(
                "Jobs of \(user) may not use the node's own programs.",
                remedy:
                    "Name an image. An administrator allows it with `godwit access scripts --on-nodes`, while the security setting "
                    + "`paths` is enforced, for Unix users without UID or GID 0."
            )
        }
        if let folder = job.outputFolder { try check(folder, isWritten: true) }
        if let folder = job.files.trigger?.folder { try check(folder, isWritten: false) }
        for (path, isWritten) in job.files.stagedNodePaths { try check(path, isWritten: isWritten) }
        for mount in job.mounts { try check(mount.source, isWritten: !mount.isReadOnly, isMount: true) }
        for path in job.pathsOnNode { try check(path, isWritten: false) }
        if job.seesHostFiles, let wanted = job.container.nonDefaultCapabilities.first {
            throw AccessDenial(
                "A job of \(user) with a mount or root file system of the node may not add the capability \(wanted).",
                remedy: "Leave `capabilities.add` out, or ask an administrator for the admin role."
            )
        }
        if job.seesHostFiles, let wanted = job.users.first(where: { !["\(unixUser.uid)", "\(unixUser)"].contains($0) })
        {
            throw AccessDenial(
                "A job of \(user) with a mount or root file system of the node runs as \(unixUser), not as '\(wanted)'.",
                remedy: "Leave `user` out, or ask an administrator for another Unix user or the admin role."
            )
        }
    }

    /// The allowed paths that a job on the node's root file system sees in addition to its mounts.
    package func implicitMounts(inAdditionTo mounts: [JobSpecification.Mount]) -> [JobSpecification.Mount] {
        var open: [JobSpecification.Mount] = []
        for path in Set(paths.map(\.path)).sorted() where path != "/" && !mounts.contains(where: { $0.target == path })
        {
            let isWritable = (try? check(path, isWritten: true)) != nil
            open.append(.init(source: path, target: path, isReadOnly: !isWritable))
        }
        return open
    }

    /// Refuses a path that is not allowed; this compares only text, so the node checks again after resolving symlinks.
    package func check(_ path: String, isWritten: Bool, isMount: Bool = false) throws(AccessDenial) {
        let wanted = NodePath(path)
        let coveringPaths = paths.filter { NodePath($0.path).contains(wanted) }
        if coveringPaths.contains(where: { $0.isWritable || !isWritten }) { return }
        let command = "`godwit access paths add \(Self.quoted(path)) --user \(user)\(isWritten ? " --writable" : "")`"
        guard coveringPaths.isEmpty else {
            throw AccessDenial(
                "Jobs of \(user) may read \(path) but not write it.",
                remedy: "Set `mounts.readOnly` if it is a mount, or ask an administrator for \(command)."
            )
        }
        throw AccessDenial(
            "Jobs of \(user) may not use \(path).",
            remedy: isMount
                ? "\(AccessDenial.mountHint) If it is on the nodes, an administrator allows it with \(command)."
                : "Check the path for typing errors. If it is right, an administrator allows it with \(command)."
        )
    }

    /// Quotes a path that a user chose, because an administrator will paste it into a shell.
    private static func quoted(_ path: String) -> String {
        if path.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "/._-".contains($0)) }) { return path }
        return path.quotedForShell
    }
}

/// The error for a request that the access policy does not allow.
package struct AccessDenial: Error, Equatable, CustomStringConvertible {
    /// For users who expect a mount to show a folder of their own computer, as with Docker.
    package static let mountHint =
        "A mount is a folder of the nodes; for files on your own computer, use `godwit run --project` or "
        + "`godwit dataset create`."

    /// A sentence that names the missing permission.
    package let reason: String
    /// A sentence that says how to get the permission.
    package let remedy: String

    init(_ reason: String, remedy: String) {
        self.reason = reason
        self.remedy = remedy
    }

    package var description: String { "\(reason) \(remedy)" }
}

extension JobSpecification {
    /// Whether the job's constraints restrict it to the nodes that a user owns.
    package func isForNodes(of user: UserID) -> Bool {
        constraints.labels.contains(Label(key: NodeOwner.labelKey, value: user.rawValue))
    }

    /// Throws if the job has nested containers, and would not run as an ordinary Unix user when bound to `unixUser`.
    package func checkNesting(boundTo unixUser: UnixUser?) throws(AccessDenial) {
        guard nestsContainers else { return }
        if let unixUser, !unixUser.isRoot, unixUser != .forOwnNodes, seesHostFiles { return }
        throw AccessDenial(
            "A job with `nestedContainers` must run as its owner's Unix user, and not as root.",
            remedy: "Run Apptainer's image as the job's image, or use the node's programs (`image: {rootfs: /}`) with "
                + "a Unix user, which an administrator gives with `godwit access unix-users set`."
        )
    }

    /// Whether a container of the job sees host files directly, through a mount or its root folder.
    package var seesHostFiles: Bool {
        if case .rootFolder = image { true } else { !mounts.isEmpty }
    }
}

extension AccessPolicy {
    /// Checks the job of a user who is not an administrator.
    ///
    /// - Returns: the Unix user that the job is permanently bound to; nil when it needs none.
    package func admit(_ job: JobSpecification, of user: UserID) throws(AccessDenial) -> UnixUser? {
        guard isEnforced(.paths) || job.runsOnNodeFiles else { return nil }
        // With any transport except `docker://`, skopeo reads the node's files or image stores as root.
        let named = job.images.filter { job.hasContainer && $0.nodeProgramNames == nil }
        for case .registry(let reference) in named where !reference.hasPrefix("docker://") {
            throw AccessDenial(
                "The image \(reference) would be read as root, which needs the admin role.",
                remedy:
                    "Name a registry (`docker://`), `image.ociLayout` or `image.ociArchive`, or ask an administrator."
            )
        }
        let staged = job.files.stagedNodePaths.first?.path
        let first = job.pathsOnNode.first ?? staged ?? job.outputFolder ?? job.files.trigger?.folder
        guard let path = job.runsOnNodeFiles ? "the node's own programs" : first else { return nil }
        if !job.runsOnNodeFiles, owner(user) != nil, job.execution.needsLoginNode || job.isForNodes(of: user) {
            return .forOwnNodes
        }
        guard let unixUser = self.unixUser(of: user) else {
            let isMount = job.mounts.contains { $0.source == path }
            let hint = isMount ? AccessDenial.mountHint + " " : ""
            throw AccessDenial(
                "The job uses \(path), and \(user) has no Unix user on the nodes.",
                remedy: "\(hint)An administrator gives a Unix user with `godwit access unix-users set \(user) UID:GID`."
            )
        }
        try securityContext(of: user, boundTo: unixUser).check(job)
        return unixUser
    }

    /// Checks the import of a checkpoint by a user who is not an administrator.
    package func admitImport(by user: UserID) throws(AccessDenial) {
        guard isEnforced(.paths) || isEnforced(.privacy) else { return }
        throw AccessDenial(
            "A checkpoint can name any Unix user and any path, so its import needs the admin role, which \(user) lacks.",
            remedy: "Ask an administrator who trusts the file to import it."
        )
    }

    /// The current security context of a job that was bound to a Unix user.
    package func securityContext(of user: UserID, boundTo unixUser: UnixUser) -> SecurityContext {
        guard unixUser != .forOwnNodes else { return SecurityContext(user: user, unixUser: unixUser, paths: []) }
        guard isEnforced(.paths) else {
            return SecurityContext(user: user, unixUser: unixUser, paths: [AllowedPath("/", isWritable: true)])
        }
        var securityContext = SecurityContext(
            user: user,
            unixUser: unixUser,
            paths: paths.filter { $0.user ?? user == user }
        )
        securityContext.mayRunOnNodeFiles = scripts?.runsOnNodes == true
        let currentUnixUser = self.unixUser(of: user)
        securityContext.isOutdated =
            currentUnixUser?.uid != unixUser.uid || currentUnixUser?.gid != unixUser.gid
            || !Set(unixUser.groups).isSubset(of: currentUnixUser?.groups ?? [])
        return securityContext
    }
}
