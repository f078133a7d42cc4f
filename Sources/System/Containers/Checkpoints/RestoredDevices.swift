internal import FoundationEssentials
internal import Glibc
internal import LinuxSystem

/// The changes to `/dev` for a container that is restored onto different GPUs.
///
/// CRIU restores the old device files and mounts, but the driver looks for the new names. In a user namespace, device
/// files are bind mounts and none can be added. There the old mount points expose the new devices, and symlinks provide
/// the new names.
struct RestoredDevices: Codable, Equatable {
    /// The OCI annotation that stores this value for the next agent and the next restore.
    private static let key = "godwit.restoredDevices"

    /// Maps the path of a new device to the mount that exposes it.
    var links: [String: String] = [:]
    /// The paths of the device files and symlinks for GPUs that the container no longer has.
    var stale: [String] = []

    init?(of specification: RuntimeSpecification) {
        guard let text = specification.annotations?[Self.key],
            let stored = try? JSONDecoder().decode(Self.self, from: Data(text.utf8))
        else { return nil }
        self = stored
    }

    /// Replaces the dumped container's devices with the new ones in `adapted`.
    @discardableResult
    init(_ edits: DeviceEdits, replacing dumped: RuntimeSpecification, in adapted: inout RuntimeSpecification) throws {
        let oldPaths: [String] = (dumped.linux.devices ?? []).map(\.path)
        let mounted: [String] =
            dumped.mounts.filter(\.isDevice).map(\.destination) + (dumped.hasUserNamespace ? oldPaths : [])
        let newPaths: [String] = edits.nodes.map(\.path)
        var unmounted: [RuntimeSpecification.Device] = edits.nodes.filter { !mounted.contains($0.path) }
        adapted.mounts.removeAll(where: \.isDevice)
        for mountPoint in mounted {
            var device: String = newPaths.contains(mountPoint) ? mountPoint : "/dev/null"
            if device != mountPoint, dumped.hasUserNamespace, !unmounted.isEmpty {
                device = unmounted.removeFirst().path
                links[device] = mountPoint
            }
            let source: String = edits.mounts.first { $0.destination == device }?.source ?? device
            // Reuse the dumped mount's options, because in a user namespace CRIU cannot clear additional mount flags.
            let options: [String] = dumped.mounts.first { $0.destination == mountPoint }?.options ?? ["bind"]
            adapted.mounts.append(.init(destination: mountPoint, type: "bind", source: source, options: options))
        }
        if dumped.hasUserNamespace, let extra = unmounted.first {
            throw ContainerError(
                .restoreObstructed,
                "The job's GPUs have more device files here than in its checkpoint, such as \(extra.path).",
                remedy: "Generate the CDI specification in the same way on all nodes."
            )
        }
        let earlierLinks: [String] = Self(of: dumped)?.links.keys.sorted() ?? []
        stale = (oldPaths + earlierLinks).filter { !mounted.contains($0) && !newPaths.contains($0) }
        adapted.linux.devices = unmounted
        adapted.linux.resources.devices = edits.rules
        // Drop NVIDIA's hooks: they name the original devices, and the files that they wrote are in the checkpoint.
        adapted.hooks = nil
        adapted.annotations?[Self.key] = String(decoding: try JSONEncoder().encode(self), as: UTF8.self)
    }

    /// Applies the changes to the container's `/dev`, given as a descriptor; idempotent.
    func apply(making nodes: [RuntimeSpecification.Device], in dev: Int32) throws {
        for path in stale { try Self.replace(path, in: dev) { _, _ in true } }
        for (path, target) in links { try Self.replace(path, in: dev) { unsafe symlinkat(target, $0, $1) == 0 } }
        for node in nodes {
            // Encode the device number as makedev(3) does.
            let number: Int64 = (node.major << 8) | (node.minor & 0xff) | ((node.minor >> 8) << 20)
            try Self.replace(node.path, in: dev) { folder, name in
                guard unsafe mknodat(folder, name, node.type == "b" ? S_IFBLK : S_IFCHR, dev_t(number)) == 0,
                    unsafe fchownat(folder, name, node.uid ?? 0, node.gid ?? 0, AT_SYMLINK_NOFOLLOW) == 0
                else { return false }
                return unsafe fchmodat(folder, name, node.fileMode ?? 0o666, AT_SYMLINK_NOFOLLOW) == 0
            }
        }
    }

    /// Removes a file and lets `make` create it.
    ///
    /// The job controls `/dev`, so no link and no mount is followed.
    private static func replace(_ path: String, in dev: Int32, make: (Int32, String) -> Bool) throws {
        let names: [String] = path.split(separator: "/").map(String.init)
        guard names.count > 1, names[0] == "dev", !names.contains(".."), let file = names.last else { return }
        var folders = [dev]
        var devStatus = stat()
        var folderStatus = stat()
        defer { for folder in folders.dropLast() { close(folder) } }
        _ = unsafe fstat(dev, &devStatus)
        for name in names.dropFirst().dropLast() {
            let isNew = unsafe mkdirat(folders[0], name, 0o755) == 0
            let next = unsafe openat(folders[0], name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
            guard next >= 0 else { throw SystemError.last("open the folder of the container's", path) }
            folders.insert(next, at: 0)
            guard unsafe fstat(next, &folderStatus) == 0, folderStatus.st_dev == devStatus.st_dev else { return }
            if isNew { fchmod(next, 0o755) }
        }
        _ = unsafe unlinkat(folders[0], file, 0)
        guard make(folders[0], file) else { throw SystemError.last("create the container's", path) }
    }
}

extension RuntimeSpecification.Mount {
    /// Whether this mounts a device; the job's own mounts all have `nodev`.
    var isDevice: Bool { type == "bind" && destination.hasPrefix("/dev/") && !options.contains("nodev") }
}

extension DeviceEdits {
    /// The cgroup's rules, which allow these devices and no others.
    var rules: [RuntimeSpecification.DeviceRule] {
        [.init(allow: false, access: "rwm")]
            + nodes.map { .init(allow: true, type: $0.type, major: $0.major, minor: $0.minor, access: "rw") }
    }
}

extension ContainerRuntime {
    /// The numbers of a container's GPUs.
    package func devices(of id: ContainerID) -> [Int] {
        ((try? folder(of: id).readRecord()?.devices) ?? []).compactMap { Int($0) }
    }

    /// Creates the device files for a restored container's current GPUs, unless that has already been done.
    func createDeviceFiles(in folder: ContainerFolder) throws {
        let marker = folder.path + "/devices-placed"
        let specification = try folder.readSpecification()
        guard !FileSystem.exists(marker), let devices = RestoredDevices(of: specification),
            let process = folder.readProcess()?.identity
        else { return }
        let path = "/proc/\(process.pid)/root/dev"
        do {
            let dev = try OwnedDescriptor(opening: path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
            // Skip a `nodev` mount (ST_NODEV), which is a folder on the node that the job has mounted over /dev.
            let noDevicesFlag: UInt = 4
            var system = statvfs()
            guard unsafe fstatvfs(dev.rawValue, &system) == 0, system.f_flag & noDevicesFlag == 0, process.isAlive
            else { return }
            // Create the files as the container's root, because the host's root has no ID in a user namespace.
            let root: UInt32 = specification.hasUserNamespace ? UserNamespace.firstID : 0
            try FileSystem.withCredentials(user: root, group: root, groups: []) {
                try devices.apply(making: specification.linux.devices ?? [], in: dev.rawValue)
            }
            try FileSystem.writePlain([], to: marker)
        } catch  where !process.isAlive {}
    }
}
