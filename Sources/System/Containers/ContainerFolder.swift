internal import JobModel
internal import FoundationEssentials
internal import Glibc
package import LinuxSystem

/// The on-disk state of one container, from which a restarted agent can adopt it.
///
/// The shim's files (`shim`, `init`, `exit`, `logs`) are described in `Containers.docc`.
struct ContainerFolder: Sendable, Equatable {
    let path: String

    var bundle: String { "\(path)/bundle" }
    var configuration: String { "\(path)/bundle/config.json" }
    /// The bundle that runc gets when the job has mounts; see ``MountSources``.
    var stagedBundle: String { "\(path)/staged" }
    /// The CRIU action script that pauses a restore until the agent has run its ``PrivilegeInspection``.
    var inspectionScript: String { "\(path)/inspection" }
    var rootMount: String { "\(path)/bundle/rootfs" }
    var upper: String { "\(path)/layer/upper" }
    var work: String { "\(path)/layer/work" }
    /// Lowest layer: empty mount points that an image may lack, so that runc does not make them in the writable layer.
    var skeleton: String { "\(path)/layer/skeleton" }
    /// An optional layer above the image, with input files that are shared between containers.
    var sharedFiles: String { "\(path)/layer/files" }
    /// The folder with mount points for extra lower layers while a restore mounts the root; see ``PreservedInodes``.
    var inodeLayers: String { "\(path)/inodes" }
    /// Exists once the program of an interactive container has started.
    var interactiveMarker: String { "\(path)/attended" }
    var record: String { "\(path)/container.json" }
    var logs: String { "\(path)/logs" }
    var runtimeLog: String { "\(path)/runc.log" }
    var shimSpecification: String { "\(path)/shim.spec" }
    var criuOptions: String { "\(path)/criu.conf" }
    var criuWork: String { "\(path)/criu" }
    /// Exists while the container is frozen for a checkpoint; holds the CPU quota to restore and the dump's folder.
    var freezeMarker: String { "\(path)/frozen" }
    /// Exists while a user has paused the container.
    var pauseMarker: String { "\(path)/paused" }
    /// Exists once a main container has passed all checks, and may wait for its init containers.
    var waitMarker: String { "\(path)/may-wait" }
    /// The FIFO that tells the shim the container's time limit.
    var alarmPipe: String { "\(path)/alarm" }
    /// Exists while a post-copy restore is still fetching memory.
    var postCopyMarker: String { "\(path)/pages" }
    /// Holds the CPU time that the restore consumed in the container's cgroup, in nanoseconds.
    var restoreTime: String { "\(path)/restore-time" }
    /// The limits and readings that agent and shim exchange when there is no cgroup; see ``ProcessTree``.
    var controlFile: String { "\(path)/control" }
    /// `/dev/shm` of a ``PortableContainer``.
    var sharedMemory: String { "\(path)/shm" }
    /// Exists until CRIU has restored the job in a ``PortableContainer``.
    var restoreMarker: String { "\(path)/restoring" }
    func network(_ file: String) -> String { "\(path)/etc/\(file)" }

    /// The agent's metadata about the container, stored as `container.json`.
    struct Record: Codable, Equatable {
        var version = 1
        var image: PreparedImage
        var cgroupPath: String
        var stopSignal: Int32?
        /// The numbers of the container's GPUs; nil if it has no devices.
        var devices: [String]?
        /// The container's own network; nil means the node's.
        var network: ContainerNetwork?
        var isolation: ContainerIsolation?
        /// The names of the job's init containers and sidecars in the order of their starts; nil if it has none.
        var extraContainers: [String]?
        /// The boot ID at creation; nil in records of older agents.
        ///
        /// It reveals a reboot, after which a missing file proves nothing: the file may never have been flushed to
        /// disk.
        var boot: String? = Machine.bootID
    }

    // MARK: Creation and removal

    /// Creates the folder, its overlay layers, and the files for name resolution.
    func create(
        image: PreparedImage,
        hostname: String,
        network: ContainerNetwork? = nil,
        nameServerFile: String? = nil,
        isIsolated: Bool = false,
        memberHosts: String = ""
    ) throws {
        guard !FileSystem.exists(path) else {
            throw ContainerError(
                .containerExists,
                "The container \(FileSystem.name(of: path)) exists already on this node.",
                remedy: "Remove it first, or start the job's next incarnation."
            )
        }
        try withErrorContext("making the container's folder") { () throws(SystemError) in
            for folder in [bundle, rootMount, work, logs, criuWork, "\(path)/etc"] {
                try FileSystem.createFolder(folder, mode: 0o755)
            }
            try FileSystem.setMode(path, 0o700)
            // overlayfs gives `/` the attributes of the upper folder.
            try FileSystem.createReadableFolder(upper)
            // Create `/tmp` in the upper layer, because without root, overlayfs cannot copy up another user's folder.
            if !Privileges.current.isRoot, image.key.isHostFolder,
                FileSystem.status(image.rootFolder + "/tmp")?.kind == .folder
            {
                try FileSystem.createFolder(upper + "/tmp")
                try FileSystem.setMode(upper + "/tmp", 0o1777)
            }
            for folder in ["", "/proc", "/sys", "/dev", "/etc"] {
                try FileSystem.createReadableFolder(skeleton + folder)
            }
            let server = nameServerFile.flatMap { try? FileSystem.readLine($0) }
            for file in ["hosts", "resolv.conf", "hostname"] {
                let content =
                    isIsolated && network == nil
                    ? NameFiles.content(of: file, withLoopbackOnly: hostname)
                    : NameFiles.content(
                        of: file,
                        hostname: hostname,
                        network: network,
                        server: server,
                        members: memberHosts
                    )
                try FileSystem.writeReadable(Array(content.utf8), to: self.network(file))
                try FileSystem.writeReadable([], to: "\(skeleton)/etc/\(file)")
            }
        }
    }

