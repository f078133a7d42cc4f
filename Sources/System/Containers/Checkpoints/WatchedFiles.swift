internal import Glibc
internal import LinuxSystem

/// Finds the paths of the files and folders that a container's programs watch with inotify(7).
///
/// CRIU needs the paths, because the kernel reports only the inode, and overlayfs cannot open a file by its inode.
struct WatchedFiles {
    let processes: [Int32]
    /// The host path of the container's root file system.
    let root: String
    /// The host path of the writable layer, which is searched first because most watched files are there.
    let upper: String
    /// The most files to examine; a search of this size takes a few tenths of a second.
    var limit = 200_000

    /// CRIU's options that name the paths; empty when nothing is watched.
    func options() -> String {
        var watchedInodes = inodes()
        var paths: [String] = []
        var remainingVisits = limit
        for tree in [upper, root] where !watchedInodes.isEmpty {
            paths += find(&watchedInodes, like: tree, &remainingVisits)
        }
        return Set(paths.map(Self.unquotedAncestor)).subtracting(["/"]).sorted().map { "irmap-scan-path \($0)\n" }
            .joined()
    }

    /// The path itself, or its nearest ancestor that needs no quoting in CRIU's configuration file.
    private static func unquotedAncestor(_ path: String) -> String {
        var path = path
        while path.contains(where: { $0.isWhitespace || "#\"'\\".contains($0) }) { path = FileSystem.parent(of: path) }
        return path
    }

    /// The inodes on the root file system that the processes watch.
    private func inodes() -> Set<UInt64> {
        guard let device = FileSystem.status(root)?.device else { return [] }
        // Convert the device number from the encoding of stat(2) to the kernel's internal one, which `fdinfo` shows.
        let number = (device >> 8 & 0xFFF) << 20 | device >> 12 & 0xF_FF00 | device & 0xFF
        var inodes: Set<UInt64> = []
        for process in processes {
            let folder = "/proc/\(process)"
            for descriptor in (try? FileSystem.list("\(folder)/fd")) ?? []
            where FileSystem.linkTarget("\(folder)/fd/\(descriptor)") == "anon_inode:inotify" {
                let text = (try? FileSystem.readText("\(folder)/fdinfo/\(descriptor)")) ?? ""
                for line in text.split(separator: "\n") where line.hasPrefix("inotify ") {
                    func value(_ key: String) -> UInt64? {
                        line.split(separator: " ").first { $0.hasPrefix(key) }
                            .flatMap { UInt64($0.dropFirst(key.count), radix: 16) }
                    }
                    if value("sdev:") == number, let inode = value("ino:") { inodes.insert(inode) }
                }
            }
        }
        return inodes
    }

    /// Walks `tree`, and returns the paths whose inode in the root file system is in `watchedInodes`.
    private func find(_ watchedInodes: inout Set<UInt64>, like tree: String, _ remainingVisits: inout Int) -> [String] {
        var found: [String] = []
        var folders = [""]
        while remainingVisits > 0, !watchedInodes.isEmpty, let folder = folders.popLast() {
            if folder.isEmpty, let inode = FileSystem.status(root)?.inode { watchedInodes.remove(inode) }
            for name in (try? FileSystem.list(tree + folder)) ?? [] where remainingVisits > 0 {
                remainingVisits -= 1
                let path = "\(folder)/\(name)"
                guard let status = FileSystem.status(root + path) else { continue }
                if watchedInodes.remove(status.inode) != nil { found.append(path) }
                if status.kind == .folder { folders.append(path) }
            }
        }
        return found
    }
}
