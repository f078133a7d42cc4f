internal import LinuxSystem
internal import ResourceSamples

/// Keeps the folders of `/proc` and `/sys` that a container must not see out of its dumps.
///
/// runc covers each with an empty tmpfs, for which CRIU would run tar while the container stands still, and again in
/// the restore. As external mounts (`--external` in criu(8)) they become empty folders of the restoring node.
enum MaskedFolders {
    static let all = ["/proc/acpi", "/proc/asound", "/proc/scsi", "/sys/devices/virtual/powercap", "/sys/firmware"]

    /// What the images call one, and the name of its empty folder; of two mounts of one, CRIU leaves one writable.
    private static func key(of folder: String) -> String { "godwit-mask-\(FileSystem.name(of: folder))" }

    /// Options for the dump of a container with these mounts.
    ///
    /// A cover that a restore has put there is named whatever `leavesOut` says: CRIU refuses a mount of the node that
    /// it was not told of.
    static func dumpOptions(mounts: [MountEntry], leavesOut: Bool) -> String {
        all.filter { folder in
            let found = mounts.filter { $0.mountPoint == folder }
            guard found.count == 1, let mount = found.first else { return false }
            let isOfRunc = mount.fileSystem == "tmpfs" && mount.root == "/" && mount.options.contains("ro")
            // Since runc 1.3.6 the covers share one tmpfs, and CRIU would make only one of them read-only again.
            let isShared = mounts.count { $0.device == mount.device } > 1
            return isOfRunc ? leavesOut && !isShared : FileSystem.name(of: mount.root) == key(of: folder)
        }.map { "external mnt[\($0)]:\(key(of: $0))\n" }.joined()
    }

    /// Makes the empty folders within a container's, and gives the options that name them; other dumps ignore those.
    static func restoreOptions(in container: ContainerFolder) throws(SystemError) -> String {
        var options = ""
        for key in all.map(key(of:)) {
            let empty = "\(container.path)/\(key)"
            try FileSystem.createFolder(empty, mode: 0o700)
            // That of a tmpfs, since CRIU compares the modes of what is open. The mount is read-only.
            try FileSystem.setMode(empty, 0o1777)
            options += "external \"mnt[\(key)]:\(empty)\"\n"
        }
        return options
    }
}
