package import JobModel

/// Names one image by what it contains, so that a restored container gets exactly the files that it was dumped on.
///
/// `sha256-HEX` is an OCI manifest; `tar-HEX` a root file system tar or a SIF file, by path, size, time and inode;
/// `folder-HEX` a folder, by path. What was unpacked for an account ends in `-of-UID`, what a user sent in
/// `-by-USER`, and what another node gave in `@NODE`. `node-HEX` stands for the node's own programs.
package struct ImageKey: Identifier {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }

    /// Whether the image is a folder of the node, used as it is.
    var isOfFolder: Bool { rawValue.hasPrefix("folder-") }

    /// Whether it is the node's own programs.
    var isOfNode: Bool { rawValue.hasPrefix("node-") }

    /// The key on the node that has unpacked it from its source.
    package var origin: ImageKey { ImageKey(rawValue: String(rawValue.prefix { $0 != "@" })) }
}

/// The one image that will do for a job or a checkpoint, as those remember it.
package struct PinnedImage: Sendable, Hashable {
    package var key: ImageKey
    /// What its registry calls it, `sha256:HEX`; nil when it came from elsewhere.
    ///
    /// Another one than in the key where the registry has Docker's manifest: the key is of the OCI manifest that skopeo
    /// makes of that.
    package var registryDigest: String?

    package init(_ key: ImageKey, registryDigest: String? = nil) {
        self.key = key
        self.registryDigest = registryDigest
    }

    /// The same under the key that it has on this node, and with its digest there where this one knows none.
    package func completed(by other: PinnedImage) -> PinnedImage {
        PinnedImage(other.key, registryDigest: registryDigest ?? other.registryDigest)
    }

    /// Reads ``text``, also as it was when it had no second line; nil when there is no key.
    package init?(text: String) {
        let words = text.split(whereSeparator: \.isWhitespace).map(String.init)
        guard let key = words.first else { return nil }
        self.init(ImageKey(rawValue: key), registryDigest: words.dropFirst().first)
    }

    /// As it stands in files: the key, then what the registry calls it.
    package var text: String { ([key.rawValue, registryDigest].compactMap(\.self)).map { "\($0)\n" }.joined() }

    /// `sha256:HEX`, without what the cache appends to its keys; nil for an image without a manifest.
    package var manifestDigest: String? { digests.first.map { String($0.prefix { $0 != "-" }) } }

    /// By what a registry may know it, the surest first.
    var digests: [String] {
        let name = key.rawValue.hasPrefix("sha256-") ? "sha256:\(key.origin.rawValue.dropFirst("sha256-".count))" : nil
        return [registryDigest, name == registryDigest ? nil : name].compactMap(\.self)
    }
}

/// An image that is unpacked on this node and can be run.
package struct PreparedImage: Sendable, Codable, Equatable {
    package var key: ImageKey
    /// The unpacked root file system; shared, never written.
    package var rootFolder: String
    /// The program and first arguments that the image runs; empty when it names none.
    package var entryPoint: [String]
    /// Further arguments, which a job's own command replaces together with the entry point.
    package var command: [String]
    /// `NAME=VALUE` each.
    package var environment: [String]
    /// Where its program starts, an absolute path; nil when it names none, which means `/`.
    package var workingDirectory: String?
    /// `NAME`, `UID`, `NAME:GROUP` or `UID:GID` as the image has it; nil when it names none, which means root.
    package var user: String?
    /// The signal that the image wants to be stopped with, if not SIGTERM.
    package var stopSignal: Int32?
    /// What it takes on disk; zero for a folder that is not ours.
    package var size: ByteCount
    /// What its registry called it when it was last asked for; see ``PinnedImage``.
    package var registryDigest: String?
    /// Whether its programs are started through ``SIFLauncher``.
    var hasLauncher: Bool?

    /// As a job or a checkpoint remembers it.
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
