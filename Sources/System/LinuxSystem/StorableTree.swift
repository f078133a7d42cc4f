internal import Glibc

/// What had to change in a tree so that it can be stored elsewhere, which takes only UTF-8 names and no special files.
package struct StorableTree: Sendable {
    /// The new paths of the entries whose names were not UTF-8, relative to the root.
    package private(set) var renamed: [String] = []
    /// The pipes, sockets and devices that were deleted, relative to the root.
    package private(set) var removed: [String] = []

    /// Changes a tree that nobody else writes, without following links; safe to repeat.
    ///
    /// An entry that cannot be changed stays as it is, so that whatever stores the tree reports it.
    package init(changing root: String) {
        var unvisited = [""]
        while let path = unvisited.popLast() {
            do {
                let folder = try OwnedDescriptor(opening: "\(root)/\(path)", O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
                for name in try FileSystem.rawNames(in: folder.rawValue, below: root) {
                    if let inner = change(name, in: folder.rawValue, at: path) { unvisited.append(inner + "/") }
                }
            } catch { continue }
        }
    }

    /// Lists one folder, and escapes the names that are not UTF-8 and that `isWanted` accepts.
    ///
    /// In `original`, each invalid sequence is U+FFFD. `name` is the entry's name afterwards.
    package static func list(
        _ path: String,
        escaping isWanted: (String) -> Bool
    ) throws(SystemError) -> [(
        original: String, name: String
    )] {
        let folder = try OwnedDescriptor(opening: path, O_RDONLY | O_DIRECTORY)
        var entries: [(original: String, name: String)] = []
        for raw in try FileSystem.rawNames(in: folder.rawValue, below: path) {
            let bytes = raw.dropLast().map(UInt8.init(truncatingIfNeeded:))
            let original = String(decoding: bytes, as: UTF8.self)
            let needsEscape = !original.utf8.elementsEqual(bytes) && isWanted(original)
            entries.append((original, (needsEscape ? escape(raw, in: folder.rawValue) : nil) ?? original))
        }
        return entries
    }

    /// Gives an entry an unused name that is UTF-8; nil if it cannot be renamed.
    private static func escape(_ raw: [CChar], in folder: Int32) -> String? {
        var name = escaped(raw.dropLast().map(UInt8.init(truncatingIfNeeded:)))
        var status = stat()
        while unsafe fstatat(folder, name, &status, AT_SYMLINK_NOFOLLOW) == 0 { name = "_" + name }
        return unsafe renameat(folder, raw, folder, name) == 0 ? name : nil
    }

    /// Returns the entry's path if it is a folder.
    private mutating func change(_ raw: [CChar], in folder: Int32, at path: String) -> String? {
        var status = stat()
        guard unsafe fstatat(folder, raw, &status, AT_SYMLINK_NOFOLLOW) == 0 else { return nil }
        let kind = status.st_mode & S_IFMT
        let bytes = raw.dropLast().map(UInt8.init(truncatingIfNeeded:))
        let valid = String(validating: bytes, as: UTF8.self)
        var name = valid ?? Self.escaped(bytes)
        guard [S_IFREG, S_IFDIR, S_IFLNK].contains(kind) else {
            // overlayfs marks a deleted file with the device 0:0, which the program has not made.
            let isWhiteout = kind == S_IFCHR && status.st_rdev == 0
            if unsafe unlinkat(folder, raw, 0) == 0, !isWhiteout { removed.append(path + name) }
            return nil
        }
        if valid == nil {
            guard let escaped = Self.escape(raw, in: folder) else { return nil }
            name = escaped
            renamed.append(path + name)
        }
        return kind == S_IFDIR ? path + name : nil
    }

    /// Writes the bytes outside ASCII as `%E9`.
    ///
    /// A name that grows too long keeps its end, which has the extension.
    private static func escaped(_ bytes: [UInt8]) -> String {
        let parts = bytes.map { $0 < 0x80 ? String(Unicode.Scalar($0)) : "%" + String($0, radix: 16, uppercase: true) }
        return String(decoding: parts.joined().utf8.suffix(200), as: UTF8.self)
    }
}
