internal import FoundationEssentials
internal import LinuxSystem

/// Reads an OCI image layout, and selects images in it.
struct OCILayout {
    /// An image of a layout with everything that is needed to unpack and to run it.
    struct Image {
        /// `sha256:HEX` of the manifest.
        var digest: String
        var manifest: OCIImage.Manifest
        var configuration: OCIImage.Configuration

        /// The folders of `VOLUME`, outermost first.
        var volumes: [String] { Array((configuration.config?.volumes ?? [:]).keys.sorted().prefix(volumeLimit)) }
    }

    private static let volumeLimit = 256

    let folder: String
    /// The layout's name in messages: the folder or tar that it came from.
    let name: String
    /// The digests of blobs that have their size, but not their content; see ``BlobCache``.
    var placeholders: Set<String> = []
    /// The settings of a Docker archive before its conversion, which drops `HEALTHCHECK`.
    var dockerSettings: OCIImage.Configuration.Execution?
    /// Called with the name of each file in the folder before it is used.
    private let provide: @Sendable (String) throws -> Void

    /// Checks that the folder is a layout.
    init(folder: String, name: String, provide: @escaping @Sendable (String) throws -> Void = { _ in }) throws {
        self.folder = folder
        self.name = name
        self.provide = provide
        for file in ["index.json", "oci-layout", "manifest.json"] { try provide(file) }
        guard FileSystem.exists("\(folder)/index.json"), FileSystem.exists("\(folder)/oci-layout") else {
            if Self.isDockerArchive(folder) {
                throw ContainerError(
                    .imageInvalid,
                    "\(name) holds the unpacked files of an image as `docker save` writes it, not an OCI image layout.",
                    remedy: "Name the tar file itself, for example `image: ./image.tar`."
                )
            }
            throw ContainerError(
                .imageInvalid,
                "\(name) is not an OCI image layout: it has no index.json and oci-layout.",
                remedy: "Name a folder or tar made by `skopeo copy ... oci:`, umoci or buildah, "
                    + "or write `image.rootfs` or `image.rootfsArchive` if it is a plain root file system."
            )
        }
    }

    /// Whether a folder holds an unpacked `docker save` archive, without the OCI layout that newer versions add.
    static func isDockerArchive(_ folder: String) -> Bool {
        FileSystem.exists("\(folder)/manifest.json") && !FileSystem.exists("\(folder)/index.json")
    }

    /// Whether an unpacked archive has none of the documents of an image, like the output of `docker export`.
    static func isRootFileSystem(_ folder: String) -> Bool {
        ["index.json", "oci-layout", "manifest.json"].allSatisfy { FileSystem.status("\(folder)/\($0)") == nil }
    }

    /// Finds an image's index in a Docker archive by `NAME:TAG` or `TAG`; nil selects the only image, or `latest`.
    static func indexInDockerArchive(_ folder: String, reference: String?, name: String) throws -> Int {
        let path = "\(folder)/manifest.json"
        guard FileSystem.status(path)?.kind == .file, let bytes = try? FileSystem.read(path, limit: 8 << 20),
            let images = try? JSONDecoder().decode([DockerArchive.Image].self, from: Data(bytes))
        else {
            throw ContainerError(
                .imageInvalid,
                "\(name) is damaged or incomplete at manifest.json.",
                remedy: "Write it again with `docker save`."
            )
        }
        if reference == nil, images.count == 1 { return 0 }
        let wanted = reference ?? "latest"
        let tags = images.flatMap { $0.tags ?? [] }.sorted().joined(separator: ", ")
        let found = images.indices.filter { (images[$0].tags ?? []).contains { isMatched($0, by: wanted) } }
        if found.count == 1 { return found[0] }
        guard found.isEmpty else { throw ambiguityError(wanted, in: name, tags) }
        throw ContainerError(
            .imageMissing,
            "\(name) holds no image \"\(wanted)\".",
            remedy: tags.isEmpty ? "Its images have no tags: leave the reference out." : "It holds: \(tags)."
        )
    }

    /// Whether a reference matches a name or its suffix: `db:latest` and `latest` match `docker.io/library/db:latest`.
    private static func isMatched(_ name: String, by reference: String) -> Bool {
        name == reference || name.hasSuffix(":\(reference)") || name.hasSuffix("/\(reference)")
    }

    private static func ambiguityError(_ reference: String, in name: String, _ tags: String) -> ContainerError {
        ContainerError(
            .imageMissing,
            "\(name) holds several images \"\(reference)\".",
            remedy: "Select one with `reference`: \(tags)."
        )
    }

    /// Finds an image by name, tag or manifest digest.
    ///
    /// A nil `reference` selects the layout's only image, or else the image tagged `latest`.
    func image(_ reference: String?) throws -> Image {
        let index = try decode(OCIImage.Index.self, at: "\(folder)/index.json", "index.json")
        let descriptor = try choose(reference, from: index.manifests)
        return try resolve(descriptor, depth: 0)
    }

