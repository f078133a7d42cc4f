package import JobModel
internal import LinuxSystem

/// An image that is stored as a version of a dataset.
///
/// Only versions of one dataset share unpacked layers, so that those can be deleted with the dataset.
package struct DatasetImage: Sendable {
    private static let mark = "-in-"

    /// The digest of the image's manifest, as `sha256:HEX`.
    package let digest: String
    package let name: DatasetID
    /// Downloads the version if this node lacks it, and returns the folder of its OCI layout.
    package var fetch: (@Sendable () async throws -> String)?

    package init(_ digest: String, in name: DatasetID) {
        self.digest = digest
        self.name = name
    }

    fileprivate init?(key: String) {
        let parts = key.split(separator: Self.mark, maxSplits: 1)
        // A user's name in the key of an upload may contain the mark too.
        guard parts.count == 2, JobFiles.isDigest(String(parts[0].trimmingPrefix("sha256-"))) else { return nil }
        self.init(parts[0].replacing("-", with: ":").description, in: DatasetID(rawValue: String(parts[1])))
    }

    fileprivate var keySuffix: String { Self.mark + name.rawValue }

    /// The key of the unpacked image.
    package var key: ImageKey { ImageKey(rawValue: digest.replacing(":", with: "-") + keySuffix) }
}

extension ImageCache {
    /// Whether the image is unpacked on this node.
    package func isCached(_ image: DatasetImage?) -> Bool {
        image.map { FileSystem.exists("\(folder)/\($0.key)") } == true
    }

    /// The unpacked images that are from datasets.
    package func datasetImages() -> [DatasetImage] {
        ((try? FileSystem.list(folder)) ?? []).compactMap(DatasetImage.init)
    }
}

extension ImageUnpacker {
    func unpack(_ image: DatasetImage?, named name: String) async throws -> PreparedImage {
        guard let image, let fetch = image.fetch else {
            throw ContainerError(.imageMissing, "This node does not know the version of \(name) yet.", remedy: "")
        }
        let layout = try await OCILayout(unpacked: fetch(), name: name)
        return try await unpack(layout, reference: image.digest, owner: image.keySuffix)
    }
}
