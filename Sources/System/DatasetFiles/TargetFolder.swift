internal import CLinux
internal import ClusterModel
internal import Digests
internal import Glibc
internal import LinuxSystem

/// The destination folder for the files of one manifest.
///
/// No other process may write to it.
package struct TargetFolder: Sendable {
    /// An existing folder: empty, or left by an earlier transfer of the same manifest.
    package let root: String
    package let manifest: Manifest

    package init(root: String, manifest: Manifest) {
        self.root = root
        self.manifest = manifest
    }

    /// Creates folders, links and empty files, and returns the files that must be transferred.
    ///
    /// If one of the complete trees in `others` has the same file under any name, it is hard-linked instead. One that
    /// has another time there is copied if `mayCopy` is set.
    package func prepare(linkingFrom others: [TargetFolder] = [], mayCopy: Bool = true) throws -> Selection {
        let isResumed = try !FileSystem.list(root).isEmpty
        var pathsByKey: [String: String] = [:]
        for other in others {
            for entry in other.manifest.entries where entry.size > 0 {
                let path = other.path(of: entry)
                pathsByKey[entry.contentKey] = path
                if entry.modified != nil { pathsByKey[entry.linkKey] = path }
            }
        }
        func reuse(_ entry: Manifest.Entry) throws -> Bool {
            if let identicalFile = pathsByKey[entry.linkKey] { return link(entry, to: identicalFile) }
            guard mayCopy, let equalFile = pathsByKey[entry.contentKey] else { return false }
            return try copy(entry, from: equalFile)
        }
        var missing = Selection(indices: [])
        for (index, entry) in manifest.entries.enumerated() {
            try ContentError.redactingPath(entry.path) {
                guard entry.size > 0 else { return try makeWithoutContent(entry) }
                let existingBytes = isResumed ? try reusableBytes(of: entry, mayBePartial: missing.indices.isEmpty) : 0
                if existingBytes == entry.size { return }
                if existingBytes == 0, !pathsByKey.isEmpty, try reuse(entry) {
                    // A resumed transfer may be a repair, and the other tree may link to the same damaged file.
                    if !isResumed || hasContent(entry) { return }
                    remove(entry)
                }
                missing.indices.append(index)
                missing.offset += existingBytes
            }
        }
        return missing
    }

    /// Hard-links files from a tree that is being discarded, and takes ownership of them.
    ///
    /// Returns the files that must still be copied.
    package func adopt(_ missing: Selection, from source: String) throws -> Selection {
        let remainingIndices = try missing.indices.filter { index in
            let entry = manifest.entries[index]
            let old = "\(source)/\(entry.path)"
            let new = path(of: entry)
            remove(entry)
            return try ContentError.redactingPath(entry.path) {
                // ACLs and file capabilities would make this copy differ from those on other nodes.
                let hasNoAttributes = try ExtendedAttributes.names(of: old).allSatisfy { $0 == "security.selinux" }
                guard hasNoAttributes, link(entry, to: old) else { return true }
                guard unsafe lchown(new, geteuid(), getegid()) == 0, unsafe chmod(new, entry.mode) == 0 else {
                    throw SystemError.last("change", new)
                }
                return false
            }
        }
        return Selection(indices: remainingIndices)
    }

    /// Gives the files and folders the times that the manifest has for them, once all are complete.
    package func applyTimes() {
        for entry in manifest.entries {
            if let time = entry.modified { FileSystem.setModificationTime(time, of: path(of: entry)) }
        }
    }

    /// Whether every file matches its digest.
    ///
    /// `didRead` receives the size of each read, and may block to throttle the check or throw to cancel it.
    package func isIntact(didRead: (Int64) throws -> Void = { _ in }) throws -> Bool {
        let result = manifest.entries.allSatisfy { $0.size == 0 || hasContent($0, didRead: didRead) }
        // Throw if the check was cancelled, so that it does not count as damage.
        try didRead(0)
        return result
    }

    /// Whether a file is missing, has another size, or was modified since the file `marker` was; it reads no content.
    ///
    /// Without that file, the time is that of the folder's last rename.
    package func looksChanged(since marker: String) -> Bool {
        var folder = stat()
        guard unsafe stat(root, &folder) == 0 else { return true }
        let renamed = Timestamp(rawValue: Int64(folder.st_ctim.tv_sec) * 1_000_000_000 + Int64(folder.st_ctim.tv_nsec))
        let since = FileSystem.status(marker)?.modified ?? renamed
        return manifest.entries.contains { entry in
            guard entry.size > 0 else { return false }
            guard let status = FileSystem.status(path(of: entry)) else { return true }
            guard status.size.rawValue == entry.size else { return true }
            // A job's output may carry any time.
            return status.modified != entry.modified && status.modified >= since && status.modified <= WallClock.now()
        }
    }

    /// Deletes a partly or fully received file.
    package func remove(_ entry: Manifest.Entry) { _ = unsafe unlink(path(of: entry)) }

    /// Flushes the whole file system that contains a folder to disk.
    package static func flush(_ root: String) throws {
        let folder = try OwnedDescriptor(opening: root, O_RDONLY | O_DIRECTORY)
        guard godwit_sync_file_system(folder.rawValue) == 0 else { throw SystemError.last("flush", root) }
    }

    func path(of entry: Manifest.Entry) -> String { root + "/" + entry.path }

    func open(_ entry: Manifest.Entry, isNew: Bool) throws -> OwnedDescriptor {
        if isNew { return try FileSystem.create(path(of: entry), mode: entry.mode) }
        return try OwnedDescriptor(opening: path(of: entry), O_RDWR | O_NOFOLLOW)
    }

    private func link(_ entry: Manifest.Entry, to existing: String) -> Bool {
        FileSystem.status(existing)?.size.rawValue == entry.size && FileSystem.hardLink(path(of: entry), to: existing)
    }

    private func copy(_ entry: Manifest.Entry, from existing: String) throws -> Bool {
        guard FileSystem.status(existing)?.size.rawValue == entry.size,
            let source = try? OwnedDescriptor(opening: existing, O_RDONLY | O_NOFOLLOW)
        else { return false }
        try source.copy(to: open(entry, isNew: true), path: path(of: entry))
        return true
    }

    private func hasContent(_ entry: Manifest.Entry, didRead: (Int64) throws -> Void = { _ in }) -> Bool {
        guard FileSystem.status(path(of: entry))?.size.rawValue == entry.size,
            let file = try? OwnedDescriptor(opening: path(of: entry), O_RDONLY | O_NOFOLLOW)
        else { return false }
        return (try? file.digest(of: entry.size, didRead: didRead).text()) == entry.content
    }

    /// Returns how many bytes of a file from an earlier transfer can be kept, and deletes an unusable file.
    private func reusableBytes(of entry: Manifest.Entry, mayBePartial: Bool) throws -> Int64 {
        guard let status = FileSystem.status(path(of: entry)) else { return 0 }
        if case let size = status.size.rawValue, status.kind == .file, size > 0 {
            if size < entry.size, mayBePartial { return size }
            if hasContent(entry) { return size }
        }
        remove(entry)
        return 0
    }

    /// Creates a folder, link or empty file.
    ///
    /// An existing entry must really be a folder: on a case-insensitive file system, a link could have its name.
    private func makeWithoutContent(_ entry: Manifest.Entry) throws {
        let path = path(of: entry)
        if entry.kind != .folder { remove(entry) }
        switch entry.kind {
        case .folder:
            guard unsafe mkdir(path, 0o755) == 0 || errno == EEXIST && FileSystem.status(path)?.kind == .folder,
                unsafe chmod(path, 0o755) == 0
            else { throw SystemError.last("create", path) }
        case .link: guard unsafe symlink(entry.content, path) == 0 else { throw SystemError.last("create", path) }
        case .file, .executable: _ = try open(entry, isNew: true)
        }
    }
}

extension Manifest.Entry {
    fileprivate var mode: UInt32 { kind == .executable ? 0o755 : 0o644 }
    fileprivate var contentKey: String { kind.rawValue + content }
    /// The key under which files can be hard-linked, which makes them share their mode and their time.
    fileprivate var linkKey: String { modified == nil ? contentKey : contentKey + stamp }
}