    /// Mounts the image with the writable layer over it.
    ///
    /// The overlay is `volatile` (never synced to disk), because the layer does not outlive the container.
    func mountRoot(image: PreparedImage, mappedBy map: IDMap? = nil) throws {
        try withErrorContext("mounting the container's root file system") { () throws(SystemError) in
            try mountLayers(
                over: image.rootFolder,
                stack: image.stack,
                mappedBy: map,
                mayLackMap: image.key.isHostFolder
            )
        }
    }

    /// Mounts the overlay, optionally through ID-mapped mounts.
    ///
    /// With a map, files keep the container's IDs on disk, so images, checkpoints and output need no chown. The
    /// layers of a `stack` replace `image`, and share one ID-mapped mount.
    func mountLayers(
        over image: String,
        stack: LayerStack? = nil,
        mappedBy map: IDMap?,
        mayLackMap: Bool = false
    ) throws(SystemError) {
        var image = stack?.folder ?? image
        var layers = self
        let shifted = (layers: ContainerFolder(path: "\(path)/shifted"), image: "\(path)/shifted/image")
        // The overlay keeps its own references to the ID-mapped mounts.
        defer {
            for place in map == nil ? [] : [shifted.layers.path + "/layer", shifted.image] {
                bestEffort("unmount an ID-mapped layer") { try Mounts.unmount(place, isLazy: true) }
            }
        }
        if let map {
            for place in [shifted.layers.path + "/layer", shifted.image] { try FileSystem.createFolder(place) }
            try Mounts.bind(path + "/layer", to: shifted.layers.path + "/layer", mappedBy: map)
            layers = shifted.layers
            do throws(SystemError) {
                try Mounts.bind(image, to: shifted.image, mappedBy: map)
                image = shifted.image
            } catch {
                // The file system, such as NFS, has no ID-mapped mounts. Its files then belong to `nobody` in the
                // container.
                guard mayLackMap, error.code == EINVAL else { throw error }
            }
        }
        let placeholders = ((try? FileSystem.list(inodeLayers)) ?? []).map { "\(inodeLayers)/\($0)" }
        var lower: [String] = placeholders.reversed() + [layers.skeleton]
        lower += stack?.paths(below: image) ?? [image]
        if FileSystem.exists(sharedFiles) { lower.append(layers.sharedFiles) }
        try LayerStack.mount(
            lower,
            on: rootMount,
            writable: (layers.upper, layers.work),
            hasUserAttributes: hasUserAttributes
        )
    }

    /// Whether overlayfs marks opaque folders with `user.` attributes, the only ones that an ordinary user can set.
    ///
    /// This mode disables `metacopy` and `redirect_dir`. Portable containers always use it, so that their layer has the
    /// same format on every node.
    private var hasUserAttributes: Bool { !Privileges.current.isRoot || FileSystem.exists(sharedMemory) }

    func write(_ record: Record, _ specification: RuntimeSpecification, criuOptions options: String) throws {
        let encoder = JSONEncoder()
        let recordBytes = try encoder.encode(record)
        let specificationBytes = try encoder.encode(specification)
        try withErrorContext("writing the container's configuration") { () throws(SystemError) in
            try FileSystem.writePlain(Array(specificationBytes), to: configuration)
            try FileSystem.writePlain(Array(options.utf8), to: criuOptions)
            // The record is written last, because its presence marks the folder as complete.
            try FileSystem.writePlain(Array(recordBytes), to: self.record)
        }
    }

    /// Unmounts and deletes the folder; a mount that is still in use is detached lazily.
    func remove() throws(SystemError) {
        guard FileSystem.exists(path) else { return }
        // This covers the root file system and any mounts that a killed CRIU has left.
        try Mounts.unmountAll(within: path)
        // Rename first, so that a partly deleted folder is never adopted as a container.
        let trash = "\(FileSystem.parent(of: path))/.removed-\(FileSystem.name(of: path))"
        try FileSystem.removeAll(trash)
        guard unsafe rename(path, trash) == 0 else { throw SystemError.last("rename", path) }
        try FileSystem.removeAll(trash)
    }

