internal import LinuxSystem
internal import ResourceSamples

/// Excludes the masked folders of `/proc` and `/sys` from dumps.
///
/// runc hides each of these folders under an empty tmpfs (a mask), for which CRIU would run tar during the freeze and
/// again in the restore. When they are declared as external mounts (`--external` in criu(8)), CRIU instead mounts empty
/// folders of the restoring node.
enum MaskedFolders {
    static let all = ["/proc/acpi", "/proc/asound", "/proc/scsi", "/sys/devices/virtual/powercap", "/sys/firmware"]

    /// The name of a mask in the images, and of its empty folder.
    ///
    /// Each mask has its own folder, because if a folder is mounted twice, CRIU leaves one of the mounts writable.
    private static func key(of folder: String) -> String { "godwit-mask-\(FileSystem.name(of: folder))" }

    /// Options for the dump of a container with these mounts.
    ///
    /// A mask from an earlier restore is always declared, because CRIU rejects an undeclared external mount.
    static func dumpOptions(mounts: [MountEntry]) -> String {
        all.filter { folder in
            let found = mounts.filter { $0.mountPoint == folder }
            guard found.count == 1, let mount = found.first else { return false }
            let isRuncMask = mount.fileSystem == "tmpfs" && mount.root == "/" && mount.options.contains("ro")
            // Since runc 1.3.6 the masks share one tmpfs, and CRIU would make only one of them read-only again.
            let isShared = mounts.count { $0.device == mount.device } > 1
            return isRuncMask ? !isShared : FileSystem.name(of: mount.root) == key(of: folder)
        }.map { "external mnt[\($0)]:\(key(of: $0))\n" }.joined()
    }

    /// Creates the empty folders and returns the options that name them; dumps without external masks ignore these.
    static func restoreOptions(in container: ContainerFolder) throws(SystemError) -> String {
        var options = ""
        for key in all.map(key(of:)) {
            let empty = "\(container.path)/\(key)"
            try FileSystem.createFolder(empty, mode: 0o700)
            // Use the mode of a tmpfs, because CRIU compares the modes of open files. The mount is read-only.
            try FileSystem.setMode(empty, 0o1777)
            options += "external \"mnt[\(key)]:\(empty)\"\n"
        }
        return options
    }
}
