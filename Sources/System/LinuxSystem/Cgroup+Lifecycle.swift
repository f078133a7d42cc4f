internal import CLinux
internal import ClusterModel
internal import Glibc
internal import ResourceSamples

extension Cgroup {
    /// Asks the kernel to freeze the cgroup, without waiting.
    package func beginFreeze() throws(SystemError) {
        let (file, isUnified) = try file("freezer", v1: "freezer.state", v2: "cgroup.freeze")
        try FileSystem.writeValue(isUnified ? "1" : "FROZEN", to: file)
    }

    /// The freezer's control file; nil without a freezer.
    package var freezerFile: String? { try? file("freezer", v1: "freezer.state", v2: "cgroup.freeze").path }

    /// Thaws the cgroup.
    package func thaw() throws {
        let (file, isUnified) = try file("freezer", v1: "freezer.state", v2: "cgroup.freeze")
        try FileSystem.writeValue(isUnified ? "0" : "THAWED", to: file)
    }

    /// Whether tracing a stopped (SIGSTOP) process blocks until the thaw, as it does with the v1 freezer.
    package var freezerBlocksPtrace: Bool { hierarchy.controller("freezer")?.isUnified == false }

    /// Whether the freeze has completed.
    package func isFrozen() throws -> Bool {
        let (file, isUnified) = try file("freezer", v1: "freezer.state", v2: "cgroup.events")
        let bytes = try FileSystem.read(file)
        if isUnified { return try CgroupEvents(parsing: bytes.span).isFrozen }
        return try FreezerState(parsing: bytes.span) == .frozen
    }

    /// Sends SIGKILL to all processes, without waiting for them to exit.
    ///
    /// The cgroup is also thawed, because frozen processes cannot die on v1.
    package func killAll() throws {
        // cgroup.kill (Linux 5.14) also kills processes that are being forked concurrently.
        if hierarchy.mode == .v2, let folder = folder("freezer"), FileSystem.exists(folder + "/cgroup.kill") {
            try FileSystem.writeValue("1", to: folder + "/cgroup.kill")
            return
        }
        for pid in try processes() { try Self.killProcess(pid) }
        do { try thaw() } catch let error as SystemError where error.isAbsent { return }
    }

    private static func killProcess(_ pid: Int32) throws(SystemError) {
        do throws(SystemError) { try ProcessControl.signal(SIGKILL, to: pid) } catch  where error.code == ESRCH {
            return
        }
    }

    /// Removes the empty cgroup and its descendants from every hierarchy.
    ///
    /// The kernel may need a moment after the last process has gone, so EBUSY is tried again for up to `timeout`.
    @concurrent
    package func remove(timeout: Duration = .seconds(2)) async throws {
        let start = MonotonicClock.nanoseconds()
        for mountPoint in hierarchy.mountPoints {
            let folder = mountPoint + path
            var backoff = Backoff(first: .milliseconds(1), maximum: .milliseconds(50))
            while let error = Self.removeTree(folder) {
                guard error.code == EBUSY, .nanoseconds(MonotonicClock.nanoseconds() - start) < timeout else {
                    throw SystemError(
                        "remove cgroup",
                        folder,
                        code: error.code,
                        remedy: error.code == EBUSY ? "Processes are still in it: kill them first." : nil
                    )
                }
                try await Task.sleep(for: backoff.next())
            }
        }
    }

    /// Removes a cgroup tree with rmdir(2), leaves first, and returns the first error.
    ///
    /// A cgroup's files cannot and need not be deleted.
    private static func removeTree(_ folder: String) -> SystemError? {
        // Try rmdir first: most cgroups have no children, and listing a cgroup examines dozens of files.
        guard unsafe rmdir(folder) != 0, FileSystem.exists(folder) else { return nil }
        let names: [String]
        do throws(SystemError) { names = try FileSystem.list(folder) } catch { return error.isAbsent ? nil : error }
        for name in names where FileSystem.status("\(folder)/\(name)")?.kind == .folder {
            if let failure = removeTree("\(folder)/\(name)") { return failure }
        }
        guard unsafe rmdir(folder) != 0, errno != ENOENT else { return nil }
        return SystemError.last("remove cgroup", folder)
    }
}
