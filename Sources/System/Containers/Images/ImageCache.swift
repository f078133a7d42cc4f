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
        try withErrorContext("making the folder for images") { () throws(SystemError) in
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
    ///   - pinned: the required image; nil accepts the source's current one. A restore needs the image of its
    ///     checkpoint, even if the tag has moved since.
    ///   - securityContext: the paths that may be read, and as which Unix user; nil allows all but Godwit's own.
    ///   - access: the job's credentials and further sources.
    /// - Returns: the image, unpacked.
    /// - Throws: ``ContainerError``, with `imageMissing` if neither the node nor the source has the pinned image.
    package func prepare(
        _ source: JobSpecification.ImageSource,
        pinned: PinnedImage? = nil,
        under securityContext: SecurityContext? = nil,
        access: ImageAccess = ImageAccess()
    ) async throws -> PreparedImage {
        if let denial = access.denial { throw ContainerError(.pathRefused, denial.reason, remedy: denial.remedy) }
        do { return try await prepareLocally(source, pinned, securityContext, access) } catch let error
            as ContainerError
            where error.code == .imageMissing
        {
            switch source {
            case .rootFolder: throw error
            case .registry where pinned == nil && !Self.isRegistryUnavailable(error): throw error
            default: break
            }
            do {
                guard let fetchFromPeer = access.fetchFromPeer, !access.needsSignature else { throw error }
                return try await withSpaceCheck(access.requireSpace) { try await fetchFromPeer(pinned, error) }
            } catch let error as ContainerError {
                // Use this node's possibly stale copy only now, because another node might have reached the registry.
                guard case .registry(let reference) = source, pinned == nil, access.pull != .always,
                    let image = copy(of: reference, access)
                else { throw error }
                return image
            }
        }
    }

    private func prepareLocally(
        _ source: JobSpecification.ImageSource,
        _ pinned: PinnedImage?,
        _ securityContext: SecurityContext?,
        _ access: ImageAccess
    ) async throws -> PreparedImage {
        if case .registry(let reference) = source, access.needsSignature || access.distrustsPin {
            if let pinned, let image = copy(of: reference, access), image.key == pinned.key.origin { return image }
        } else if let pinned, !access.distrustsPin, let image = stored(pinned.key) ?? stored(pinned.key.origin) {
            // Older agents did not store the digest with the image.
            return image.registryDigest == nil ? recordingDigest(pinned.registryDigest, of: image) : image
        }
        // A registry still serves an image by digest after its tag has moved.
        for digest in pinned?.digests ?? [] {
            guard let exact = Self.referenceByDigest(source, digest) else { continue }
            do {
                let image = try await makeOnce(.registry(reference: exact), securityContext, access)
                if image.key == pinned?.key.origin { return image }
            } catch let error as ContainerError where error.code == .imageMissing {}
        }
        let image = try await makeOnce(source, securityContext, access)
        guard let pinned, image.key != pinned.key.origin else { return image }
        throw ContainerError(
            .imageMissing,
            "The image \(pinned.key) is not on this node any more, and \(Self.sourceName(of: source)) now holds another one, \(image.key).",
            remedy: "Put the image back where it came from, or restart the job with the current image."
        )
    }

    private func makeOnce(
        _ source: JobSpecification.ImageSource,
        _ securityContext: SecurityContext?,
        _ access: ImageAccess
    ) async throws -> PreparedImage {
        let accessKey = [
            access.cacheScope, access.pull.rawValue,
            access.upload.map { "\(access.user?.rawValue ?? "") \($0.digest)" },
            access.connectionRefusal == nil ? nil : access.user?.rawValue,
        ]
        var identity = Preparation(source: Array("\(source)".utf8), securityContext: securityContext, access: accessKey)
        if case .registry = source { identity.securityContext = nil }
        let pathGuard = PathGuard(configuration: configuration, securityContext: securityContext)
        if let running = preparing[identity] { return try await running.value }
        let task = Task(name: "prepare image") {
            // Unpack outside this actor, so that a hanging file server does not block the whole cache.
            try await withSpaceCheck(access.requireSpace) {
                try await ThreadExecutor.run {
                    try await ImageUnpacker(cache: self).make(source, by: pathGuard, access)
                }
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
    ///   - limit: the target size of the cache.
    ///   - keeping: images of containers and checkpoints that exist.
    ///   - sparing: the minimum idle time; a job may not yet have recorded an image that it has just prepared.
    /// - Returns: the keys of the evicted images.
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
            try withErrorContext("removing image \(image.key)") { () throws(SystemError) in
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
            try withErrorContext("making a folder for the image") { () throws(SystemError) in
                try FileSystem.createFolder("\(temporary)/scratch", mode: 0o700)
            }
            var image = try await fill("\(temporary)/rootfs", "\(temporary)/scratch")
            image.rootFolder = "\(folder)/\(key)/rootfs"
            let root = "\(temporary)/rootfs"
            if geteuid() != 0 {
                // Fix the permissions: without a user namespace, even the owner could not copy or delete some files.
                _ = try await Tool("chmod", package: "coreutils").run(["-R", "u+rwX", root], timeout: timeout)
            }
            image.size = await onThread { FileSystem.allocatedBytes(of: root) }
            let document = try JSONEncoder().encode(image)
            // Sync before the rename, so that a power failure cannot leave an image with empty files.
            _ = try await Tool("sync", package: "coreutils").run(["--file-system", temporary], timeout: timeout)
            return try await publish(image, document, from: temporary, as: key)
        } catch {
            bestEffort("remove a temporary image folder") { try FileSystem.removeAll(temporary) }
            throw error
        }
    }

    private func publish(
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
        try withErrorContext("storing the image") { () throws(SystemError) in
            try FileSystem.removeAll("\(temporary)/scratch")
            try FileSystem.writeAtomically(Array(document), to: "\(temporary)/image.json")
            try FileSystem.writeAtomically("", to: "\(temporary)/used")
            if FileSystem.exists("\(folder)/\(key)") { try FileSystem.removeAll("\(folder)/\(key)") }
            try FileSystem.move(temporary, to: "\(folder)/\(key)")
        }
        return image
    }

    nonisolated func inTemporaryFolder<Value: Sendable>(_ body: (String) async throws -> Value) async throws -> Value {
        let temporary = await temporaryFolder()
        defer { bestEffort("remove a temporary image folder") { try FileSystem.removeAll(temporary) } }
        return try await body(temporary)
    }

    // MARK: Error messages

    private static func sourceName(of source: JobSpecification.ImageSource) -> String {
        switch source {
        case .ociFolder(let path, let reference), .ociArchive(let path, let reference):
            path + (reference.map { ":\($0)" } ?? "")
        case .rootFolder(let path), .rootArchive(let path): path
        case .registry(let reference): reference
        }
    }

    nonisolated func diskFull(_ activity: String) -> ContainerError {
        ContainerError(
            .diskFull,
            "The disk that holds \(folder) became full while \(activity).",
            remedy:
                "Free some space there, lower the limit for images so that old ones are removed, or move the state folder."
        )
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
