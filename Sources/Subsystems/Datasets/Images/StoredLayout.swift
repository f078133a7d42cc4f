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
        var urls: [String]?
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

    private static let documentLimit = 8 << 20

    /// The digest of the image's manifest, as `sha256:HEX`.
    let digest: String
    /// The git commit that the image claims to be built from.
    let revision: String?

    /// Reads the layout in the folder that has the files of `manifest`; it blocks its thread.
    init?(_ manifest: Manifest, in folder: String) {
        guard FileSystem.status(folder + "/oci-layout")?.kind == .file else { return nil }
        let digests = Dictionary(manifest.entries.lazy.filter(\.isFile).map { ($0.path, $0.content) }) { first, _ in
            first
        }
        func path(of blob: Descriptor) -> String? {
            let path = "blobs/" + blob.digest.replacing(":", with: "/")
            guard blob.urls == nil, let content = digests[path], blob.digest == "sha256:\(content)" else { return nil }
            return path
        }
        func read<Document: Decodable>(_ path: String?) -> Document? {
            guard let path, digests[path] != nil,
                let bytes = try? FileSystem.read("\(folder)/\(path)", limit: Self.documentLimit)
            else { return nil }
            return try? JSONDecoder().decode(Document.self, from: Data(bytes))
        }
        guard let index: Index = read("index.json"), let only = index.manifests.first,
            index.manifests.allSatisfy({ $0.digest == only.digest }), let image: ImageManifest = read(path(of: only)),
            ([image.config] + image.layers).allSatisfy({ path(of: $0) != nil })
        else { return nil }
        digest = only.digest
        let configuration: Configuration? = read(path(of: image.config))
        revision = configuration?.config?.labels?["org.opencontainers.image.revision"].flatMap {
            $0.utf8.count <= 64 && $0.allSatisfy { $0.isASCII && $0.isHexDigit } ? $0 : nil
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