    private func choose(_ reference: String?, from manifests: [OCIImage.Descriptor]) throws -> OCIImage.Descriptor {
        func names(_ descriptor: OCIImage.Descriptor) -> [String] {
            let annotations = descriptor.annotations ?? [:]
            return [OCIImage.dockerNameAnnotation, OCIImage.nameAnnotation].compactMap { annotations[$0] }
        }
        let tags = manifests.compactMap { names($0).first }.sorted()
        // One image may be listed under several names, so matches are ambiguous only if their digests differ.
        func found(_ reference: String) throws -> OCIImage.Descriptor? {
            var found = manifests.filter { manifest in
                manifest.digest == reference || names(manifest).contains { Self.isMatched($0, by: reference) }
            }
            if found.count > 1, found.contains(where: isForThisNode) { found.removeAll { !isForThisNode($0) } }
            guard Set(found.map(\.digest)).count < 2 else {
                throw Self.ambiguityError(reference, in: name, tags.joined(separator: ", "))
            }
            return found.first
        }
        if let reference {
            if let found = try found(reference) { return found }
            throw ContainerError(
                .imageMissing,
                "\(name) holds no image \"\(reference)\".",
                remedy: tags.isEmpty
                    ? "Its images have no tags: leave the reference out." : "It holds: \(tags.joined(separator: ", "))."
            )
        }
        if manifests.count == 1, let only = manifests.first { return only }
        if let latest = try found("latest") { return latest }
        // Without tags, several manifests are one image for several platforms.
        if tags.isEmpty, let nativeManifest = manifests.first(where: isForThisNode) { return nativeManifest }
        throw ContainerError(
            .imageMissing,
            manifests.isEmpty
                ? "\(name) holds no image." : "\(name) holds \(manifests.count) images and none is tagged \"latest\".",
            remedy: manifests.isEmpty
                ? "Build or copy an image into it." : "Select one with `reference`: \(tags.joined(separator: ", "))."
        )
    }

    private func isForThisNode(_ descriptor: OCIImage.Descriptor) -> Bool {
        descriptor.platform?.architecture == Machine.architecture && (descriptor.platform?.os ?? "linux") == "linux"
    }

    private func resolve(_ descriptor: OCIImage.Descriptor, depth: Int) throws -> Image {
        let path = try blob(descriptor.digest)
        if let index = try? decode(OCIImage.Index.self, at: path, descriptor.digest), depth < 3 {
            guard let nativeManifest = index.manifests.first(where: isForThisNode) else {
                let offered = index.manifests.compactMap { $0.platform?.architecture }.sorted().joined(separator: ", ")
                throw ContainerError(
                    .imageInvalid,
                    "\(name) has no image for this node's processor (\(Machine.architecture)); it has: \(offered).",
                    remedy: "Build or copy the image for linux/\(Machine.architecture)."
                )
            }
            return try resolve(nativeManifest, depth: depth + 1)
        }
        let manifest = try decode(OCIImage.Manifest.self, at: path, descriptor.digest)
        let configuration = try decode(
            OCIImage.Configuration.self,
            at: try blob(manifest.config.digest),
            manifest.config.digest
        )
        if let architecture = configuration.architecture, architecture != Machine.architecture {
            throw ContainerError(
                .imageInvalid,
                "\(name) is built for \(architecture); this node is \(Machine.architecture).",
                remedy: "Build or copy the image for linux/\(Machine.architecture)."
            )
        }
        return Image(digest: descriptor.digest, manifest: manifest, configuration: configuration)
    }

    /// Returns the path of a blob; throws for a digest that could escape the layout.
    func blob(_ digest: String) throws -> String {
        let parts = digest.split(separator: ":", omittingEmptySubsequences: false)
        let isValid =
            parts.count == 2
            && parts.allSatisfy { !$0.isEmpty && $0.utf8.allSatisfy { Character(UnicodeScalar($0)).isHexOrLetter } }
        guard isValid else { throw corruptionError("digest \"\(digest)\"") }
        let file = "blobs/\(parts[0])/\(parts[1])"
        try provide(file)
        return "\(folder)/\(file)"
    }

    func decode<Document: Decodable>(_ type: Document.Type, at path: String, _ what: String) throws -> Document {
        // Reject special files, because reading a FIFO would block until something writes to it.
        if FileSystem.status(path, followingLinks: true)?.kind == .other { throw corruptionError(what) }
        let bytes: [UInt8]
        do throws(SystemError) { bytes = try FileSystem.read(path, limit: 8 << 20) } catch {
            throw corruptionError("\(what): \(error)")
        }
        do { return try JSONDecoder().decode(type, from: Data(bytes)) } catch { throw corruptionError(what) }
    }

    func corruptionError(_ what: String) -> ContainerError {
        ContainerError(
            .imageInvalid,
            "\(name) is damaged or incomplete at \(what).",
            remedy: "Copy the image again and check it with `skopeo inspect oci:\(folder)`."
        )
    }
}

extension Character {
    fileprivate var isHexOrLetter: Bool { isASCII && (isLetter || isNumber) }
}
