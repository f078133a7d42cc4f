package import AccessRules
package import JobModel
internal import FoundationEssentials
internal import LinuxSystem

// Transfer of images between nodes. An image is sent as its unpacked files, so the receiver needs no registry, but it
// cannot verify the image's digest. The copy is therefore cached under a key with the sender's name, and never replaces
// a copy from the original source.
extension ImageCache {
    /// Whether this node can prepare the image without a registry.
    package func has(
        _ source: JobSpecification.ImageSource,
        under securityContext: SecurityContext?,
        _ access: ImageAccess
    ) async -> Bool {
        switch source {
        case .registry(let reference): lastPulledImage(of: reference, access) != nil
        case .ociFolder(let path, _), .ociArchive(let path, _), .rootArchive(let path):
            await onThread { [configuration] in
                (try? PathGuard(configuration: configuration, securityContext: securityContext).open(path, for: .image))
                    != nil
            }
        case .rootFolder, .dataset: false
        }
    }

    /// Writes the files of an image as a tar.
    package func pack(_ image: PreparedImage, to archive: String) async throws {
        defer { withExtendedLifetime(image) {} }
        let result = try await Tool("tar").run(
            [
                "--create", "--file", archive, "--directory", image.rootFolder, "--numeric-owner", "--sparse",
                "--xattrs", "--xattrs-include=*", "--xattrs-exclude=user.overlay.*", "--sort=name",
                "--pax-option=delete=atime,delete=ctime", ".",
            ],
            timeout: timeout
        )
        if result.isSuccess { return }
        throw reportsFullDisk(result.errorMessage)
            ? diskFullError("packing \(image.key)") : ContainerError.damagedImage("\(image.key)", result.errorMessage)
    }

    /// Caches an image from another node; `archive` downloads its tar, and is called only on a cache miss.
    package func importImage(
        _ metadata: PreparedImage,
        from node: NodeID,
        archive: @Sendable () async throws -> String
    ) async throws -> PreparedImage {
        let origin = metadata.key.origin.rawValue
        guard origin.utf8.count <= 180, ["sha256-", "sha512-", "tar-"].contains(where: origin.hasPrefix),
            origin.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") })
        else { throw ContainerError.damagedImage("of node \(node)", "it has no valid key.") }
        let key = ImageKey(rawValue: "\(origin)@\(node)")
        if let image = stored(key) { return image }
        let file = try PathDescriptor(try await archive())
        defer { withExtendedLifetime(file) {} }
        return try await store(key) { root, _ in
            try await ImageUnpacker(cache: self).unpackTar(file, named: "the image of node \(node)", into: root)
            var image = metadata
            image.key = key
            image.layers = nil
            image.blobs = nil
            image.stack = nil
            image.healthCheck = nil
            return image
        }
    }
}
