package import AccessRules
package import JobModel
internal import FoundationEssentials
internal import Glibc
internal import LinuxSystem

/// The images of this node: each unpacked once, shared read-only by all containers that use it.
///
/// Each image is a folder named by its key. It is built under a temporary name and then renamed, so a crash leaves no
/// partial image. Concurrent requests for one image share one unpacking. The files of an OCI image are in the
/// ``LayerStore`` instead of its folder.
package actor ImageCache {
    /// The minimum timeout for unpacking one archive or layer.
    private static let minimumUnpackTimeout = Duration.seconds(900)
    /// How long the blobs of a pull that did not finish are kept.
    private static let blobLifetime = Duration.seconds(86_400)

    let folder: String
    let timeout: Duration
    let configuration: ContainersConfiguration
    private let preparations = SharedPreparations<Preparation>()
    private var stacks: [ImageKey: LayerStack] = [:]
    /// The layers of images that are being unpacked.
    private var pinnedLayers: [[String]] = []
    private var lastTemporary = 0

    nonisolated var layers: LayerStore { LayerStore(folder: folder + "/layers") }
    nonisolated var blobFolder: String { folder + "/blobs" }
    /// Whether this agent can mount overlays.
    nonisolated var stacksLayers: Bool { configuration.engine == .runc && geteuid() == 0 }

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
        timeout = max(configuration.imageTimeout, Self.minimumUnpackTimeout)
        try withErrorContext("making the folder for images") { () throws(SystemError) in
            try FileSystem.createFolder(configuration.imagesFolder, mode: 0o700)
            for name in try FileSystem.list(configuration.imagesFolder) where name.hasPrefix("unpacking-") {
                let path = "\(configuration.imagesFolder)/\(name)"
                try Mounts.unmountAll(within: PathDescriptor(path).realPath ?? path)
                try FileSystem.removeAll(path)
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
        if let key = access.dataset?.key, (pinned?.key ?? key) == key, let image = stored(key) { return image }
        do {
            let image = try await prepareLocally(source, pinned, securityContext, access)
            if access.needsHealthCheck { await fetchHealthCheck(of: image.key, from: source, access) }
            return image
        } catch let error as ContainerError where error.code == .imageMissing {
            switch source {
            case .rootFolder, .dataset: throw error
            case .registry where pinned == nil && RegistryFault(error) == nil: throw error
            default: break
            }
            do {
                guard let fetchFromPeer = access.fetchFromPeer, !access.needsSignature else { throw error }
                return try await withSpaceCheck(access.requireSpace) { try await fetchFromPeer(pinned, error) }
            } catch let error as ContainerError {
                // Use this node's possibly stale copy only now, because another node might have reached the registry.
                guard case .registry(let reference) = source, pinned == nil, access.pull != .always,
                    let image = lastPulledImage(of: reference, access)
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
            if let pinned, let image = lastPulledImage(of: reference, access), image.key == pinned.key.origin {
                return image
            }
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
            } catch let error as ContainerError where error.code == .imageMissing {
                // The retries are used up, and another name would fare no better.
                if RegistryFault(error)?.isTransient == true { throw error }
            }
        }
        let image = try await makeOnce(source, securityContext, access)
        guard let pinned, image.key != pinned.key.origin else { return image }
        throw ContainerError(
            .imageMissing,
            "The image \(pinned.key) is not on this node any more, and \(source.name) now holds another one, \(image.key).",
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
            access.dataset?.digest,
            access.connectionRefusal == nil ? nil : access.user?.rawValue,
        ]
        var identity = Preparation(source: Array("\(source)".utf8), securityContext: securityContext, access: accessKey)
        if case .registry = source { identity.securityContext = nil }
        let pathGuard = PathGuard(configuration: configuration, securityContext: securityContext)
        return try await preparations.run(identity, report: access.reportProgress) { report in
            var shared = access
            shared.reportProgress = report
            // Unpack outside this actor, so that a hanging file server does not block the whole cache.
            return try await withSpaceCheck(access.requireSpace) { [shared] in
                try await ThreadExecutor.run {
                    try await ImageUnpacker(cache: self).make(source, by: pathGuard, shared)
                }
            }
        }
    }

    /// The folders that hold an image, including the layers that it shares with others.
    package nonisolated func folders(of key: ImageKey) -> [String] {
        ["\(folder)/\(key)"] + ((try? read(key))?.layers ?? []).map(layers.path)
    }

    /// Returns a cached image, or nil.
    package func image(_ key: ImageKey) -> PreparedImage? { stored(key) }

    /// Evicts unused images, least recently used first, until the cache takes at most `limit`.
    ///
    /// - Parameters:
    ///   - limit: the target size of the cache.
    ///   - keeping: images of containers and checkpoints that exist.
    ///   - sparing: the minimum idle time; a job may not yet have recorded an image that it has just prepared.
    ///   - discarding: images that are removed whatever the limit, unless they are in `keeping`.
    /// - Returns: the keys of the evicted images.
    /// - Throws: ``ContainerError`` when a folder cannot be removed.
    @discardableResult
    package func collectGarbage(
        limit: ByteCount,
        keeping: Set<ImageKey>,
        sparing: Duration = .zero,
        discarding: Set<ImageKey> = []
    ) throws -> [ImageKey] {
        let now = WallClock.now()
        var eviction = ImageEviction()
        let blobs = BlobCache.files(in: blobFolder)
        let blobPaths = Dictionary(grouping: blobs.keys) { blobs[$0] ?? "" }
        var unusedBlobs = Set(blobs.keys)
        for path in blobs.keys { eviction.sizes[path] = FileSystem.status(path)?.size }
        for id in (try? FileSystem.list(layers.folder)) ?? [] {
            eviction.sizes[layers.path(of: id)] = layers.size(of: id)
            // After a change from runc to another runtime, no image may list a layer that an older container uses.
            if !stacksLayers, !keeping.isEmpty {
                eviction.entries.append(.init(parts: [layers.path(of: id)], lastUsed: now, isKept: true))
            }
        }
        eviction.entries.append(.init(parts: Set(pinnedLayers.joined().map(layers.path)), lastUsed: now, isKept: true))
        // A failed read ends the collection, because the layers of that image would count as unused.
        let images = try FileSystem.list(folder).filter { !$0.hasPrefix("unpacking-") }
            .compactMap { try read(ImageKey(rawValue: $0)) }
        for image in images {
            let path = "\(folder)/\(image.key)"
            let used = FileSystem.status(path + "/used")?.modified ?? .epoch
            let ownBlobs = (image.blobs ?? []).flatMap { blobPaths[$0] ?? [] }
            let parts = Set([path] + ownBlobs + (image.layers ?? []).map(layers.path))
            unusedBlobs.subtract(ownBlobs)
            eviction.sizes[path] = image.layers == nil ? image.size : .zero
            let isDiscarded = discarding.contains(image.key) && !keeping.contains(image.key)
            let isKept = !isDiscarded && used > now - sparing || keeping.contains(image.key)
            if !isDiscarded { eviction.entries.append(.init(parts: parts, lastUsed: used, isKept: isKept)) }
            // Each open view holds a file descriptor.
            if !isKept { stacks[image.key] = nil }
        }
        for path in unusedBlobs {
            guard let used = FileSystem.status(path)?.modified, used > now - Self.blobLifetime else { continue }
            eviction.entries.append(.init(parts: [path], lastUsed: used, isKept: false))
        }
        let unneeded = eviction.unneededParts(limit: limit)
        let removed = images.map(\.key).filter { unneeded.contains("\(folder)/\($0)") }
        // Images go first, so that a crash leaves none without its layers.
        let imagePaths = removed.map { "\(folder)/\($0)" }
        for path in imagePaths + unneeded.subtracting(imagePaths) where FileSystem.exists(path) {
            let trash = temporaryFolder()
            try withErrorContext("evicting an image") { () throws(SystemError) in
                try FileSystem.move(path, to: trash, durably: blobs[path] == nil)
                try FileSystem.removeAll(trash)
            }
        }
        return removed
    }

    /// Protects layers from eviction while `body` builds an image on them.
    func withPinnedLayers(
        _ ids: [String],
        _ body: @escaping @Sendable () async throws -> PreparedImage
    ) async throws -> PreparedImage {
        pinnedLayers.append(ids)
        defer { if let index = pinnedLayers.firstIndex(of: ids) { pinnedLayers.remove(at: index) } }
        return try await ThreadExecutor.run(body)
    }

    // MARK: Stored images

    func stored(_ key: ImageKey) -> PreparedImage? {
        guard let described = try? read(key), described.layers == nil || stacksLayers,
            let image = bestEffort("open an image's layers", of: key, { try withStack(described) })
        else { return nil }
        bestEffort("record an image's use") { try FileSystem.writePlain([], to: "\(folder)/\(key)/used") }
        return image
    }

    private func withStack(_ image: PreparedImage) throws -> PreparedImage {
        guard let ids = image.layers else { return image }
        if !ids.allSatisfy(layers.contains) { stacks[image.key] = nil }
        let stack = try stacks[image.key] ?? LayerStack(ids, in: layers.folder, mountPoint: temporaryFolder())
        stacks[image.key] = stack
        var image = image
        image.stack = stack
        image.rootFolder = stack.root
        return image
    }

    /// The name of an image's description; release 0.5.0 must not find images with layers after a rollback.
    static func documentName(hasLayers: Bool) -> String { hasLayers ? "stack.json" : "image.json" }

    private nonisolated func read(_ key: ImageKey) throws -> PreparedImage? {
        let paths = [true, false].map { "\(folder)/\(key)/\(Self.documentName(hasLayers: $0))" }
        guard !key.rawValue.contains("/"), let path = paths.first(where: FileSystem.exists) else { return nil }
        let bytes = try FileSystem.read(path, limit: 64 << 20)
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
            if let ids = image.layers {
                image.size = max(ids.map(layers.size).reduce(.zero, +), .bytes(1))
                return try await publish(image, JSONEncoder().encode(image), from: temporary, as: key)
            }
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
        let name = Self.documentName(hasLayers: image.layers != nil)
        // Containers may still use the layers of an image whose view could not be opened, so it is not replaced.
        if stacksLayers, let old = try read(key), old.layers?.allSatisfy(layers.contains) == true {
            bestEffort("remove a temporary image folder") { try FileSystem.removeAll(temporary) }
            return try withStack(old)
        }
        let opened = try withStack(image)
        try withErrorContext("storing the image") { () throws(SystemError) in
            try FileSystem.removeAll("\(temporary)/scratch")
            try FileSystem.writeAtomically(Array(document), to: "\(temporary)/\(name)")
            try FileSystem.writeAtomically("", to: "\(temporary)/used")
            if FileSystem.exists("\(folder)/\(key)") { try FileSystem.removeAll("\(folder)/\(key)") }
            try FileSystem.move(temporary, to: "\(folder)/\(key)")
        }
        return opened
    }

    nonisolated func inTemporaryFolder<Value: Sendable>(_ body: (String) async throws -> Value) async throws -> Value {
        let temporary = await temporaryFolder()
        defer { bestEffort("remove a temporary image folder") { try FileSystem.removeAll(temporary) } }
        return try await body(temporary)
    }

    // MARK: Error messages

    nonisolated func diskFullError(_ activity: String) -> ContainerError {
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
