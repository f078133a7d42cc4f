internal import JobModel
internal import FoundationEssentials
internal import Glibc
package import LinuxSystem

/// A container's folder: all that is known of it, so that an agent that has just started can take it over.
///
/// The shim's files (`shim`, `init`, `exit`, `logs`) are described in `Containers.docc`.
struct ContainerFolder: Sendable, Equatable {
    let path: String

    var bundle: String { "\(path)/bundle" }
    var configuration: String { "\(path)/bundle/config.json" }
    /// What runc is given instead of the bundle when the job has mounts; see ``HeldPaths``.
    var stagedBundle: String { "\(path)/staged" }
    /// The script through which CRIU waits for an ``PrivilegeInspection``.
    var inspection: String { "\(path)/inspection" }
    var rootMount: String { "\(path)/bundle/rootfs" }
    var upper: String { "\(path)/layer/upper" }
    var work: String { "\(path)/layer/work" }
    /// Lowest layer: empty mount points that an image may lack, so that runc does not make them in the writable layer.
    var skeleton: String { "\(path)/layer/skeleton" }
    /// Above the image: files that the container is given and shares with others; there only if it has any.
    var sharedFiles: String { "\(path)/layer/files" }
    /// Has the mount points of further lower layers while a restore mounts the root; see ``KeptInodes``.
    var inodeLayers: String { "\(path)/inodes" }
    /// Exists once the program of an attended container was started.
    var attendedMark: String { "\(path)/attended" }
    var record: String { "\(path)/container.json" }
    var logs: String { "\(path)/logs" }
    var runtimeLog: String { "\(path)/runc.log" }
    var shimSpecification: String { "\(path)/shim.spec" }
    var criuOptions: String { "\(path)/criu.conf" }
    var criuWork: String { "\(path)/criu" }
    /// Exists while a checkpoint has the container frozen: the quota that it gets back, and the folder that it is
    /// dumped into.
    var freezeMark: String { "\(path)/frozen" }
    /// Exists while a user has the container frozen.
    var pauseMark: String { "\(path)/paused" }
    /// The named pipe through which the shim hears when the container's time is over.
    var alarm: String { "\(path)/alarm" }
    /// Exists while memory of a restored container is still to come.
    var pagesMark: String { "\(path)/pages" }
    /// CPU time of its cgroup, in nanoseconds, that went into the restore.
    var restoreTime: String { "\(path)/restore-time" }
    /// Exists when the container was killed for its use of the disk.
    var diskMark: String { "\(path)/disk-excess" }
    /// What the agent and the shim of a container without a cgroup tell each other; see ``ProcessTree``.
    var control: String { "\(path)/control" }
    /// `/dev/shm` of a ``PortableContainer``.
    var sharedMemory: String { "\(path)/shm" }
    /// Exists until CRIU has restored the job in a ``PortableContainer``.
    var restoreMark: String { "\(path)/restoring" }
    func network(_ file: String) -> String { "\(path)/etc/\(file)" }

    /// What the agent notes about a container beside its bundle.
    struct Record: Codable, Equatable {
        var version = 1
        var image: PreparedImage
        var cgroupPath: String
        var stopSignal: Int32?
        /// Numbers of its devices; nil means none.
        var devices: [String]?
        /// The network of its own; nil means the node's.
        var network: ContainerNetwork?
        var isolation: ContainerIsolation?
        /// The boot in which it was made; nil when an older agent did.
        ///
        /// What is missing on the disk after a crash of the machine says nothing.
        var boot: String? = Machine.bootID
    }

    // MARK: Making

