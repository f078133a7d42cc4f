package import AccessRules
package import JobModel
internal import FoundationEssentials
internal import Glibc
internal import LinuxSystem

/// The images of this node: each unpacked once, shared read-only by all containers that use it.
///
/// Each image is a folder named by its key. It is built under a temporary name and then renamed, so a crash leaves no
/// partial image. Concurrent requests for one image share one unpacking.
package actor ImageCache {
    let folder: String
    let timeout: Duration
    private let umoci: String
    let skopeo: String
    let configuration: ContainersConfiguration
    private var preparing: [Preparation: Task<PreparedImage, any Error>] = [:]
    private var lastTemporary = 0

    /// Identifies an unpacking in progress; only requests with the same permissions share one.
    private struct Preparation: Hashable {
        var source: [UInt8]
        var securityContext: SecurityContext?
        /// The parts of the ``ImageAccess`` that affect the result.
        var access: [String?]
    }

    /// Opens the cache, and removes the leftovers of interrupted unpacking.
    package init(_ configuration: ContainersConfiguration) throws {
        self.configuration = configuration
        folder = configuration.imagesFolder
        timeout = configuration.imageTimeout
        umoci = configuration.umoci
        skopeo = configuration.skopeo
        try explaining("making the folder for images") { () throws(SystemError) in
            try FileSystem.createFolder(configuration.imagesFolder, mode: 0o700)
            for name in try FileSystem.list(configuration.imagesFolder) where name.hasPrefix("unpacking-") {
                try FileSystem.removeAll("\(configuration.imagesFolder)/\(name)")
            }
        }
    }

    /// Makes an image ready to run, fetching and unpacking it if need be.
    ///
    /// - Parameters:
    ///   - source: where the image comes from.
    ///   - pinned: the only image that will do; nil takes what the source holds now. For restores: a tag that has moved
    ///     meanwhile must not give a checkpoint other files than those that it was dumped on.
    ///   - securityContext: the paths that may be read, and with whose rights; nil means all but Godwit's own.
    ///   - access: the job's own means.
    /// - Returns: the image, unpacked.
    /// - Throws: ``ContainerError`` with what is wrong with the image and what to do; `imageMissing` too when neither
    ///   the node nor the source has the pinned image any more.
    package func prepare(
        _ source: JobSpecification.ImageSource,
        pinned: PinnedImage? = nil,
        under securityContext: SecurityContext? = nil,
        access: ImageAccess = ImageAccess()
    ) async throws -> PreparedImage {
        if let denial = access.denial { throw ContainerError(.pathRefused, denial.reason, remedy: denial.remedy) }
        do { return try await prepareHere(source, pinned, securityContext, access) } catch let error as ContainerError
            where error.code == .imageMissing
        {
            switch source {
            case .rootFolder: throw error
            case .registry where pinned == nil && !Self.isUnanswered(error): throw error
            default: break
            }
            do {
                guard let fetchFromPeer = access.fetchFromPeer, !access.needsSignature else { throw error }
                return try await withSpaceCheck(access.requireSpace) { try await fetchFromPeer(pinned, error) }
            } catch let error as ContainerError {
                // A possibly stale copy is the last resort, because another node may reach the registry.
                guard case .registry(let reference) = source, pinned == nil, access.pull != .always,
                    let image = copy(of: reference, access)
                else { throw error }
                return image
            }
        }
    }

    private func prepareHere(
        _ source: JobSpecification.ImageSource,
        _ pinned: PinnedImage?,
        _ securityContext: SecurityContext?,
        _ access: ImageAccess
    ) async throws -> PreparedImage {
        if case .registry(let reference) = source, access.needsSignature || access.distrustsPin {
            if let pinned, let image = copy(of: reference, access), image.key == pinned.key.origin { return image }
        } else if let pinned, !access.distrustsPin, let image = stored(pinned.key) ?? stored(pinned.key.origin) {
            // Older agents did not store the digest with the image.
            return image.registryDigest == nil ? noting(pinned.registryDigest, of: image) : image
        }
        // A registry still serves an image by digest after its tag has moved.
        for digest in pinned?.digests ?? [] {
            guard let exact = Self.exactReference(source, digest) else { continue }
            do {
                let image = try await makeOnce(.registry(reference: exact), securityContext, access)
                if image.key == pinned?.key.origin { return image }
            } catch let error as ContainerError where error.code == .imageMissing {}
        }
        let image = try await makeOnce(source, securityContext, access)
        guard let pinned, image.key != pinned.key.origin else { return image }
        throw ContainerError(
            .imageMissing,
            "The image \(pinned.key) is not on this node any more, and \(Self.place(of: source)) now holds another one, \(image.key).",
            remedy: "Put the image back where it came from, or restart the job with the current image."
        )
    }

    private func makeOnce(
        _ source: JobSpecification.ImageSource,
        _ securityContext: SecurityContext?,
        _ access: ImageAccess
    ) async throws -> PreparedImage {
        let means = [
            access.circle, access.pull.rawValue, access.upload.map { "\(access.user?.rawValue ?? "") \($0.digest)" },
            access.connectionRefusal == nil ? nil : access.user?.rawValue,
        ]
        var identity = Preparation(source: Array("\(source)".utf8), securityContext: securityContext, access: means)
        if case .registry = source { identity.securityContext = nil }
        let pathGuard = PathGuard(configuration: configuration, securityContext: securityContext)
        if let running = preparing[identity] { return try await running.value }
        let task = Task(name: "prepare image") {
            // Outside this actor, since the source's file server may hang.
            try await withSpaceCheck(access.requireSpace) {
                try await ThreadExecutor.run { try await self.make(source, by: pathGuard, access) }
            }
        }
        preparing[identity] = task
        defer { preparing[identity] = nil }
        return try await task.value
    }

    /// Returns a cached image, or nil.
    package func image(_ key: ImageKey) -> PreparedImage? { stored(key) }

    /// Evicts unused images, least recently used first, until the cache takes at most `limit`.
    ///
    /// - Parameters:
    ///   - limit: what may remain.
    ///   - keeping: images of containers and checkpoints that exist.
    ///   - sparing: those that were prepared less than this ago are kept, since who asked for them may not have noted
    ///     it yet.
    /// - Returns: what was removed.
    /// - Throws: ``ContainerError`` when a folder cannot be removed.
    @discardableResult
    package func collectGarbage(
        limit: ByteCount,
        keeping: Set<ImageKey>,
        sparing: Duration = .zero
    ) throws -> [ImageKey] {
        let spared = WallClock.now() - sparing
        var images: [(key: ImageKey, size: ByteCount, used: Timestamp)] = []
        for name in (try? FileSystem.list(folder)) ?? [] {
            guard let image = read(ImageKey(rawValue: name)) else { continue }
            let used = FileSystem.status("\(folder)/\(name)/used")?.modified ?? .epoch
            images.append((image.key, image.size, used))
        }
        var total = images.reduce(ByteCount.zero) { $0 + $1.size }
        var removed: [ImageKey] = []
        for image in images.sorted(by: { $0.used < $1.used })
        where total > limit && image.used <= spared && !keeping.contains(image.key) {
            let trash = temporaryFolder()
            try explaining("removing image \(image.key)") { () throws(SystemError) in
                try FileSystem.move("\(folder)/\(image.key)", to: trash)
                try FileSystem.removeAll(trash)
            }
            total = total - image.size
            removed.append(image.key)
        }
        return removed
    }

    // MARK: Stored images

    func stored(_ key: ImageKey) -> PreparedImage? {
        guard let image = read(key) else { return nil }
        bestEffort("record an image's use") { try FileSystem.writePlain([], to: "\(folder)/\(key)/used") }
        return image
    }

    private func read(_ key: ImageKey) -> PreparedImage? {
        guard !key.rawValue.contains("/"), let bytes = try? FileSystem.read("\(folder)/\(key)/image.json") else {
            return nil
        }
        return try? JSONDecoder().decode(PreparedImage.self, from: Data(bytes))
    }

    private func temporaryFolder() -> String {
        lastTemporary += 1
        return "\(folder)/unpacking-\(ProcessControl.id)-\(lastTemporary)"
    }

    /// Has `fill` write a new image into a temporary folder, then publishes it atomically under its key.
    nonisolated func store(
        _ key: ImageKey,
        _ fill: (_ rootFolder: String, _ scratch: String) async throws -> PreparedImage
    ) async throws -> PreparedImage {
        let temporary = await temporaryFolder()
        do {
            try explaining("making a folder for the image") { () throws(SystemError) in
                try FileSystem.createFolder("\(temporary)/scratch", mode: 0o700)
            }
            var image = try await fill("\(temporary)/rootfs", "\(temporary)/scratch")
            image.rootFolder = "\(folder)/\(key)/rootfs"
            let root = "\(temporary)/rootfs"
            if geteuid() != 0 {
                // Without a user namespace, not even their owner could copy or delete some of the files.
                _ = try await Tool("chmod", package: "coreutils").run(["-R", "u+rwX", root], timeout: timeout)
            }
            image.size = await onThread { FileSystem.allocatedBytes(of: root) }
            let document = try JSONEncoder().encode(image)
            // All of the image must be on disk before its name is: a power failure must not leave an image with empty
            // files.
            _ = try await Tool("sync", package: "coreutils").run(["--file-system", temporary], timeout: timeout)
            return try await keep(image, document, from: temporary, as: key)
        } catch {
            bestEffort("remove a temporary image folder") { try FileSystem.removeAll(temporary) }
            throw error
        }
    }

    private func keep(
        _ image: PreparedImage,
        _ document: Data,
        from temporary: String,
        as key: ImageKey
    ) throws -> PreparedImage {
        // Keep an image that another task has stored meanwhile, because containers may be using it.
        if let other = stored(key) {
            bestEffort("remove a temporary image folder") { try FileSystem.removeAll(temporary) }
            return other
        }
        try explaining("keeping the image") { () throws(SystemError) in
            try FileSystem.removeAll("\(temporary)/scratch")
            try FileSystem.writeAtomically(Array(document), to: "\(temporary)/image.json")
            try FileSystem.writeAtomically("", to: "\(temporary)/used")
            if FileSystem.exists("\(folder)/\(key)") { try FileSystem.removeAll("\(folder)/\(key)") }
            try FileSystem.move(temporary, to: "\(folder)/\(key)")
        }
        return image
    }


    private nonisolated func make(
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
            if let image = await stored(key) { return image }
            return try await store(key) { root, _ in
                try NodeRootImage.makeRoot(root)
                return PreparedImage(key: key, rootFolder: root)
            }
        case .rootFolder(let path):
            let (file, status) = try existing(path, "root file system folder", by: pathGuard)
            defer { withExtendedLifetime(file) {} }
            guard status.kind == .folder else { throw wrongKind(path, "a folder") }
            try requireRootFileSystem(file.path, name: path)
            return PreparedImage(key: ImageKey(rawValue: "folder-\(fingerprint(path))"), rootFolder: path)
        case .rootArchive(let path):
            let archive = try archive(path, "image archive", by: pathGuard, access)
            let key = ImageKey(rawValue: "tar-\(fingerprint(archive.identity))\(owner)")
            if let image = await stored(key) { return image }
            let file = try await archive.open()
            defer { withExtendedLifetime(file) {} }
            if SIFFile.isOne(file) { return try await unpackSIF(file, named: path, as: key) }
            return try await store(key) { root, _ in
                try await unpackTar(file, named: path, into: root)
                try requireRootFileSystem(root, name: path)
                return PreparedImage(key: key, rootFolder: root)
            }
        case .ociFolder(let path, let reference):
            let (file, status) = try existing(path, "OCI image layout", by: pathGuard)
            if status.kind == .file, SIFFile.isOne(file) {
                return try await make(.rootArchive(path: path), by: pathGuard, access)
            }
            guard status.kind == .folder else { throw wrongKind(path, "a folder; for a tar use `image.ociArchive`") }
            guard pathGuard.securityContext != nil else {
                return try await unpack(OCILayout(folder: path, name: path), reference: reference)
            }
            return try await inTemporaryFolder { temporary in
                let mirror = LayoutMirror(of: path, in: temporary, by: pathGuard)
                defer { withExtendedLifetime(mirror) {} }
                let layout = try OCILayout(folder: temporary, name: path, provide: mirror.provide)
                return try await unpack(layout, reference: reference, owner: owner)
            }
        case .ociArchive(let path, let reference):
            let archive = try archive(path, "OCI image tar", by: pathGuard, access)
            let note = "\(folder)/archive-\(fingerprint(archive.identity + "#" + (reference ?? "")))\(owner)"
            if let known = try? FileSystem.readLine(note), let image = await stored(ImageKey(rawValue: known)) {
                return image
            }
            let file = try await archive.open()
            defer { withExtendedLifetime(file) {} }
            let image = try await inTemporaryFolder { temporary in
                if SIFFile.isOne(file) { return try await make(.rootArchive(path: path), by: pathGuard, access) }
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
            try explaining("noting the image of \(path)") { () throws(SystemError) in
                try FileSystem.writeAtomically(image.key.rawValue, to: note)
            }
            return image
        case .registry(let reference):
            // Other transports name a path after the colon.
            if !reference.hasPrefix("docker://"), let path = reference.split(separator: ":").dropFirst().first,
                path.hasPrefix("/")
            {
                _ = try pathGuard.open(String(path), for: .image)
            }
            return try await pull(reference, access)
        }
    }

    /// Moves an unpacked root file system into the cache.
    private nonisolated func adopt(
        _ unpacked: String,
        named name: String,
        as key: ImageKey
    ) async throws -> PreparedImage {
        try requireRootFileSystem(unpacked, name: name)
        return try await store(key) { root, _ in
            try explaining("keeping the image") { () throws(SystemError) in try FileSystem.move(unpacked, to: root) }
            return PreparedImage(key: key, rootFolder: root)
        }
    }

    /// Locates the uploaded archive, or else the one at `path`, and returns a string that identifies its version.
    private nonisolated func archive(
        _ path: String,
        _ what: String,
        by pathGuard: PathGuard,
        _ access: ImageAccess
    ) throws -> (identity: String, open: () async throws -> HeldFile) {
        if let upload = access.upload { return (upload.digest, { try HeldFile(try await upload.file()) }) }
        let (file, status) = try existing(path, what, by: pathGuard)
        guard status.kind == .file else {
            throw wrongKind(path, "a tar file; for a folder use `image.ociLayout` or `image.rootfs`")
        }
        return (identity(of: path, status), { file })
    }

    nonisolated func inTemporaryFolder<Value: Sendable>(_ body: (String) async throws -> Value) async throws -> Value {
        let temporary = await temporaryFolder()
        defer { bestEffort("remove a temporary image folder") { try FileSystem.removeAll(temporary) } }
        return try await body(temporary)
    }

    nonisolated func unpack(_ layout: OCILayout, reference: String?, owner: String = "") async throws -> PreparedImage {
        let found = try layout.image(reference)
        let key = ImageKey(rawValue: found.digest.split(separator: ":").joined(separator: "-") + owner)
        if let image = await stored(key) { return image }
        let umoci = try Tool(umoci, package: "umoci")
        return try await store(key) { root, scratch in
            try await offer(found, of: layout, in: scratch)
            let result = try await Extractor(into: FileSystem.parent(of: root), timeout: timeout)
                .unpackLayers(
                    of: OCILayout(folder: scratch, name: layout.name),
                    with: umoci,
                    as: FileSystem.name(of: root)
                )
            guard result.isSuccess else {
                if saysDiskIsFull(result.complaint) { throw diskFull("unpacking \(layout.name)") }
                throw damaged(layout.name, result.complaint)
            }
            return describe(found.configuration.config, key: key, root: root)
        }
    }

    nonisolated func describe(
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

    nonisolated func unpackTar(_ file: HeldFile, named path: String, into root: String) async throws {
        let result = try await Extractor(into: root, timeout: timeout).unpackImage(file)
        if result.isSuccess { return }
        if saysDiskIsFull(result.complaint) { throw diskFull("unpacking \(path)") }
        throw ContainerError(
            .imageInvalid,
            "\(path) could not be unpacked: \(lastSentence(of: result.complaint))",
            remedy: "Check it with `tar --list --file \(path)`.",
            details: result.complaint
        )
    }


    private static func place(of source: JobSpecification.ImageSource) -> String {
        switch source {
        case .ociFolder(let path, let reference), .ociArchive(let path, let reference):
            path + (reference.map { ":\($0)" } ?? "")
        case .rootFolder(let path), .rootArchive(let path): path
        case .registry(let reference): reference
        }
    }

    private nonisolated func existing(
        _ path: String,
        _ what: String,
        by pathGuard: PathGuard
    ) throws -> (HeldFile, FileSystem.Status) {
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

    private nonisolated func wrongKind(_ path: String, _ wanted: String) -> ContainerError {
        ContainerError(
            .imageInvalid,
            "\(path) is not \(wanted).",
            remedy: "Correct the kind or the path of the job's image."
        )
    }

    nonisolated func requireRootFileSystem(_ root: String, name: String) throws {
        if let names = try? FileSystem.list(root), !names.isEmpty { return }
        throw ContainerError(
            .imageInvalid,
            "\(name) is empty or cannot be read.",
            remedy: "A root file system holds at least the program to run."
        )
    }

    nonisolated func damaged(_ name: String, _ complaint: String) -> ContainerError {
        ContainerError(
            .imageInvalid,
            "The image \(name) could not be unpacked: \(lastSentence(of: complaint))",
            remedy: "Copy the image again; its layers may be damaged.",
            details: complaint
        )
    }

    nonisolated func diskFull(_ activity: String) -> ContainerError {
        ContainerError(
            .diskFull,
            "The disk that holds \(folder) became full while \(activity).",
            remedy:
                "Free some space there, lower the limit for images so that old ones are removed, or move the state folder."
        )
    }

    private nonisolated func identity(of path: String, _ status: FileSystem.Status) -> String {
        "\(path)#\(status.size.rawValue)#\(status.modified.rawValue)#\(status.device)#\(status.inode)"
    }
}

/// A non-cryptographic 128-bit hash for file names: two FNV-1a hashes with different offsets, in hexadecimal.
func fingerprint(_ text: String) -> String {
    func hash(_ offset: UInt64) -> UInt64 {
        text.utf8.reduce(offset) { ($0 ^ UInt64($1)) &* 0x0000_0100_0000_01b3 }
    }
    func hexadecimal(_ value: UInt64) -> String {
        let digits = String(value, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }
    return hexadecimal(hash(0xcbf2_9ce4_8422_2325)) + hexadecimal(hash(0x9ae1_6a3b_2f90_404f))
}

/// Extracts the last line of a tool's error output, without log decoration; Go programs put the cause there.
func lastSentence(of complaint: String) -> String {
    let lines = complaint.split(separator: "\n").map { String($0) }
    var line = lines.last(where: { !$0.allSatisfy(\.isWhitespace) }) ?? "it gave no reason."
    if let range = line.firstRange(of: "msg=\"") {
        line = String(line[range.upperBound...])
        if let end = line.lastIndex(of: "\"") { line = String(line[..<end]) }
    }
    return line.count > 500 ? "\(line.prefix(500))..." : line
}
