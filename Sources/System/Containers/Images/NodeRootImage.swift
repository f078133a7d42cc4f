internal import LinuxSystem

/// An image that exposes the node's own software through read-only bind mounts and a few symlinks.
///
/// The node's `/` cannot itself be a lower layer of the overlay, because it contains the overlay's writable layer.
enum NodeRootImage {
    private static let systemFolders = ["/bin", "/etc", "/lib", "/lib32", "/lib64", "/libx32", "/opt", "/sbin", "/usr"]

    /// The system folders whose ``Submounts`` a job gets, such as a site's software in `/opt/apps`.
    static let softwareFolders = ["/opt", "/usr"]

    /// The system folders that are links into `/usr`.
    private static var links: [(path: String, target: String)] {
        systemFolders.compactMap { path in
            FileSystem.linkTarget(path).flatMap { $0.trimmingPrefix("/").hasPrefix("usr/") ? (path, $0) : nil }
        }
    }

    /// The image's key, which is equal on nodes with the same links.
    static var key: ImageKey { ImageKey(rawValue: "node-" + fingerprint(links.map { "\($0)>\($1)" }.joined())) }

    /// The bind mounts; they are not recursive, because submounts would stay writable.
    static var mounts: [RuntimeSpecification.Mount] {
        let linked = links.map(\.path)
        return systemFolders.filter { !linked.contains($0) && FileSystem.exists($0) }.map {
            .init(destination: $0, type: "bind", source: $0, options: ["bind", "rprivate", "nosuid", "nodev", "ro"])
        }
    }

    /// Whether a path is below one of the folders that come from the node.
    static func contains(_ path: String) -> Bool { systemFolders.contains { path.hasPrefix($0 + "/") } }

    static func makeRoot(_ root: String) throws(SystemError) {
        for (folder, mode) in [("", 0o755), ("/tmp", 0o1777), ("/var", 0o755), ("/var/tmp", 0o1777)] {
            try FileSystem.createFolder(root + folder)
            try FileSystem.setMode(root + folder, UInt32(mode))
        }
        for link in links { try FileSystem.link(root + link.path, to: link.target) }
    }
}
