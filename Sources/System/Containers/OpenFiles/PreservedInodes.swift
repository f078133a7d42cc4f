internal import FoundationEssentials
internal import Glibc
internal import JobModel
internal import LinuxSystem
internal import Synchronization

/// The inode numbers of the open SQLite databases in a writable layer, which a restore must keep.
///
/// SQLite refuses to write once the path of its database has another inode number. overlayfs reports a copied-up
/// file under the number of its lower file, so each database is copied into a placeholder from an ``InodeImage``.
struct PreservedInodes: Sendable, Codable {
    /// One database.
    struct File: Sendable, Codable {
        /// The path in the container.
        var path: String
        var inode: UInt64
        /// Whether the file is certainly a database; otherwise losing its inode number is not an error.
        var isRequired: Bool
    }

    var files: [File] = []

    /// The name prefix of placeholders, whose whiteouts are excluded from checkpoints.
    static let prefix = ".godwit-inode-"
    /// The name of the JSON file that is stored with CRIU's images.
    private static let name = "godwit-inodes.json"
    private static let fileLimit = 512
    private static let hasMountedEROFS = Atomic(false)

    /// Finds the databases of a container; throws if one of them would not survive a restore.
    static func find(among open: [ProcessFile], in folder: ContainerFolder) async throws -> PreservedInodes {
        var kept = PreservedInodes()
        var seen: Set<String> = []
        for file in open where file.backing == .layer || file.backing == .memory {
            guard let kind = file.database(), let inode = file.status()?.inode, seen.insert(file.path).inserted
            else { continue }
            let problem: String? =
                if file.backing == .memory { "it is in a tmpfs" } else if !file.hasSingleLink() {
                    "it has several hard links"
                } else if file.path.unicodeScalars.contains("\u{FFFD}") {
                    "its name is not UTF-8"
                } else if !InodeImage.numbers.contains(inode) {
                    "its inode number is too large"
                } else if kept.files.count == fileLimit { "more than \(fileLimit) are open" } else { nil }
            if let problem {
                if kind == .certain { throw readOnlyError(.checkpointObstructed, file.path, because: problem) }
            } else {
                kept.files.append(File(path: file.path, inode: inode, isRequired: kind == .certain))
            }
        }
        if let file = kept.files.first(where: \.isRequired), !hasMountedEROFS.load(ordering: .relaxed) {
            defer { clear(folder) }
            do { try await mount([:], as: 0, in: folder) } catch {
                throw readOnlyError(.checkpointObstructed, file.path, because: erofsProblem, error)
            }
        }
        return kept
    }

    func write(in images: String) throws {
        guard !files.isEmpty else { return }
        try FileSystem.writePlain(Array(try JSONEncoder().encode(self)), to: "\(images)/\(Self.name)")
    }

    /// Mounts a container's root by calling `mountRoot`, and restores the inode numbers of the dump's databases.
    ///
    /// The kernel keeps a restored inode number only while the file is in use, so the caller must keep the returned
    /// files open until CRIU is done.
    static func restore(
        from images: String?,
        in folder: ContainerFolder,
        mountRoot: () throws -> Void
    ) async throws -> [PathDescriptor] {
        if let images { try DatabaseDevices.copy(from: images, to: folder) }
        guard let images, FileSystem.exists("\(images)/\(name)") else {
            try mountRoot()
            return []
        }
        let bytes = try FileSystem.read("\(images)/\(name)", limit: 16 << 20)
        let listed = try JSONDecoder().decode(Self.self, from: Data(bytes)).files.prefix(fileLimit)
        var files = listed.filter { InodeImage.numbers.contains($0.inode) && isRegularFile($0.path, in: folder.upper) }
        // The name is random, so that it cannot collide with a file of the job.
        let namePrefix = "\(prefix)\(UInt64.random(in: 0 ... .max))-"
        // The overlay keeps its own references to the EROFS mounts.
        defer { clear(folder) }
        do {
            for (index, layer) in layers(of: files, namePrefix: namePrefix).enumerated() {
                try await mount(layer, as: index, in: folder)
            }
        } catch {
            if let file = files.first(where: \.isRequired) {
                throw readOnlyError(.restoreObstructed, file.path, because: erofsProblem, error)
            }
            clear(folder)
            files = []
        }
        try mountRoot()
        var heldFiles: [PathDescriptor] = []
        for (index, file) in files.enumerated() {
            heldFiles.append(try await replace(file, by: "\(folder.rootMount)/\(namePrefix)\(index)", in: folder))
        }
        return heldFiles
    }

