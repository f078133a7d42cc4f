internal import AccessRules
internal import JobModel
internal import LinuxSystem

/// Reads an image from its source, derives its key, and unpacks it into the ``ImageCache`` unless it is there already.
///
/// Sources can be on a file server that hangs, so this work is kept outside the cache's actor.
struct ImageUnpacker: Sendable {
    let cache: ImageCache

    var timeout: Duration { cache.timeout }

    /// Returns the image of a source, reading local paths only as `pathGuard` allows.
    func make(
        _ source: JobSpecification.ImageSource,
        by pathGuard: PathGuard,
        _ access: ImageAccess
    ) async throws -> PreparedImage {
        // Keys are scoped by owner, so that knowing another user's key gives no access to that image.
        var owner = pathGuard.securityContext.map { "-of-\($0.unixUser.uid)" } ?? ""
        if access.upload != nil { owner = "-by-\(access.user?.rawValue ?? "")" }
        switch source {
        case .rootFolder("/") where pathGuard.securityContext?.unixUser.isRoot == false:
            let key = NodeRootImage.key
            if let image = await cache.stored(key) { return image }
            return try await cache.store(key) { root, _ in
                try NodeRootImage.makeRoot(root)
                return PreparedImage(key: key, rootFolder: root)
            }
        case .rootFolder(let path):
            let (file, status) = try openExisting(path, "root file system folder", by: pathGuard)
            defer { withExtendedLifetime(file) {} }
            guard status.kind == .folder else { throw wrongKindError(path, "a folder") }
            try requireRootFileSystem(file.path, name: path)
            return PreparedImage(key: ImageKey(rawValue: "folder-\(fingerprint(path))"), rootFolder: path)
        case .rootArchive(let path):
            let archive = try archive(path, "image archive", by: pathGuard, access)
            let key = ImageKey(rawValue: "tar-\(fingerprint(archive.identity))\(owner)")
            if let image = await cache.stored(key) { return image }
            let file = try await archive.open()
            defer { withExtendedLifetime(file) {} }
            if SIFFile.isSIF(file) { return try await unpackSIF(file, named: path, as: key) }
            return try await cache.store(key) { root, _ in
                try await unpackTar(file, named: path, into: root)
                try requireRootFileSystem(root, name: path)
                return PreparedImage(key: key, rootFolder: root)
            }
        case .ociFolder(let path, let reference):
            let (file, status) = try openExisting(path, "OCI image layout", by: pathGuard)
            if status.kind == .file, SIFFile.isSIF(file) {
                return try await make(.rootArchive(path: path), by: pathGuard, access)
            }
            guard status.kind == .folder else {
                throw wrongKindError(path, "a folder; for a tar use `image.ociArchive`")
            }
            guard pathGuard.securityContext != nil else {
                return try await unpack(OCILayout(folder: path, name: path), reference: reference)
            }
            return try await cache.inTemporaryFolder { temporary in
                let mirror = LayoutMirror(of: path, in: temporary, by: pathGuard)
                defer { withExtendedLifetime(mirror) {} }
                let layout = try OCILayout(folder: temporary, name: path, provide: mirror.provide)
                return try await unpack(layout, reference: reference, owner: owner)
            }
        case .ociArchive(let path, let reference):
            let archive = try archive(path, "OCI image tar", by: pathGuard, access)
            let keyFile = "\(cache.folder)/archive-\(fingerprint(archive.identity + "#" + (reference ?? "")))\(owner)"
            if let known = try? FileSystem.readLine(keyFile), let image = await cache.stored(ImageKey(rawValue: known))
            {
                return image
            }
            let file = try await archive.open()
            defer { withExtendedLifetime(file) {} }
            let image = try await cache.inTemporaryFolder { temporary in
                if SIFFile.isSIF(file) { return try await make(.rootArchive(path: path), by: pathGuard, access) }
                try await unpackTar(file, named: path, into: temporary)
                if reference == nil, OCILayout.isRootFileSystem(temporary) {
                    let key = ImageKey(rawValue: "tar-\(fingerprint(archive.identity))\(owner)")
                    return try await adopt(temporary, named: path, as: key)
                }
                guard OCILayout.isDockerArchive(temporary) else {
                    return try await unpack(
                        OCILayout(unpacked: temporary, name: path),
                        reference: reference,
                        owner: owner
                    )
                }
                let layout = try await layoutOfDockerArchive(file, named: path, reference: reference, in: temporary)
                return try await unpack(layout, reference: nil, owner: owner)
            }
            try withErrorContext("recording the image of \(path)") { () throws(SystemError) in
                try FileSystem.writeAtomically(image.key.rawValue, to: keyFile)
            }
            return image
        case .dataset: return try await unpack(access.dataset, named: source.name)
        case .registry(let reference):
            if let names = source.nodeProgramNames { return try await image(ofPrograms: names) }
            // skopeo's other transports, such as `oci:`, name a local path after the colon, so check access to that
            // path.
            if !reference.hasPrefix("docker://"), let path = reference.split(separator: ":").dropFirst().first,
                path.hasPrefix("/")
            {
                _ = try pathGuard.open(String(path), for: .image)
            }
            return try await cache.pull(reference, access)
        }
    }

