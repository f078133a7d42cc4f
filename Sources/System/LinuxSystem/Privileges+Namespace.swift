internal import CLinux
internal import Glibc
internal import Synchronization

// The user and mount namespace in which an ordinary user's agent mounts images and runs runc. The kernel lets only a
// process with one thread enter a user namespace.
extension Privileges {
    /// The number of subordinate IDs to map, which covers the file owners in images (IDs up to 65534).
    private static let subordinateCount = 65_536

    /// Joins the namespaces of the first live process in `members`, or creates new ones.
    ///
    /// A failure is recorded in `namespaceProblem`.
    ///
    /// New namespaces are entered only if a test mount of overlayfs succeeds in them, below the folder `trial`.
    package static func enterNamespace(of members: [ProcessIdentity], trial: String) {
        let own = current
        do throws(SystemError) {
            if !members.contains(where: { $0.isAlive && godwit_enter_namespaces($0.pid) == 0 }) {
                try own.enterNewNamespace(trial: trial)
            }
            let ranges = try FileSystem.readText("/proc/self/uid_map").split(separator: "\n").count
            state.withLock { $0.namespace = ranges > 1 ? .subordinateIDs : .singleID }
        } catch {
            state.withLock { $0.namespaceProblem = "cannot \(error.operation) \(error.path): \(error.reason)" }
        }
    }

    private func enterNewNamespace(trial: String) throws(SystemError) {
        // Mapping the user's subordinate IDs can fail even if they are configured, so fall back to a single ID.
        if (try? enterNewNamespace(trial: trial, mapping: mapSubordinateIDs)) != nil { return }
        try enterNewNamespace(trial: trial, mapping: mapOwnID)
    }

    private func enterNewNamespace(
        trial: String,
        mapping: (Int32) throws(SystemError) -> Void
    ) throws(SystemError) {
        let holderPID = try retrying("make", "a user namespace") { godwit_hold_namespaces() }
        defer {
            kill(holderPID, SIGKILL)
            _ = try? ProcessControl.waitForChild(holderPID)
        }
        try mapping(holderPID)
        let testFolder = "\(trial)/.trial-\(holderPID)"
        defer {
            // overlayfs leaves this folder with mode 0.
            _ = unsafe rmdir(testFolder + "/work/work")
            try? FileSystem.removeAll(testFolder)
        }
        for name in ["lower", "upper", "work"] { try FileSystem.createFolder("\(testFolder)/\(name)", mode: 0o700) }
        _ = try retrying("mount an overlay in", trial) { unsafe godwit_try_overlay(holderPID, testFolder) }
        _ = try retrying("enter", "a user namespace") { godwit_enter_namespaces(holderPID) }
    }

    private func mapOwnID(of pid: Int32) throws(SystemError) {
        try FileSystem.writeValue("deny", to: "/proc/\(pid)/setgroups")
        try FileSystem.writeValue("0 \(user) 1\n", to: "/proc/\(pid)/uid_map")
        try FileSystem.writeValue("0 \(group) 1\n", to: "/proc/\(pid)/gid_map")
    }

    private func mapSubordinateIDs(of pid: Int32) throws(SystemError) {
        let name = unsafe getpwuid(user).map { unsafe String(cString: $0.pointee.pw_name) }
        for (file, program, own) in [("/etc/subuid", "newuidmap", user), ("/etc/subgid", "newgidmap", group)] {
            let names = ["\(user)"] + (name.map { [$0] } ?? [])
            guard let first = Self.firstSubordinateID(of: names, in: try FileSystem.readText(file, limit: 16 << 20)),
                let path = ProcessRunner.find(program)
            else { throw SystemError("find subordinate IDs in", file, code: ENOENT) }
            let map = ["\(pid)", "0", "\(own)", "1", "1", "\(first)", "\(Self.subordinateCount)"]
            guard try ProcessControl.waitForChild(ProcessRunner.spawn(.tool(path, map))).isSuccess else {
                throw SystemError("map subordinate IDs with", path, code: EPERM)
            }
        }
    }

    /// The start of the user's first range of subordinate IDs that is large enough for any image.
    static func firstSubordinateID(of names: [String], in text: String) -> UInt32? {
        for line in text.split(separator: "\n") {
            let fields = line.split(separator: ":")
            guard fields.count == 3, names.contains(String(fields[0])), Int(fields[2]) ?? 0 >= subordinateCount
            else { continue }
            return UInt32(fields[1])
        }
        return nil
    }
}
