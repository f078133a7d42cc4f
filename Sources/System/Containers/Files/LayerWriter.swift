internal import JobModel
internal import Glibc
internal import LinuxSystem

/// A file or folder to put into a container before it starts.
package struct ContainerFile: Sendable, Equatable {
    /// The source of the file or folder.
    package enum Content: Sendable, Equatable {
        case bytes([UInt8], mode: UInt32)
        /// A copy of one of the agent's files or folders; the container's user owns it, and checkpoints include it.
        case copy(of: String)
        /// Root-owned hard links to one of the agent's files or folders.
        ///
        /// Checkpoints omit them, so a restore must supply them again.
        case shared(String)
        /// One of the agent's files or folders, mounted read-only; a restore must supply it again.
        case mounted(String)
        /// One of the agent's folders, merged into the volume that is mounted at the target.
        case merged(String)
        case folder
        /// A symbolic link, which is omitted where a mount would hide it.
        case link(to: String)
    }

    /// An absolute path in the container.
    package var target: String
    package var content: Content
    /// Whether the source of a copy is not needed afterwards.
    package var mayBeMoved = false

    package init(_ content: Content, at target: String) {
        self.content = content
        self.target = target
    }

    /// Whether it becomes part of the container's own file system.
    var isInLayer: Bool {
        switch content {
        case .bytes, .copy, .shared, .folder, .link: true
        case .mounted, .merged: false
        }
    }
}

/// Puts files into a container's layers before it starts.
///
/// The agent writes as root to paths that users chose. It therefore never follows a symlink in a layer, and replaces
/// the symlink instead.
struct LayerWriter: Sendable {
    let folder: ContainerFolder
    /// The root file system of the image.
    let image: String
    let specification: RuntimeSpecification

    func put(_ files: [ContainerFile]) async throws {
        guard !files.isEmpty else { return }
        try await tryOnThread {
            for file in files where file.isInLayer {
                do { try put(file) } catch let error as SystemError {
                    // Omit the name of a function call's input file, which may be sensitive (it can identify a
                    // patient).
                    guard !file.target.hasPrefix(FunctionCall.inputFolder + "/") else {
                        let reason = "An input cannot be put into the container: \(error.reason)."
                        throw ContainerError(.settingInvalid, reason, remedy: "")
                    }
                    throw ContainerError(error, while: "putting \(file.target) into the container")
                }
            }
        }
    }

    private func put(_ file: ContainerFile) throws {
        guard let target = try layerPath(of: file) else { return }
        var layer = folder.upper
        if case .shared = file.content { layer = folder.sharedFiles }
        try FileSystem.createReadableFolder(layer)
        let names = target.split(separator: "/")
        for depth in 1..<names.count { try makeFolder("/" + names[..<depth].joined(separator: "/"), in: layer) }
        switch file.content {
        case .mounted, .merged: break
        case .folder:
            try makeFolder(target, in: layer)
            try setOwner(layer + target)
        case .link(let destination):
            try FileSystem.removeAll(layer + target)
            try FileSystem.link(layer + target, to: destination)
        case .bytes(let bytes, let mode): try makeFile(target, in: layer, mode: mode).write(bytes, path: file.target)
        case .copy(let source), .shared(let source):
            let entries = try FileSystem.tree(at: source)
            for entry in entries {
                let origin = source + entry.path
                let path = target + entry.path
                if file.mayBeMoved, entry.status.kind == .file, try move(origin, to: path, in: layer) { continue }
                try put(origin, entry.status, at: path, in: layer)
            }
            // Afterwards, because each new entry changes the time of its folder.
            for entry in entries.dropFirst() {
                FileSystem.setModificationTime(entry.status.modified, of: layer + target + entry.path)
            }
        }
    }

