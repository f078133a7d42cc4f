internal import Glibc
internal import JobModel
internal import LinuxSystem

// During a migration, the old and the new container share the job's mounts. These functions handle the file locks and
// unflushed data in them.
extension ContainerRuntime {
    func processFiles(of id: ContainerID) throws -> [ProcessFile] {
        let specification = try folder(of: id).readSpecification()
        try specification.requireEnterable(else: .checkpointObstructed)
        return ProcessFile.all(of: try ownProcesses(of: id), specification)
    }

    /// Whether the container holds file locks in its mounts, and so must exit before its dump is restored.
    package func holdsLocks(_ id: ContainerID) -> Bool {
        (try? processFiles(of: id).contains(where: \.hasExternalLock)) ?? false
    }

    /// Whether the dumped container of a migration held file locks in its mounts.
    package static func hasLocks(images: String) -> Bool { MountedFiles.read(in: images)?.hasLocks ?? false }

    /// Throws if a migration would harm the container's locks or databases; returns ``holdsLocks(_:)``.
    package func requireMigratableFiles(of id: ContainerID) async throws -> Bool {
        try await tryOnThread { [self] in
            let files = try processFiles(of: id)
            guard files.contains(where: \.hasExternalLock) else { return false }
            try requireUncontended(files, of: id)
            return true
        }
    }

    /// Makes what a frozen container has written visible to other nodes, and adds ``MountedFiles`` to its dump.
    package func flushMounts(of id: ContainerID, images: String) async throws {
        try await tryOnThread { [self] in
            let files = try processFiles(of: id)
            for file in files where file.backing == .mount && file.isWritable && file.status() != nil {
                if FileSystem.networkType(at: file.link) != nil { try file.flush() }
            }
            try MountedFiles(files).write(in: images)
        }
    }

    /// Throws if another process has begun to use a frozen container's locked files since the dump.
    ///
    /// Returns the lock files that another machine could take and release without leaving a trace.
    package func requireReleasableLocks(of id: ContainerID, images: String) async throws -> Set<String> {
        try await tryOnThread { [self] in
            let files = try processFiles(of: id)
            try requireUncontended(files, of: id)
            try MountedFiles.read(in: images)?.verify(files)
            return Set(files.filter { $0.isLockFile() && FileSystem.networkType(at: $0.link) != nil }.map(\.path))
        }
    }

    private func requireUncontended(_ files: [ProcessFile], of id: ContainerID) throws {
        let locks = FileLock.parse(try FileSystem.readText("/proc/locks", limit: 64 << 20))
        let containerPIDs = Set(try group(of: id).processes())
        // A lock that flock(1) took for a shell still shows that program's PID after it has exited.
        try MountedFiles.requireUncontended(files, among: locks) {
            !containerPIDs.contains($0) && FileSystem.exists("/proc/\($0)")
        }
    }

    /// Runs a restore, and makes it fail if it waits for a file lock: CRIU would wait for ever.
    func failingOnForeignLock<Value>(in id: ContainerID, _ restore: () async throws -> Value) async throws -> Value {
        let group = try group(of: id)
        let log = try folder(of: id).criuWork + "/restore.log"
        let watch = Task(name: "restore.locks") { () async throws -> String? in
            var previousWaits: Set<LockWait> = []
            while true {
                try await Task.sleep(for: .milliseconds(500))
                let waits = Set(((try? group.processes()) ?? []).compactMap { LockWait(of: $0) })
                if let wait = waits.intersection(previousWaits).first {
                    // After the resume, it is the job itself that waits for the lock.
                    guard !CRIULog.mayHaveResumed(log), !Task.isCancelled else { return nil }
                    _ = Glibc.kill(wait.process, SIGKILL)
                    return wait.path
                }
                previousWaits = waits
            }
        }
        defer { watch.cancel() }
        do { return try await restore() } catch {
            watch.cancel()
            let path = try? await watch.value
            // For an open file description (OFD) lock, CRIU fails instead of waiting.
            let isOFD = (error as? ContainerError)?.details.map(CRIULog.reportsLockConflict) ?? false
            guard path != nil || isOFD else { throw error }
            throw ContainerError(
                .restoreObstructed,
                "Another process holds the job's lock on \(path ?? "a file in a mounted folder").",
                remedy: "End that process; it may be the job's frozen container on a lost node."
            )
        }
    }
}

extension CRIULog {
    fileprivate static func reportsLockConflict(_ lines: String) -> Bool { lines.contains("Can not set ofd lock") }
}

/// A process that is blocked on a file lock.
///
/// It is detected by its current system call, because `/proc/locks` omits waits for a lock on a file server.
struct LockWait: Sendable, Hashable {
    let process: Int32
    let path: String

    #if arch(x86_64)
    private static let syscallNumbers = (flock: 73, fcntl: 72)
    #else
    private static let syscallNumbers = (flock: 32, fcntl: 25)
    #endif

    init?(of process: Int32) {
        let fields = ((try? FileSystem.readLine("/proc/\(process)/syscall")) ?? "").split(separator: " ")
        guard fields.count > 2, let call = Int(fields[0]), let descriptor = Int32(fields[1].dropFirst(2), radix: 16),
            call == Self.syscallNumbers.flock
                || call == Self.syscallNumbers.fcntl && Int32(fields[2].dropFirst(2), radix: 16) == F_SETLKW,
            let path = FileSystem.linkTarget("/proc/\(process)/fd/\(descriptor)")
        else { return nil }
        self.process = process
        self.path = path
    }
}
