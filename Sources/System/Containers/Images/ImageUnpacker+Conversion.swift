internal import JobModel
internal import FoundationEssentials
internal import Glibc
internal import LinuxSystem

/// Converts images into a form that every version of umoci can unpack.
///
/// umoci finds images only by tag. Up to version 0.4 it rejects Docker manifests, zstd layers, and layers whose
/// compression does not match their media type. skopeo reads all of these.
extension ImageUnpacker {
    /// Turns the empty `folder` into an OCI layout with one image, tagged `image`.
    ///
    /// An OCI image with plain or gzip layers is linked unchanged. Any other image is converted to OCI format with
    /// uncompressed layers, which use disk space until the folder is removed.
    func writeCompatibleLayout(_ image: OCILayout.Image, of layout: OCILayout, in folder: String) async throws {
        if try image.manifest.layers.allSatisfy({ try isPlain($0, layout) })
            && image.manifest.config.mediaType == OCIImage.configurationType
        {
            try withErrorContext("linking the image") { () throws(SystemError) in
                try FileSystem.link("\(folder)/blobs", to: "\(layout.folder)/blobs")
            }
            try tag(image.digest, at: try layout.blob(image.digest), in: folder)
        } else {
            try await convert(image, of: layout, in: folder)
        }
    }

    /// Whether a layer is a plain or gzipped tar whose media type matches its content.
    private func isPlain(_ layer: OCIImage.Descriptor, _ layout: OCILayout) throws -> Bool {
        let path = try layout.blob(layer.digest)
        let isGzip = (try? FileSystem.readHead(path, count: 2)) == [0x1f, 0x8b]
        return layer.mediaType == (isGzip ? "\(OCIImage.layerType)+gzip" : OCIImage.layerType)
    }