    private func put(_ source: String, _ status: FileSystem.Status, at path: String, in layer: String) throws {
        switch status.kind {
        case .folder: try makeFolder(path, in: layer)
        case .symbolicLink:
            try FileSystem.removeAll(layer + path)
            try FileSystem.link(layer + path, to: FileSystem.linkTarget(source) ?? "")
        case .file:
            try requireNoFolder(at: path)
            try FileSystem.removeAll(layer + path)
            if layer == folder.sharedFiles, FileSystem.hardLink(layer + path, to: source) { return }
            let copy = try makeFile(path, in: layer, mode: status.mode & 0o755)
            try OwnedDescriptor(opening: source, O_RDONLY).copy(to: copy, path: path)
        case .other: break
        }
    }

    /// Renames a file into the layer; false if it must be copied instead, as between file systems.
    private func move(_ source: String, to path: String, in layer: String) throws -> Bool {
        try requireNoFolder(at: path)
        guard unsafe rename(source, layer + path) == 0 else { return false }
        try setOwner(layer + path)
        return true
    }

    /// The path of a file in the layer; nil for a link that is omitted.
    private func layerPath(of file: ContainerFile) throws -> String? {
        guard case .link = file.content else { return try resolved(file.target) }
        // A link replaces the image's link of the same name, so only its folder is resolved.
        let files = ContainerFiles(root: image, mounts: [], user: specification.process.user)
        let name = FileSystem.name(of: file.target)
        guard !["", ".", "..", "/"].contains(name), let parent = files.hostPath(of: FileSystem.parent(of: file.target))
        else { return nil }
        let path = "\(parent.dropFirst(image.count))/\(name)"
        let isHidden = specification.mounts.contains { mount in
            [path, file.target].contains { $0 == mount.destination || $0.hasPrefix(mount.destination + "/") }
        }
        return isHidden || path == InitProcess.path ? nil : path
    }

    /// Resolves a path through the image's symlinks.
    ///
    /// If `/bin` is a symlink in the image, a real folder `/bin` in an upper layer would hide it.
    private func resolved(_ target: String) throws -> String {
        let files = ContainerFiles(root: image, mounts: [], user: specification.process.user)
        let path = files.hostPath(of: target).map { String($0.dropFirst(image.count)) } ?? ""
        let mount = specification.mounts.first { path == $0.destination || path.hasPrefix($0.destination + "/") }
        guard path.isEmpty || path == InitProcess.path || mount != nil else { return path }
        throw ContainerError(
            .settingInvalid,
            "\(target) leads to \(mount?.destination ?? "a place") in this container, where no file can be put.",
            remedy: "Choose another path in `to`."
        )
    }

    /// Creates a folder with the owner and mode that it has in the image, because the top layer's attributes win.
    private func makeFolder(_ path: String, in layer: String) throws(SystemError) {
        let place = layer + path
        guard FileSystem.status(place)?.kind != .folder else { return }
        try FileSystem.removeAll(place)
        try FileSystem.createReadableFolder(place)
        guard let known = FileSystem.status(image + path), known.kind == .folder else { return try setOwner(place) }
        try setOwner(place, to: (known.user, known.group))
        try FileSystem.setMode(place, known.mode | (geteuid() == 0 ? 0 : 0o700))
    }

    private func makeFile(_ path: String, in layer: String, mode: UInt32) throws -> OwnedDescriptor {
        try requireNoFolder(at: path)
        try FileSystem.removeAll(layer + path)
        let file = try FileSystem.create(layer + path, mode: mode)
        try setOwner(layer + path)
        return file
    }

    private func requireNoFolder(at path: String) throws {
        guard FileSystem.status(image + path)?.kind == .folder else { return }
        throw ContainerError(
            .settingInvalid,
            "A file would hide the folder \(path) of the image.",
            remedy: "End `to` with the name of the file."
        )
    }

    private func setOwner(_ path: String, to owner: (UInt32, UInt32)? = nil) throws(SystemError) {
        // Under Apptainer everything belongs to the agent's user.
        guard geteuid() == 0 else { return }
        let (user, group) = owner ?? (specification.process.user.uid, specification.process.user.gid)
        if unsafe lchown(path, user, group) != 0 { throw SystemError.last("change the owner of", path) }
    }
}
