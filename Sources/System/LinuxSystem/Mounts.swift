internal import CLinux
package import ClusterModel
internal import Glibc
internal import ResourceSamples

/// Mounting and unmounting; needs CAP_SYS_ADMIN.
package enum Mounts {
    /// The staging folder for ID-mapped mounts.
    ///
    /// Each container with a user namespace has `NAME.root` and `NAME.sources` in it.
    package static let idMappedStagingFolder = "/run/godwit-mounts"
    /// The maximum length of mount(2) options, which must fit into one page.
    private static let optionLimit = 4095

    /// Mounts an overlay; `lower` starts with the top layer, and `upper` and `work` must be empty folders on one file
    /// system.
    ///
    /// - Parameters:
    ///   - target: an existing folder.
    ///   - lower: read-only folders, at least one.
    ///   - upper: the writable layer; nil makes the mount read-only.
    ///   - work: the kernel's scratch folder; needed with `upper`.
    ///   - extraOptions: such as `volatile`, `xino=off`.
    /// - Throws: ``SystemError``, with a remedy when the paths are too long for one page.
    package static func overlay(
        on target: String,
        lower: [String],
        upper: String? = nil,
        work: String? = nil,
        extraOptions: [String] = []
    ) throws(SystemError) {
        var options = ["lowerdir=" + lower.map(escape).joined(separator: ":")]
        if let upper, let work { options += ["upperdir=" + escape(upper), "workdir=" + escape(work)] }
        options += extraOptions
        let text = options.joined(separator: ",")
        guard text.utf8.count <= optionLimit else {
            throw SystemError(
                "mount overlay on",
                target,
                code: E2BIG,
                remedy:
                    "The paths of \(lower.count) layers need \(text.utf8.count) bytes and the kernel takes \(optionLimit): "
                    + "choose a shorter state folder or an image with fewer layers."
            )
        }
        _ = try retrying("mount overlay on", target) { unsafe godwit_mount("overlay", target, "overlay", 0, text) }
    }

    /// Mounts an empty file system in memory.
    package static func tmpfs(on target: String, size: ByteCount, mode: UInt32 = 0o700) throws(SystemError) {
        let options = "size=\(size.rawValue),mode=\(String(mode, radix: 8))"
        let flags = GODWIT_MS_NOSUID | GODWIT_MS_NODEV
        _ = try retrying("mount tmpfs on", target) { unsafe godwit_mount("tmpfs", target, "tmpfs", flags, options) }
    }

    /// Creates a bind mount, which includes submounts if `isRecursive`.
    package static func bind(_ source: String, to target: String, isRecursive: Bool = true) throws(SystemError) {
        let flags = GODWIT_MS_BIND | (isRecursive ? GODWIT_MS_REC : 0)
        _ = try retrying("bind \(source) to", target) { unsafe godwit_mount(source, target, nil, flags, nil) }
    }

    /// Creates an ID-mapped bind mount.
    package static func bind(_ source: String, to target: String, mappedBy map: IDMap) throws(SystemError) {
        _ = try retrying("create an ID-mapped mount of", source) {
            unsafe godwit_bind_mapped(source, target, map.namespace.rawValue)
        }
    }

    /// Adds the flags `ro`, `nosuid`, `nodev` and `noexec` to a bind mount if `options` lists them.
    ///
    /// Existing flags are kept.
    package static func restrict(_ target: String, by options: [String]) throws(SystemError) {
        var status = statvfs()
        _ = try retrying("read the mount flags of", target) { unsafe statvfs(target, &status) }
        // A remount clears flags that it omits, so repeat the current flags. For these four flags, statvfs(3) uses the
        // same bit values as mount(2).
        let flagsByOption = [
            "ro": GODWIT_MS_RDONLY, "nosuid": GODWIT_MS_NOSUID, "nodev": GODWIT_MS_NODEV, "noexec": GODWIT_MS_NOEXEC,
        ]
        let flags = flagsByOption.filter { options.contains($0.key) || status.f_flag & $0.value != 0 }.values
            .reduce(GODWIT_MS_BIND | GODWIT_MS_REMOUNT, |)
        _ = try retrying("restrict", target) { unsafe godwit_mount(nil, target, nil, flags, nil) }
    }

    /// Whether ``makeTreeReadOnly(_:)`` works, which needs Linux 5.12.
    package static var canMakeTreeReadOnly: Bool { unsafe godwit_make_tree_read_only("") != 0 && errno == ENOENT }

    /// Makes a mount and all mounts below it read-only, without accessing their file systems.
    package static func makeTreeReadOnly(_ target: String) throws(SystemError) {
        _ = try retrying("make read-only", target) { unsafe godwit_make_tree_read_only(target) }
    }

    /// Opens the file system that controls FUSE connections, by mounting it briefly on an empty folder.
    package static func openFUSEControl(at folder: String) throws(SystemError) -> PathDescriptor {
        try unmount(folder, isLazy: true)
        _ = try retrying("mount fusectl on", folder) { unsafe godwit_mount("fusectl", folder, "fusectl", 0, nil) }
        let control = try PathDescriptor(folder)
        try unmount(folder, isLazy: true)
        return control
    }

    /// Whether the mount that a path is on has the flag `noexec`.
    package static func isNoExec(_ path: String) -> Bool {
        var status = statvfs()
        return unsafe statvfs(path, &status) == 0 && status.f_flag & GODWIT_MS_NOEXEC != 0
    }

    /// Keeps mounts made below a mount point from showing in other mount namespaces.
    package static func makePrivate(_ target: String) throws(SystemError) {
        let flags = GODWIT_MS_PRIVATE | GODWIT_MS_REC
        _ = try retrying("make private", target) { unsafe godwit_mount(nil, target, nil, flags, nil) }
    }

    /// Unmounts the topmost mount; a missing mount (EINVAL) or path (ENOENT) is not an error.
    ///
    /// A lazy unmount detaches it immediately, and frees it when its last user is gone.
    package static func unmount(_ target: String, isLazy: Bool = false) throws(SystemError) {
        let flags = GODWIT_UMOUNT_NOFOLLOW | (isLazy ? GODWIT_MNT_DETACH : 0)
        do throws(SystemError) {
            _ = try retrying("unmount", target) { unsafe godwit_unmount(target, flags) }
        } catch  where error.code == EINVAL || error.code == ENOENT {
            return
        }
    }

    /// Lazily unmounts everything at or below a folder, newest first.
    ///
    /// Call it before deleting a folder in which a killed program may have left mounts, or the deletion would reach
    /// their files.
    package static func unmountAll(within folder: String) throws(SystemError) {
        let mounts: [MountEntry]
        do { mounts = try Machine.mounts() } catch {
            throw (error as? SystemError) ?? SystemError("read the mounts of", "/proc/self/mountinfo", code: EINVAL)
        }
        for path in mounts.map(\.mountPoint).reversed() where path == folder || path.hasPrefix("\(folder)/") {
            try unmount(path, isLazy: true)
        }
    }

    /// Unmounts a folder's direct entries and removes the folder, deleting only empty mount points.
    package static func removeMountPoints(in folder: String) {
        for name in (try? FileSystem.list(folder)) ?? [] {
            let target = "\(folder)/\(name)"
            // Make the mount private first, or the unmount would propagate to the node's mounts below its source.
            if (try? makePrivate(target)) != nil {
                bestEffort("unmount a staged mount") { try unmount(target, isLazy: true) }
            }
            _ = unsafe remove(target)
        }
        _ = unsafe rmdir(folder)
    }

    /// Removes the staged mounts of containers that no longer exist.
    ///
    /// `isGone` receives the name of each container's network namespace.
    package static func removeStagedMounts(where isGone: (String) -> Bool) {
        for name in (try? FileSystem.list(idMappedStagingFolder)) ?? []
        where isGone(name.split(separator: ".").dropLast().joined(separator: ".")) {
            removeMountPoints(in: "\(idMappedStagingFolder)/\(name)")
        }
    }

    /// Whether a path is a mount point in this mount namespace.
    package static func isMountPoint(_ path: String) throws -> Bool {
        try Machine.mounts().contains { $0.mountPoint == path }
    }

    /// Escapes a path for overlayfs, which splits its options at commas and its layers at colons.
    private static func escape(_ path: String) -> String {
        var result = ""
        for character in path {
            if character == "\\" || character == ":" || character == "," { result.append("\\") }
            result.append(character)
        }
        return result
    }
}

/// A map of user and group IDs for mounts, which the kernel takes as a user namespace.
package final class IDMap: Sendable {
    fileprivate let namespace: OwnedDescriptor

    /// Creates the map from lines of the form `ID-ON-DISK ID-AS-SHOWN COUNT`.
    package init(users: String, groups: String) throws(SystemError) {
        namespace = OwnedDescriptor(
            owning: try retrying("make", "a user namespace") { unsafe godwit_mapped_namespace(users, groups) }
        )
    }
}
