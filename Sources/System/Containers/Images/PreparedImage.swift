package import JobModel

/// Identifies an image by its content, so that a restored container gets exactly the files that it had at the dump.
///
/// `sha256-HEX` is an OCI manifest. `tar-HEX` is a root file system tar or SIF file, hashed by path, size, time and
/// inode. `folder-HEX` is a folder, hashed by path. `node-HEX` is the node's own software. The suffix `-of-UID` marks
/// an image that was read as a Unix user, `-by-USER` an upload, `-in-NAME` a dataset, and `@NODE` a copy from
/// another node.
package struct ImageKey: Identifier {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }

    /// Whether the image is a folder on the node, used as it is.
    package var isHostFolder: Bool { rawValue.hasPrefix("folder-") }

    /// Whether the image is the node's own software.
    package var isNodeRoot: Bool { rawValue.hasPrefix("node-") }

    /// The key without the `@NODE` suffix of a copy.
    package var origin: ImageKey { ImageKey(rawValue: String(rawValue.prefix { $0 != "@" })) }
}

/// The exact image to which a job or checkpoint is pinned.
package struct PinnedImage: Sendable, Hashable {
    package var key: ImageKey
    /// The registry's digest, `sha256:HEX`; nil if the image is not from a registry.
    ///
    /// For an image in Docker format this digest differs from the key, which is the digest of the OCI manifest that
    /// skopeo converts the image to.
    package var registryDigest: String?

    package init(_ key: ImageKey, registryDigest: String? = nil) {
        self.key = key
        self.registryDigest = registryDigest
    }

    /// Returns a pin with the key of `other`, and with the digest of `other` if this pin has none.
    package func completed(by other: PinnedImage) -> PinnedImage {
        PinnedImage(other.key, registryDigest: registryDigest ?? other.registryDigest)
    }

    /// Parses ``text``, whose second line is optional; nil if there is no key.
    package init?(text: String) {
        let fields = text.split(whereSeparator: \.isWhitespace).map(String.init)
        guard let key = fields.first else { return nil }
        self.init(ImageKey(rawValue: key), registryDigest: fields.dropFirst().first)
    }

    /// The stored form: the key and the registry's digest, one per line.
    package var text: String { ([key.rawValue, registryDigest].compactMap(\.self)).map { "\($0)\n" }.joined() }

    /// The manifest digest as `sha256:HEX`, without the cache key's suffixes, or nil for an image without a manifest.
    package var manifestDigest: String? { digests.first.map { String($0.prefix { $0 != "-" }) } }

    /// The digests under which a registry may have the image, the most reliable first.
    var digests: [String] {
        let name = key.rawValue.hasPrefix("sha256-") ? "sha256:\(key.origin.rawValue.dropFirst("sha256-".count))" : nil
        return [registryDigest, name == registryDigest ? nil : name].compactMap(\.self)
    }
}

/// An image that is unpacked on this node and can be run.
package struct PreparedImage: Sendable, Codable, Equatable {
    package var key: ImageKey
    /// The unpacked root file system, or the merged view of its layers; shared, never written.
    package var rootFolder: String
    /// The program and first arguments that the image runs; empty when it names none.
    package var entryPoint: [String]
    /// Further arguments, which a job's own command replaces together with the entry point.
    package var command: [String]
    /// The environment variables, as `NAME=VALUE`.
    package var environment: [String]
    /// The absolute working directory; nil means `/`.
    package var workingDirectory: String?
    /// `NAME`, `UID`, `NAME:GROUP` or `UID:GID` as the image has it; nil when it names none, which means root.
    package var user: String?
    /// The signal that the image wants to be stopped with, if not SIGTERM.
    package var stopSignal: Int32?
    /// The size on disk, including shared layers; zero for a user's folder that is used in place.
    package var size: ByteCount
    /// The registry's digest at the last pull; see ``PinnedImage``.
    package var registryDigest: String?
    /// Whether its programs are started through ``SIFLauncher``.
    var hasLauncher: Bool?
    /// The `HEALTHCHECK` that came with its files; see ``ImageCache/healthCheck(of:from:)``.
    package var healthCheck: HealthCheck?
    /// The folders that it declares with `VOLUME`; nil if there are none.
    package var volumes: [String]?
    /// The IDs of its layers in the ``LayerStore``, lowest first; nil if it is one folder.
    var layers: [String]?
    /// The digests of the blobs that it was unpacked from.
    var blobs: [String]?
    /// Keeps ``rootFolder`` valid for an image with layers; not stored.
    var stack: LayerStack?

    private enum CodingKeys: String, CodingKey {
        case key, rootFolder, entryPoint, command, environment, workingDirectory, user, stopSignal, size
        case registryDigest, hasLauncher, healthCheck, volumes, layers, blobs
    }

    /// The program and its arguments for a job's `command` and `arguments`; empty if nothing names a program.
    ///
    /// These are the rules of Kubernetes for `command` and `args`.
    package func commandLine(command given: [String], arguments: [String]) -> [String] {
        let words = (given.isEmpty ? entryPoint : given) + (given.isEmpty && arguments.isEmpty ? command : arguments)
        return hasLauncher == true && !words.isEmpty ? [SIFLauncher.path] + words : words
    }

    /// The pin with which a job or checkpoint refers to this image.
    package var pin: PinnedImage { PinnedImage(key, registryDigest: registryDigest) }

    package init(key: ImageKey, rootFolder: String) {
        self.key = key
        self.rootFolder = rootFolder
        entryPoint = []
        command = []
        environment = []
        size = .zero
    }
}