    func tag(_ digest: String, at path: String, in folder: String) throws {
        var entry = OCIImage.Descriptor(digest: digest)
        entry.mediaType = OCIImage.manifestType
        entry.annotations = [OCIImage.nameAnnotation: "image"]
        entry.size = FileSystem.status(path, followingLinks: true)?.size.rawValue
        let index = try JSONEncoder().encode(OCIImage.Index(manifests: [entry]))
        try withErrorContext("naming the image") { () throws(SystemError) in
            try FileSystem.writePlain(Array(index), to: "\(folder)/index.json")
            try FileSystem.writePlain(Array(#"{"imageLayoutVersion":"1.0.0"}"#.utf8), to: "\(folder)/oci-layout")
        }
    }

    /// Converts the image with skopeo's `dir:` transport, which keeps `manifest.json` beside blobs named by digest.
    ///
    /// The `oci:` transport would treat every manifest as an OCI manifest.
    private func convert(_ image: OCILayout.Image, of layout: OCILayout, in folder: String) async throws {
        let given = "\(folder)/given"
        let converted = "\(folder)/converted"
        let manifest = try layout.blob(image.digest)
        let blobs = try ([image.manifest.config] + image.manifest.layers).map { try layout.blob($0.digest) }
        try withErrorContext("linking the image") { () throws(SystemError) in
            try FileSystem.createFolder(given)
            try FileSystem.createFolder("\(folder)/blobs")
            try FileSystem.link("\(given)/manifest.json", to: manifest)
            for blob in Set(blobs) { try FileSystem.link("\(given)/\(FileSystem.name(of: blob))", to: blob) }
        }
        // skopeo verifies the blobs, but not the manifest itself.
        guard try await digest(of: manifest, layout) == image.digest else { throw layout.corruptionError(image.digest) }
        let copy = ["copy", "--quiet", "--format", "oci", "--dest-decompress", "dir:\(given)", "dir:\(converted)"]
        try await runSkopeo(copy, for: layout.name)

        var plain = try layout.decode(OCIImage.Manifest.self, at: "\(converted)/manifest.json", "manifest.json")
        // Label all layers as uncompressed. skopeo keeps the media type of a layer that was wrongly labelled as
        // compressed.
        for index in plain.layers.indices { plain.layers[index].mediaType = OCIImage.layerType }
        let document = Array(try JSONEncoder().encode(plain))
        try withErrorContext("writing the converted image") { () throws(SystemError) in
            try FileSystem.writePlain(document, to: "\(converted)/manifest.json")
        }
        let digest = try await digest(of: "\(converted)/manifest.json", layout)
        let path = "\(converted)/\(digest.split(separator: ":").last ?? "")"
        try withErrorContext("naming the converted image") { () throws(SystemError) in
            try FileSystem.move("\(converted)/manifest.json", to: path)
            try FileSystem.link("\(folder)/blobs/sha256", to: converted)
        }
        try tag(digest, at: path, in: folder)
    }

    private func digest(of manifest: String, _ layout: OCILayout) async throws -> String {
        try await runSkopeo(["manifest-digest", manifest], for: layout.name).outputText
    }

    @discardableResult
    private func runSkopeo(_ arguments: [String], for name: String) async throws -> ProgramResult {
        let result = try await Tool(cache.configuration.skopeo, package: "skopeo").run(
            ImageCache.withPolicy(arguments),
            timeout: timeout
        )
        if result.isSuccess { return result }
        if reportsFullDisk(result.errorMessage) { throw cache.diskFullError("unpacking \(name)") }
        throw ContainerError.damagedImage(name, result.errorMessage)
    }

    // MARK: Docker archives

    /// Converts a tar from `docker save` or `podman save` into an OCI layout with one image.
    ///
    /// `reference` is `NAME:TAG` or `TAG`; nil selects the only image, or `latest`. The layout replaces the unpacked
    /// tar in `folder`. Layers stay uncompressed, because compression could give the image a different key on each
    /// node.
    func layoutOfDockerArchive(
        _ file: PathDescriptor,
        named path: String,
        reference: String?,
        in folder: String
    ) async throws -> OCILayout {
        let index = try OCILayout.indexInDockerArchive(folder, reference: reference, name: path)
        // Use a symlink with a fixed name, because skopeo would cut the user's path at its first colon.
        let archive = "\(folder)/archive.tar"
        let layout = "\(folder)/layout"
        try withErrorContext("linking \(path)") { () throws(SystemError) in
            // skopeo reads the tar itself. Delete the unpacked files, which take space and could contain a link that
            // redirects the writes below.
            try FileSystem.removeAll(folder)
            try FileSystem.createFolder(folder, mode: 0o700)
            try FileSystem.link(archive, to: file.path)
        }
        // Decompress the output of `docker save | gzip`, which Debian's skopeo cannot read.
        if (try? FileSystem.readHead(file.path, count: 2)) == [0x1F, 0x8B] {
            let plain = archive + ".plain"
            let command = #"exec gzip --decompress --stdout <"$1" >"$2""#
            let result = try await Tool("sh").run(["-c", command, "sh", file.path, plain], timeout: timeout)
            guard result.isSuccess else {
                throw reportsFullDisk(result.errorMessage)
                    ? cache.diskFullError("unpacking \(path)") : ContainerError.damagedImage(path, result.errorMessage)
            }
            try withErrorContext("naming \(plain)") { () throws(SystemError) in try FileSystem.move(plain, to: archive)
            }
        }
        try await runSkopeo(
            [
                "copy", "--quiet", "--dest-oci-accept-uncompressed-layers", "docker-archive:\(archive):@\(index)",
                "oci:\(layout):image",
            ],
            for: path
        )
        let inspect = ["inspect", "--config", "--raw", "docker-archive:\(archive):@\(index)"]
        let original = Data(try await runSkopeo(inspect, for: path).output)
        // Free the space for the unpacked image.
        bestEffort("remove a converted archive") { try FileSystem.removeAll(archive) }
        var converted = try OCILayout(folder: layout, name: path)
        converted.dockerSettings = (try? JSONDecoder().decode(OCIImage.Configuration.self, from: original))?.config
        return converted
    }
}