    /// Makes the folder and mounts the root file system; on failure nothing is left.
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
        try explaining("making the container's folder") { () throws(SystemError) in
            for folder in [bundle, rootMount, work, logs, criuWork, "\(path)/etc"] {
                try FileSystem.createFolder(folder, mode: 0o755)
            }
            try FileSystem.setMode(path, 0o700)
            // overlayfs gives `/` the attributes of the upper folder.
            try FileSystem.createReadableFolder(upper)
            // Without root, overlayfs cannot copy up a folder of another user.
            if !Privileges.current.isRoot, image.key.isOfFolder,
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
    /// `volatile`: the layer lives no longer than the container, so its writes need not be forced to disk.
    func mountRoot(image: PreparedImage, mappedBy map: IDMap? = nil) throws {
        try explaining("mounting the container's root file system") { () throws(SystemError) in
            try mountLayers(over: image.rootFolder, mappedBy: map, mayLackMap: image.key.isOfFolder)
        }
    }

    /// With a map the layers keep the container's own IDs on disk, so images, checkpoints and output need no chown.
    func mountLayers(over image: String, mappedBy map: IDMap?, mayLackMap: Bool = false) throws(SystemError) {
        var image = image
        var layers = self
        let shifted = (layers: ContainerFolder(path: "\(path)/shifted"), image: "\(path)/shifted/image")
        // The overlay keeps its own references.
        defer {
            for place in map == nil ? [] : [shifted.layers.path + "/layer", shifted.image] {
                try? Mounts.unmount(place, isLazy: true)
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
                // A folder on NFS, for example; its files then belong to nobody in the container.
                guard mayLackMap, error.code == EINVAL else { throw error }
            }
        }
        let placeholders = ((try? FileSystem.list(inodeLayers)) ?? []).map { "\(inodeLayers)/\($0)" }
        // A layer that was copied must not refer to inodes of another file system, and a rename must not leave a
        // redirection.
        try Mounts.overlay(
            on: rootMount,
            lower: (FileSystem.exists(sharedFiles) ? [layers.sharedFiles] : []) + [image, layers.skeleton]
                + placeholders,
            upper: layers.upper,
            work: layers.work,
            extraOptions: ["volatile", "index=off", "xino=off"]
                + (hasUserAttributes ? ["userxattr"] : ["metacopy=off", "redirect_dir=off"])
        )
    }

    /// Whether overlayfs marks opaque folders with `user.` attributes, the only ones that an ordinary user can set.
    ///
    /// That turns `metacopy` and `redirect_dir` off. The layer of a portable container is the same on every node.
    private var hasUserAttributes: Bool { !Privileges.current.isRoot || FileSystem.exists(sharedMemory) }

    func write(_ record: Record, _ specification: RuntimeSpecification, criuOptions options: String) throws {
        let encoder = JSONEncoder()
        let recordBytes = try encoder.encode(record)
        let specificationBytes = try encoder.encode(specification)
        try explaining("writing the container's configuration") { () throws(SystemError) in
            try FileSystem.writePlain(Array(specificationBytes), to: configuration)
            try FileSystem.writePlain(Array(options.utf8), to: criuOptions)
            // Last, since its presence says that the folder is complete.
            try FileSystem.writePlain(Array(recordBytes), to: self.record)
        }
    }

    /// Takes everything away; what is in use elsewhere (a mount that a process still holds) disappears with its last
    /// user.
    func remove() throws(SystemError) {
        guard FileSystem.exists(path) else { return }
        // The container's root, and what a CRIU that was killed had mounted.
        try Mounts.unmountAll(within: path)
        // Under another name first: half a container must never be taken for one.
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

    /// The first process, as the shim announced it.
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
        // A shim before 0.5.0 does not say so, and its container was ended by the signal.
        let wasRebooted = cause == .signal(SIGTERM) && readShim().map { $0.boot != Machine.bootID } == true
        if cause == .signal(SIGKILL) || cause == .code(128 + SIGKILL) { exit.diskExcess = readDiskExcess() }
        exit.isShutdown = lines["shutdown"]?.first == "yes" || wasRebooted
        return exit
    }

    /// The lines `key word word` of one of the shim's files; none when it is not there.
    private func shimLines(_ file: String) -> [String: [String]] {
        guard let text = try? FileSystem.readText("\(path)/\(file)", limit: 4096) else { return [:] }
        var lines: [String: [String]] = [:]
        for line in text.split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            if let key = words.first { lines[key] = Array(words.dropFirst()) }
        }
        return lines
    }
}

extension FileSystem {
    /// Writes a file without forcing it to disk: for what means nothing after a crash of the machine.
    static func writePlain(_ bytes: [UInt8], to path: String) throws(SystemError) {
        try OwnedDescriptor(opening: path, O_WRONLY | O_CREAT | O_TRUNC, mode: 0o644).write(bytes, path: path)
    }

    /// As ``writePlain(_:to:)``, for what every user of a container may read, whatever umask the agent was started
    /// with.
    static func writeReadable(_ bytes: [UInt8], to path: String) throws(SystemError) {
        try writePlain(bytes, to: path)
        try setMode(path, 0o644)
    }

    /// Makes a folder that every user of a container may enter, whatever umask the agent was started with.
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
