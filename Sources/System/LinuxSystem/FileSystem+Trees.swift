internal import Glibc

// Folders with all that is in them, for who must not follow what others have linked there.
extension FileSystem {
    /// Something at or below a path.
    package struct TreeEntry: Sendable {
        /// Empty for the path itself, else from a slash on.
        package let path: String
        package let status: Status
    }

    /// A path and all below it, each folder before its content; links are listed and not followed.
    ///
    /// Throws beyond a million, and for what cannot be looked at: nothing is left out in silence.
    package static func tree(at root: String) throws(SystemError) -> [TreeEntry] {
        var (found, open) = ([TreeEntry](), [""])
        while let path = open.popLast() {
            guard let status = status(root + path) else {
                throw SystemError(
                    "look at",
                    root + path,
                    code: errno,
                    remedy: "Names must be UTF-8, and paths below 4 KiB."
                )
            }
            found.append(TreeEntry(path: path, status: status))
            if status.kind == .folder { open += try list(root + path).reversed().map { "\(path)/\($0)" } }
            guard found.count + open.count <= 1 << 20 else {
                throw SystemError("list", root, code: E2BIG, remedy: "It has over a million files; pack some of them.")
            }
        }
        return found
    }

    /// Gives a file a second name; false where that cannot be, as across file systems.
    package static func hardLink(_ path: String, to existing: String) -> Bool { unsafe Glibc.link(existing, path) == 0 }
}

extension OwnedDescriptor {
    /// Writes what is left of this file to another one; it blocks its thread.
    package borrowing func copy(to other: borrowing OwnedDescriptor, path: String) throws(SystemError) {
        while case let bytes = try read(upTo: 1 << 20), !bytes.isEmpty { try other.write(bytes, path: path) }
    }

    /// Goes on at so many bytes from the beginning.
    package borrowing func seek(to offset: Int64) throws(SystemError) {
        guard lseek(rawValue, off_t(offset), SEEK_SET) >= 0 else { throw SystemError.last("seek in", "a file") }
    }
}
