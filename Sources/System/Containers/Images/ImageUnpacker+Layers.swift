internal import Digests
internal import JobModel
internal import FoundationEssentials
internal import LinuxSystem

// Unpacks OCI images: as a stack of shared layers where that is possible, and otherwise into one folder.
extension ImageUnpacker {
    /// The layout has only placeholders for blobs that are needed; see ``BlobCache``.
    struct MissingBlobs: Error {
        var digests: Set<String>
    }

    func unpack(_ layout: OCILayout, reference: String?, owner: String = "") async throws -> PreparedImage {
        let found = try layout.image(reference)
        let key = ImageKey(rawValue: found.digest.split(separator: ":").joined(separator: "-") + owner)
        if let image = await cache.stored(key) { return image }
        var image = describe(found.configuration.config, key: key, root: "")
        image.healthCheck = (layout.dockerSettings ?? found.configuration.config)?.healthCheck?.readiness
        image.volumes = found.volumes.isEmpty ? nil : found.volumes
        image.blobs = found.manifest.layers.map(\.digest)
        if isStackable(found) {
            do { return try await stack(found, of: layout, as: image, owner: owner) } catch {
                let code = (error as? ContainerError)?.code
                if Task.isCancelled || error is MissingBlobs || code == .diskFull || code == .timedOut { throw error }
                // An overlay cannot hold everything that a folder can, such as a device with the number 0.
                bestEffort("stack an image's layers", of: key) { () throws -> Void in throw error }
            }
        }
        try requireBlobs(of: found.manifest.layers, in: layout)
        return try await cache.store(key) { root, scratch in
            try await extract(found, of: layout, into: root, scratch: scratch)
            try ImageFiles(root: root).createVolumes(found.volumes, for: image)
            return image
        }
    }

    private func isStackable(_ image: OCILayout.Image) -> Bool {
        let count = image.manifest.layers.count
        return cache.stacksLayers && (1..<LayerStack.limit).contains(count)
            && image.configuration.rootfs?.diffIDs?.count == count
            && [image.digest, image.manifest.config.digest].allSatisfy { $0.hasPrefix("sha256:") }
    }

    private func requireBlobs(of layers: [OCIImage.Descriptor], in layout: OCILayout) throws {
        let missing = layout.placeholders.intersection(layers.map(\.digest))
        guard missing.isEmpty else { throw MissingBlobs(digests: missing) }
    }

    private func stack(
        _ found: OCILayout.Image,
        of layout: OCILayout,
        as described: PreparedImage,
        owner: String
    ) async throws -> PreparedImage {
        let layers = found.manifest.layers
        let diffIDs = found.configuration.rootfs?.diffIDs ?? []
        for digest in [found.digest, found.manifest.config.digest] {
            guard try "sha256:" + RunningDigest.of(file: layout.blob(digest)) == digest else {
                throw layout.corruptionError(digest)
            }
        }
        // Knowing a digest must not be enough to get a stored layer, and skopeo skips layers that have their own URL.
        for layer in layers {
            guard FileSystem.exists(try layout.blob(layer.digest)) else { throw layout.corruptionError(layer.digest) }
        }
        var contents = zip(layers, diffIDs).map { "\($0.digest) \($1)" }
        if !found.volumes.isEmpty { contents.append("volumes of \(found.digest)") }
        let ids = try LayerStore.ids(of: contents, owner: owner)
        let store = cache.layers
        return try await cache.withPinnedLayers(ids) {
            try requireBlobs(of: zip(layers, ids).filter { !store.contains($0.1) }.map(\.0), in: layout)
            return try await cache.store(described.key) { _, scratch in
                try await store.add(ids, scratch: scratch, timeout: timeout) { index, root in
                    guard index < layers.count else {
                        return try ImageFiles(root: root).createVolumes(found.volumes, for: described)
                    }
                    let folder = scratch + "/single"
                    let single = try writeLayout(with: layers[index], diffID: diffIDs[index], of: layout, in: folder)
                    try await extract(single.image(nil), of: single, into: root, scratch: folder + "/scratch")
                    try FileSystem.removeAll(folder)
                }
                var image = described
                image.layers = ids
                return image
            }
        }
    }

    /// Writes a layout whose image has only this layer, because umoci unpacks whole images.
    private func writeLayout(
        with layer: OCIImage.Descriptor,
        diffID: String,
        of source: OCILayout,
        in folder: String
    ) throws -> OCILayout {
        func add(_ document: some Encodable, type: String) throws -> OCIImage.Descriptor {
            let bytes = Array(try JSONEncoder().encode(document))
            let digest = try RunningDigest.of(text: String(decoding: bytes, as: UTF8.self))
            try FileSystem.writePlain(bytes, to: "\(folder)/blobs/sha256/\(digest)")
            return OCIImage.Descriptor(mediaType: type, digest: "sha256:\(digest)", size: Int64(bytes.count))
        }
        let blob = try source.blob(layer.digest)
        let link = "\(folder)/blobs/\(layer.digest.replacing(":", with: "/"))"
        for path in [folder + "/scratch", folder + "/blobs/sha256", FileSystem.parent(of: link)] {
            try FileSystem.createFolder(path)
        }
        try FileSystem.link(link, to: blob)
        // Docker's media types have the same endings as those of OCI.
        let compression = ["gzip", "zstd"].first { layer.mediaType?.hasSuffix($0) == true }
        let type = OCIImage.layerType + (compression.map { "+" + $0 } ?? "")
        let configuration = OCIImage.Configuration(
            architecture: Machine.architecture,
            os: "linux",
            rootfs: .init(type: "layers", diffIDs: [diffID])
        )
        let manifest = OCIImage.Manifest(
            config: try add(configuration, type: OCIImage.configurationType),
            layers: [OCIImage.Descriptor(mediaType: type, digest: layer.digest, size: layer.size)]
        )
        let digest = try add(manifest, type: OCIImage.manifestType).digest
        try tag(digest, at: "\(folder)/blobs/\(digest.replacing(":", with: "/"))", in: folder)
        return try OCILayout(folder: folder, name: source.name)
    }

    /// Applies an image's layers to `root`; umoci verifies their digests.
    private func extract(
        _ image: OCILayout.Image,
        of layout: OCILayout,
        into root: String,
        scratch: String
    ) async throws {
        let umoci = try Tool(cache.configuration.umoci, package: "umoci")
        try await writeCompatibleLayout(image, of: layout, in: scratch)
        let result = try await Extractor(into: FileSystem.parent(of: root), timeout: timeout)
            .unpackLayers(of: OCILayout(folder: scratch, name: layout.name), with: umoci, as: FileSystem.name(of: root))
        if result.isSuccess { return }
        if reportsFullDisk(result.errorMessage) { throw cache.diskFullError("unpacking \(layout.name)") }
        throw ContainerError.damagedImage(layout.name, result.errorMessage)
    }
}