    /// Distributes the placeholders over EROFS images, so that inode numbers are unique within each image.
    ///
    /// After an earlier restore, two files can have the same inode number.
    private static func layers(of files: [File], namePrefix: String) -> [[String: UInt64]] {
        var layers: [[String: UInt64]] = []
        for (index, file) in files.enumerated() {
            let free = layers.firstIndex { $0.count < InodeImage.fileLimit && !$0.values.contains(file.inode) }
            if free == nil { layers.append([:]) }
            layers[free ?? layers.count - 1]["\(namePrefix)\(index)"] = file.inode
        }
        return layers
    }

    private static func replace(
        _ file: File,
        by placeholder: String,
        in folder: ContainerFolder
    ) async throws -> PathDescriptor {
        let placeholderFile = try PathDescriptor(placeholder)
        let path = folder.rootMount + file.path
        let result = try await Tool("cp", package: "coreutils").run(["-a", path, placeholder], timeout: .seconds(600))
        guard result.isSuccess, placeholderFile.status?.inode == file.inode else {
            let reason = result.isSuccess ? "this kernel does not keep its inode number" : "it could not be copied"
            throw readOnlyError(
                reportsFullDisk(result.errorMessage) ? .diskFull : .restoreObstructed,
                file.path,
                because: reason
            )
        }
        try FileSystem.move(placeholder, to: path, durably: false)
        return placeholderFile
    }

    /// Whether a path is a regular file inside the layer; a checkpoint from a user's own node is untrusted.
    private static func isRegularFile(_ path: String, in upper: String) -> Bool {
        guard path.utf8.first == UInt8(ascii: "/"), !path.utf8.contains(0) else { return false }
        var currentPath = upper
        for name in path.utf8.split(separator: UInt8(ascii: "/")).map({ String(decoding: $0, as: UTF8.self) }) {
            guard name != "..", FileSystem.status(currentPath)?.kind == .folder else { return false }
            currentPath += "/" + name
        }
        return FileSystem.status(currentPath)?.kind == .file
    }

    private static func mount(_ files: [String: UInt64], as index: Int, in folder: ContainerFolder) async throws {
        let target = "\(folder.inodeLayers)/\(index)"
        guard Privileges.current.isRoot, index < 16 else { throw SystemError("mount", target, code: EPERM) }
        let path = target + ".img"
        try FileSystem.createFolder(target)
        defer { bestEffort("remove an EROFS image") { try FileSystem.removeAll(path) } }
        let image = try OwnedDescriptor(opening: path, O_WRONLY | O_CREAT | O_TRUNC, mode: 0o600)
        for extent in InodeImage(files: files, blockBytes: Machine.pageBytes).extents {
            try image.seek(to: extent.offset)
            try image.write(extent.bytes, path: path)
        }
        let result = try await Tool("mount").run(["-t", "erofs", "-o", "loop,ro", path, target], timeout: .seconds(30))
        guard result.isSuccess else { throw ContainerError(.toolMissing, result.errorMessage, remedy: "") }
        hasMountedEROFS.store(true, ordering: .relaxed)
    }

    private static func clear(_ folder: ContainerFolder) { Mounts.removeMountPoints(in: folder.inodeLayers) }

    private static let erofsProblem =
        "this node cannot mount an EROFS image, which needs root and the modules erofs and loop"

    private static func readOnlyError(
        _ code: ContainerError.Code,
        _ path: String,
        because reason: String,
        _ cause: (any Error)? = nil
    ) -> ContainerError {
        ContainerError(
            code,
            "An open SQLite database would be read-only after a restore, because \(reason): \(path).",
            remedy: "Keep the database in a volume or a mounted folder.",
            details: cause.map { "\($0)" }
        )
    }
}
