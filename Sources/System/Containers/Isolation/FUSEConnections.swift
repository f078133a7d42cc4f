internal import Glibc
internal import LinuxSystem
internal import ResourceSamples

/// Aborts the FUSE connections of a job with ``NestedContainers`` when they keep its processes from exiting.
///
/// Even after SIGKILL, a process waits for the answer to a request that the server has read. If that process also holds
/// the server's descriptor, the kernel never closes the connection.
struct FUSEConnections: Sendable {
    private static let period = Duration.seconds(2)
    /// The number of attempts after which surviving processes are reported in the agent's log.
    private static let attemptsBeforeReport = 15

    private let initProcess: Int32
    private let user: UInt32
    /// The connections of the node's mounts that the container started with.
    private let inherited: Set<String>
    /// Where the kernel's control file system is mounted briefly, since not every node has it mounted.
    private let mountPoint: String

    /// Records the node's connections in a container whose program has not started yet.
    static func recordInherited(by process: Int32, in folder: ContainerFolder) throws {
        let text = try FileSystem.read("/proc/\(process)/mountinfo", limit: 16 << 20)
        let names = connections(of: try MountEntry.parse(text.span))
        try FileSystem.replace(folder.inheritedFUSEConnections, with: names.joined(separator: " "))
    }

    /// Returns nil unless the container has nested containers.
    init?(of folder: ContainerFolder, runtimeFolder: String) {
        guard let names = try? FileSystem.readText(folder.inheritedFUSEConnections),
            let process = folder.readProcess(), let specification = try? folder.readSpecification()
        else { return nil }
        initProcess = process.identity.pid
        user = specification.process.user.uid
        inherited = Set(names.split(separator: " ").map(String.init))
        mountPoint = runtimeFolder + "/fuse-connections"
    }

    /// Aborts the connections whenever the container is found exiting, for as long as `isRunning` holds.
    ///
    /// It polls, because the shim, the kernel and the end of the job's program also make a container exit.
    func abortAtExit(of id: ContainerID, while isRunning: @Sendable () -> Bool) async {
        var attempts = 0
        while (try? await Task.sleep(for: Self.period)) != nil, isRunning() {
            guard isExiting else { continue }
            attempts += 1
            await bestEffort("abort FUSE connections", of: id) {
                try await tryOnThread { try abortAll() }
                guard attempts == Self.attemptsBeforeReport else { return }
                throw ContainerError(
                    .timedOut,
                    "The processes of \(id) do not exit, and may be waiting for a FUSE mount that the job has detached.",
                    remedy: "Write 1 to the `abort` file of that connection in /sys/fs/fuse/connections."
                )
            }
        }
    }

    /// Whether the init process has a pending SIGKILL, or has released its memory and waits for the other processes.
    private var isExiting: Bool {
        guard let status = try? FileSystem.readText("/proc/\(initProcess)/status") else { return false }
        let killBit: UInt64 = 1 << UInt64(SIGKILL - 1)
        for key in ["SigPnd", "ShdPnd"] {
            let pending = UInt64(Self.field(key, in: status) ?? "", radix: 16) ?? 0
            if pending & killBit != 0 { return true }
        }
        return Self.field("VmSize", in: status) == nil && Self.field("State", in: status)?.first != "Z"
    }

    private func abortAll() throws {
        let threads = threadFolders()
        var namespaces: Set<String?> = []
        for thread in threads where namespaces.insert(FileSystem.linkTarget(thread + "/ns/mnt")).inserted {
            guard let text = try? FileSystem.read(thread + "/mountinfo", limit: 16 << 20) else { continue }
            try abort(Self.connections(of: (try? MountEntry.parse(text.span)) ?? []))
        }
        // A detached mount is in no mount table, but since Linux 6.16 the server's descriptor names its connection.
        for thread in threads {
            for descriptor in (try? FileSystem.list(thread + "/fdinfo")) ?? [] {
                let details = (try? FileSystem.readText("\(thread)/fdinfo/\(descriptor)")) ?? ""
                if let name = Self.field("fuse_connection", in: details) { try abort([name]) }
            }
        }
    }

    private func abort(_ names: Set<String>) throws {
        guard !names.isSubset(of: inherited) else { return }
        let own = names.subtracting(inherited).subtracting(Self.connections(of: try Machine.mounts()))
        try FileSystem.createFolder(mountPoint, mode: 0o700)
        let control = try Mounts.openFUSEControl(at: mountPoint)
        defer { withExtendedLifetime(control) {} }
        for name in own where UInt32(name) != nil {
            let file = "\(control.path)/\(name)/abort"
            if FileSystem.status(file)?.user == user { try FileSystem.writeValue("1", to: file) }
        }
    }

    /// The /proc folders of all threads, found through their parents because a cgroup may omit exiting processes.
    private func threadFolders() -> [String] {
        var folders: [String] = []
        var pending = ["\(initProcess)"]
        while let process = pending.popLast() {
            for thread in (try? FileSystem.list("/proc/\(process)/task")) ?? [] {
                let folder = "/proc/\(process)/task/\(thread)"
                let children = (try? FileSystem.readText(folder + "/children")) ?? ""
                folders.append(folder)
                pending += children.split(separator: " ").map(String.init)
            }
        }
        return folders
    }

    /// The connections of the FUSE mounts, which are named after their minor device numbers.
    private static func connections(of mounts: [MountEntry]) -> Set<String> {
        let fuseMounts = mounts.filter { $0.fileSystem == "fuse" || $0.fileSystem.hasPrefix("fuse.") }
        return Set(fuseMounts.map { String($0.device.dropFirst("0:".count)) })
    }

    private static func field(_ key: String, in text: String) -> String? {
        let prefix = key + ":\t"
        return text.split(separator: "\n").first { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count)) }
    }
}

extension ContainerFolder {
    fileprivate var inheritedFUSEConnections: String { "\(path)/inherited-fuse" }
}

extension ContainerRuntime {
    /// Makes sure that a container with nested containers can exit; does nothing for any other.
    func watchFUSEConnections(of id: ContainerID, _ folder: ContainerFolder) {
        guard let connections = FUSEConnections(of: folder, runtimeFolder: configuration.runtimeFolder),
            let initProcess = folder.readProcess()?.identity
        else { return }
        Task.detached(name: "container.fuse") {
            await connections.abortAtExit(of: id) { ProcessIdentity(of: initProcess.pid) == initProcess }
        }
    }
}
