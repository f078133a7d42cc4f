internal import Glibc
internal import LinuxSystem

// Takes what a job has written out of its writable layer, so that it outlives the container.
extension ContainerOutput {
    /// The beginning of the names of the agent's own files at the top of a layer.
    private static let ownPrefix = ".godwit-"

    private var gathered: String { folder.path + "/layer/kept" }

    /// Whether the container was ended to free the node's disk, and not for its own limit.
    package var hasFilledNodeDisk: Bool { folder.readDiskExcess().map { $0.limit == nil } == true }

    /// The container's working directory.
    package var workingDirectory: String? { try? folder.readSpecification().process.cwd }

    /// Moves the job's files into a new folder that stands for `/`, and returns it; nil if the job has left no file.
    ///
    /// `topFolder` is the only folder directly below `/` to take, or nil for all. The files at `secrets` are deleted
    /// first. Of `inputs`, which were copied into the container, only changed files are taken.
    package func gather(
        only topFolder: String?,
        withholding secrets: [String],
        inputs: [ContainerFile]
    ) throws
        -> String?
    {
        ApptainerRoot.strip(folder)
        try removeFiles(at: secrets)
        for input in inputs {
            guard case .copy(let source) = input.content else { continue }
            // After a failure more is kept than necessary.
            try? removeUnchanged(at: input.target, copiedFrom: source)
        }
        func written() throws -> [String] {
            try FileSystem.list(folder.upper).filter { name in
                !name.hasPrefix(Self.ownPrefix) && (topFolder ?? "/" + name) == "/" + name
                    && Self.hasFile(at: "\(folder.upper)/\(name)")
            }
        }
        guard try !written().isEmpty else { return nil }
        _ = StorableTree(changing: folder.upper)
        try FileSystem.createFolder(gathered, mode: 0o700)
        for name in try written() {
            let path = "\(folder.upper)/\(name)"
            // Without root, only a writable folder can get another parent.
            if let status = FileSystem.status(path), status.kind == .folder, status.mode & 0o700 != 0o700 {
                try FileSystem.setMode(path, status.mode | 0o700)
            }
            try FileSystem.move(path, to: "\(gathered)/\(name)", durably: false)
        }
        return gathered
    }

    /// Undoes `gather` for an agent that repeats the handling of an exit; `kept` is where the folder may have gone.
    package func takeBack(from kept: String) throws {
        for source in [gathered, kept] where FileSystem.exists(source) {
            for name in try FileSystem.list(source) {
                try FileSystem.move("\(source)/\(name)", to: "\(folder.upper)/\(name)", durably: false)
            }
        }
    }

    /// Deletes the files that still equal their originals, except for output, which may have to be stored again.
    private func removeUnchanged(at target: String, copiedFrom source: String) throws {
        guard let root = try resolver()(target) else { return }
        let output = Set(try savedPlan?.items.map(\.source) ?? [])
        // The job may have replaced a folder with a link, so only entries of real folders are visited.
        var folders: Set = [FileSystem.parent(of: root)]
        var visited: [String] = []
        for entry in try FileSystem.tree(at: source) {
            let path = root + entry.path
            let copy = folder.upper + path
            guard folders.contains(FileSystem.parent(of: path)), !output.contains(path),
                let status = FileSystem.status(copy), status.kind == entry.status.kind
            else { continue }
            if status.kind == .folder {
                folders.insert(path)
                visited.append(copy)
            } else if status.size == entry.status.size, Self.isEqual(copy, source + entry.path, kind: status.kind) {
                _ = unsafe unlink(copy)
            }
        }
        for path in visited.reversed() { _ = unsafe rmdir(path) }
    }

    private static func isEqual(_ first: String, _ second: String, kind: FileSystem.Status.Kind) -> Bool {
        guard kind == .file else { return FileSystem.linkTarget(first) == FileSystem.linkTarget(second) }
        do {
            let one = try OwnedDescriptor(opening: first, O_RDONLY | O_NOFOLLOW)
            let other = try OwnedDescriptor(opening: second, O_RDONLY | O_NOFOLLOW)
            while case let bytes = try one.read(upTo: 256 << 10), !bytes.isEmpty {
                let original = try other.read(upTo: bytes.count)
                guard original.count == bytes.count, unsafe memcmp(bytes, original, bytes.count) == 0 else {
                    return false
                }
            }
            return true
        } catch { return false }
    }

    /// Whether a tree has a file or a link; what cannot be examined counts as one.
    private static func hasFile(at root: String) -> Bool {
        var unvisited = [root]
        while let path = unvisited.popLast() {
            switch FileSystem.status(path)?.kind {
            case .file, .symbolicLink, nil: return true
            case .other: continue
            case .folder:
                guard let names = try? FileSystem.list(path) else { return true }
                unvisited += names.map { "\(path)/\($0)" }
            }
        }
        return false
    }
}
