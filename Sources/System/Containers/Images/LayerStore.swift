internal import Digests
internal import JobModel
internal import LinuxSystem

/// The unpacked layers that images share, each in a folder `ID` with `files` and `size`.
///
/// A layer is unpacked into an overlay of the layers below it. The kernel thus writes its whiteouts, and its paths and
/// hard links can lead into lower layers. The result depends on those, so an ID is a digest of the whole chain.
struct LayerStore: Sendable {
    let folder: String

    /// The IDs of a stack whose layers have these contents, lowest first; stacks of different owners share none.
    static func ids(of contents: [String], owner: String) throws -> [String] {
        var ids: [String] = []
        for content in contents { ids.append(try RunningDigest.of(text: "\(ids.last ?? owner)\n\(content)")) }
        return ids
    }

    func path(of id: String) -> String { "\(folder)/\(id)" }
    func files(of id: String) -> String { "\(folder)/\(id)/files" }
    func contains(_ id: String) -> Bool { FileSystem.exists(files(of: id)) }

    func size(of id: String) -> ByteCount {
        .bytes((try? FileSystem.readLine(path(of: id) + "/size")).flatMap { Int64($0) } ?? 0)
    }

    /// Adds the missing layers of a stack; `fill` applies the layer with an index to a root file system.
    ///
    /// The folder that contains that root holds no other layer.
    func add(
        _ ids: [String],
        scratch: String,
        timeout: Duration,
        fill: (_ index: Int, _ root: String) async throws -> Void
    ) async throws {
        let staging = LayerStore(folder: scratch + "/layers")
        var lower: [String] = []
        for (index, id) in ids.enumerated() {
            if contains(id) {
                lower.append(files(of: id))
            } else {
                try await staging.build(id, over: lower) { try await fill(index, $0) }
                lower.append(staging.files(of: id))
            }
        }
        let built = ids.filter(staging.contains)
        guard !built.isEmpty else { return }
        // Sync before the renames, so that a power failure cannot leave a layer with empty files.
        _ = try await Tool("sync", package: "coreutils").run(["--file-system", scratch], timeout: timeout)
        try FileSystem.createFolder(folder, mode: 0o700)
        for id in built {
            do { try FileSystem.move(staging.path(of: id), to: path(of: id), durably: false) } catch {
                // Another image may have brought the same layer meanwhile.
                guard contains(id) else { throw error }
            }
        }
        try FileSystem.synchronizeFolder(of: path(of: built[0]))
    }

    private func build(_ id: String, over lower: [String], fill: (String) async throws -> Void) async throws {
        let upper = files(of: id)
        try FileSystem.createReadableFolder(upper)
        if lower.isEmpty {
            try await fill(upper)
        } else {
            let merged = path(of: id) + "/merged"
            let work = path(of: id) + "/work"
            for folder in [merged, work] { try FileSystem.createFolder(folder) }
            try LayerStack.mount(lower, on: merged, writable: (upper, work))
            do { try await fill(merged) } catch {
                try Mounts.unmount(merged, isLazy: true)
                throw error
            }
            try Mounts.unmount(merged, isLazy: true)
            for folder in [merged, work] { try FileSystem.removeAll(folder) }
            if Privileges.current.isRoot { try Self.copyOpaqueMarks(in: upper) }
        }
        let size = FileSystem.allocatedBytes(of: upper)
        try FileSystem.writePlain(Array("\(size.rawValue)".utf8), to: path(of: id) + "/size")
    }

    /// Marks the opaque folders for portable containers too, whose overlays read `user.` attributes.
    private static func copyOpaqueMarks(in layer: String) throws {
        let userMark = "user.overlay.opaque"
        for entry in try FileSystem.tree(at: layer) where entry.status.kind == .folder {
            let path = layer + entry.path
            if let mark = try ExtendedAttributes.value(of: "trusted.overlay.opaque", on: path) {
                try ExtendedAttributes.set(userMark, to: mark, on: path)
            } else if try ExtendedAttributes.value(of: userMark, on: path) != nil {
                // The mark was copied up from a lower layer, whose files it would hide.
                try ExtendedAttributes.remove(userMark, from: path)
            }
        }
    }
}