    // MARK: Reading

    func readRecord() -> Record? {
        guard let bytes = try? FileSystem.read(record) else { return nil }
        return try? JSONDecoder().decode(Record.self, from: Data(bytes))
    }

    func readSpecification() throws -> RuntimeSpecification { try Self.readSpecification(at: configuration) }

    static func readSpecification(at path: String) throws -> RuntimeSpecification {
        do {
            return try JSONDecoder().decode(
                RuntimeSpecification.self,
                from: Data(try FileSystem.read(path, limit: 8 << 20))
            )
        } catch {
            throw ContainerError(
                .runtimeFailed,
                "The container's configuration \(path) cannot be read: \(error)",
                remedy: "Remove the container and start the job again."
            )
        }
    }

    /// Reads the container's init process from the shim's record.
    func readProcess() -> (identity: ProcessIdentity, startedAt: Timestamp)? {
        let lines = shimLines("init")
        guard let process = lines["process"], process.count == 2, let pid = Int32(process[0]),
            let ticks = UInt64(process[1]),
            let at = lines["at"]?.first.flatMap({ Int64($0) }), let boot = shimLines("shim")["boot"]?.first
        else { return nil }
        return (ProcessIdentity(pid: pid, startTicks: ticks, boot: boot), Timestamp(rawValue: at))
    }

    func readShim() -> ProcessIdentity? {
        let lines = shimLines("shim")
        guard let process = lines["process"], process.count == 2, let pid = Int32(process[0]),
            let ticks = UInt64(process[1]),
            let boot = lines["boot"]?.first
        else { return nil }
        return ProcessIdentity(pid: pid, startTicks: ticks, boot: boot)
    }

    func readExit() -> ContainerExit? {
        let lines = shimLines("exit")
        guard let ended = lines["ended"], let at = lines["at"]?.first.flatMap({ Int64($0) }) else { return nil }
        let cause: ContainerExit.Cause =
            switch (ended.first, ended.dropFirst().first.flatMap { Int32($0) }) {
            case ("code", .some(let code)): .code(code)
            case ("signal", .some(let signal)): .signal(signal)
            default: .unknown
            }
        var exit = ContainerExit(
            cause: cause,
            endedAt: Timestamp(rawValue: at),
            memoryKillCount: lines["oom-kills"]?.first.flatMap { Int($0) } ?? 0,
            droppedLineCount: lines["lines-dropped"]?.first.flatMap { Int($0) } ?? 0,
            isFenced: lines["fenced"]?.first == "yes",
            isMemoryLost: lines["pages"]?.first == "lost"
        )
        // Shims before 0.5.0 do not record a shutdown, so infer it from SIGTERM in an earlier boot.
        let wasRebooted = cause == .signal(SIGTERM) && readShim().map { $0.boot != Machine.bootID } == true
        if cause != .code(0) { exit.diskExcess = readDiskExcess() }
        exit.isShutdown = lines["shutdown"]?.first == "yes" || wasRebooted
        return exit
    }

    /// Parses the `key word...` lines of one of the shim's files; empty if the file is missing.
    private func shimLines(_ file: String) -> [String: [String]] {
        guard let text = try? FileSystem.readText("\(path)/\(file)", limit: 4096) else { return [:] }
        var lines: [String: [String]] = [:]
        for line in text.split(separator: "\n") {
            let fields = line.split(separator: " ").map(String.init)
            if let key = fields.first { lines[key] = Array(fields.dropFirst()) }
        }
        return lines
    }
}

extension FileSystem {
    /// Writes a file without fsync, for data that need not survive a reboot.
    static func writePlain(_ bytes: [UInt8], to path: String) throws(SystemError) {
        try OwnedDescriptor(opening: path, O_WRONLY | O_CREAT | O_TRUNC, mode: 0o644).write(bytes, path: path)
    }

    /// Like ``writePlain(_:to:)``, but makes the file world-readable regardless of the agent's umask.
    static func writeReadable(_ bytes: [UInt8], to path: String) throws(SystemError) {
        try writePlain(bytes, to: path)
        try setMode(path, 0o644)
    }

    /// Creates a world-readable folder regardless of the agent's umask.
    static func createReadableFolder(_ path: String) throws(SystemError) {
        try createFolder(path)
        try setMode(path, 0o755)
    }

    /// Changes the permission bits.
    package static func setMode(_ path: String, _ mode: UInt32) throws(SystemError) {
        if unsafe chmod(path, mode) != 0 { throw SystemError.last("change the mode of", path) }
    }

    /// Makes a symbolic link.
    package static func link(_ path: String, to target: String) throws(SystemError) {
        if unsafe symlink(target, path) != 0 { throw SystemError.last("make a link", path) }
    }
}
