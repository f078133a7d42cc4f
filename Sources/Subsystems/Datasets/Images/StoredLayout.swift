import DatasetFiles
import FoundationEssentials
import JobModel
import LinuxSystem

/// The files of a version that are a complete OCI layout with one image.
///
/// Each blob of the image has the content that its name says. Its digest therefore stands for the same files wherever
/// the image is run, scanned or pushed.
struct StoredLayout {
    private struct Descriptor: Decodable {
        var digest: String
        var size: Int64?
        var urls: [String]?

        var path: String { "blobs/" + digest.replacing(":", with: "/") }
    }

    private struct Index: Decodable {
        var manifests: [Descriptor]
    }

    private struct ImageManifest: Decodable {
        var config: Descriptor
        var layers: [Descriptor]
    }

    private struct Configuration: Decodable {
        struct Settings: Decodable {
            var labels: [String: String]?

            private enum CodingKeys: String, CodingKey { case labels = "Labels" }
        }

        var config: Settings?
    }

    /// The files of a layout in a folder.
    private struct Files {
        private static let documentLimit = 8 << 20

        private let digests: [String: String]
        private let folder: String

        init(_ manifest: Manifest, in folder: String) {
            digests = Dictionary(manifest.entries.lazy.filter(\.isFile).map { ($0.path, $0.content) }) { first, _ in
                first
            }
            self.folder = folder
        }

        /// The only image, with its digest.
        var image: (digest: String, manifest: ImageManifest)? {
            guard let index: Index = read("index.json"), let only = index.manifests.first,
                index.manifests.allSatisfy({ $0.digest == only.digest }), has(only),
                let manifest: ImageManifest = read(only.path)
            else { return nil }
            return (only.digest, manifest)
        }

        func has(_ blob: Descriptor) -> Bool {
            blob.urls == nil && digests[blob.path].map { "sha256:\($0)" } == blob.digest
        }

        func read<Document: Decodable>(_ path: String) -> Document? {
            guard digests[path] != nil, let bytes = try? FileSystem.read("\(folder)/\(path)", limit: Self.documentLimit)
            else { return nil }
            return try? JSONDecoder().decode(Document.self, from: Data(bytes))
        }
    }

    /// The digest of the image's manifest, as `sha256:HEX`.
    let digest: String
    /// The git commit that the image claims to be built from.
    let revision: String?

    /// Reads the layout in the folder that has the files of `manifest`; it blocks its thread.
    init?(_ manifest: Manifest, in folder: String) {
        guard FileSystem.status(folder + "/oci-layout")?.kind == .file else { return nil }
        let files = Files(manifest, in: folder)
        guard let (digest, image) = files.image, ([image.config] + image.layers).allSatisfy(files.has) else {
            return nil
        }
        self.digest = digest
        let configuration: Configuration? = files.read(image.config.path)
        revision = configuration?.config?.labels?["org.opencontainers.image.revision"].flatMap {
            $0.utf8.count <= 64 && $0.allSatisfy { $0.isASCII && $0.isHexDigit } ? $0 : nil
        }
    }

    /// Entries for the layers that a layout names and does not have; it blocks its thread.
    static func absentLayers(of manifest: Manifest, in folder: String) -> [Manifest.Entry] {
        let files = Files(manifest, in: folder)
        var paths: Set<String> = []
        return (files.image?.manifest.layers ?? []).filter { !files.has($0) && paths.insert($0.path).inserted }.map {
            Manifest.Entry(
                .file,
                path: $0.path,
                size: $0.size ?? 0,
                content: String($0.digest.trimmingPrefix("sha256:"))
            )
        }
    }

    /// The facts of the image as the output of a job.
    func facts(writtenBy job: JobSpecification) -> ImageFacts {
        guard let build = job.build else { return ImageFacts(digest: digest) }
        // Any other image may have inherited the label from its base.
        let commit = if case .git = build.source { revision } else { String?.none }
        return ImageFacts(digest: digest, build: .init(key: build.key, commit: commit))
    }
}