    /// Moves an unpacked root file system into the cache.
    private func adopt(
        _ unpacked: String,
        named name: String,
        as key: ImageKey
    ) async throws -> PreparedImage {
        try requireRootFileSystem(unpacked, name: name)
        return try await cache.store(key) { root, _ in
            try withErrorContext("storing the image") { () throws(SystemError) in
                try FileSystem.move(unpacked, to: root)
            }
            return PreparedImage(key: key, rootFolder: root)
        }
    }

    /// Locates the uploaded archive, or else the one at `path`, and returns a string that identifies its version.
    private func archive(
        _ path: String,
        _ what: String,
        by pathGuard: PathGuard,
        _ access: ImageAccess
    ) throws -> (identity: String, open: () async throws -> PathDescriptor) {
        if let upload = access.upload { return (upload.digest, { try PathDescriptor(try await upload.file()) }) }
        let (file, status) = try openExisting(path, what, by: pathGuard)
        guard status.kind == .file else {
            throw wrongKindError(path, "a tar file; for a folder use `image.ociLayout` or `image.rootfs`")
        }
        return (identity(of: path, status), { file })
    }

    func describe(
        _ execution: OCIImage.Configuration.Execution?,
        key: ImageKey,
        root: String
    ) -> PreparedImage {
        var image = PreparedImage(key: key, rootFolder: root)
        guard let execution else { return image }
        image.entryPoint = execution.entryPoint ?? []
        image.command = execution.command ?? []
        image.environment = execution.environment ?? []
        image.workingDirectory = execution.workingDirectory.flatMap { $0.isEmpty ? nil : $0 }
        image.user = execution.user.flatMap { $0.isEmpty ? nil : $0 }
        image.stopSignal = execution.stopSignal.flatMap(SignalName.number)
        return image
    }

    func unpackTar(_ file: PathDescriptor, named path: String, into root: String) async throws {
        let result = try await Extractor(into: root, timeout: timeout).unpackImage(file)
        if result.isSuccess { return }
        if reportsFullDisk(result.errorMessage) { throw cache.diskFullError("unpacking \(path)") }
        throw ContainerError(
            .imageInvalid,
            "\(path) could not be unpacked: \(lastErrorLine(of: result.errorMessage))",
            remedy: "Check it with `tar --list --file \(path)`.",
            details: result.errorMessage
        )
    }

    private func openExisting(
        _ path: String,
        _ what: String,
        by pathGuard: PathGuard
    ) throws -> (PathDescriptor, FileSystem.Status) {
        guard path.hasPrefix("/") else {
            throw ContainerError(
                .imageMissing,
                "The image path \(path) is not absolute.",
                remedy: "Write the \(what)'s full path on the node."
            )
        }
        if let file = try pathGuard.open(path, for: .image), let status = file.status { return (file, status) }
        throw ContainerError(
            .imageMissing,
            "There is no \(what) at \(path) on this node.",
            remedy:
                "Check the path; it must exist on a node, and the agent must be able to read it."
        )
    }

    private func wrongKindError(_ path: String, _ wanted: String) -> ContainerError {
        ContainerError(
            .imageInvalid,
            "\(path) is not \(wanted).",
            remedy: "Correct the kind or the path of the job's image."
        )
    }

    func requireRootFileSystem(_ root: String, name: String) throws {
        if let names = try? FileSystem.list(root), !names.isEmpty { return }
        throw ContainerError(
            .imageInvalid,
            "\(name) is empty or cannot be read.",
            remedy: "A root file system holds at least the program to run."
        )
    }

    private func identity(of path: String, _ status: FileSystem.Status) -> String {
        "\(path)#\(status.size.rawValue)#\(status.modified.rawValue)#\(status.device)#\(status.inode)"
    }
}

extension ContainerError {
    /// The error for an image that a tool has failed to unpack, with the tool's error output.
    static func damagedImage(_ name: String, _ complaint: String) -> ContainerError {
        ContainerError(
            .imageInvalid,
            "The image \(name) could not be unpacked: \(lastErrorLine(of: complaint))",
            remedy: "Copy the image again; its layers may be damaged.",
            details: complaint
        )
    }
}
