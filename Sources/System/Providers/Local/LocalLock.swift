internal import ClusterModel
internal import Glibc
internal import LinuxSystem
internal import Waiting

/// A lock between the tasks and processes that share a folder of machines; the kernel releases it at exit.
///
/// Each name locks one byte of a shared file, so that a deleted machine leaves no lock file behind.
enum LocalLock {
    /// The name of the lock for addresses and the bridge, which cannot collide with a machine's name.
    ///
    /// A caller that also needs a machine's lock must take the machine's lock first.
    static let network = "."

    static func withLock<Result>(
        _ subject: String,
        in folder: String,
        _ body: () async throws -> Result
    ) async throws -> Result {
        let path = "\(folder)/.lock"
        let file = try OwnedDescriptor(opening: path, O_RDWR | O_CREAT, mode: 0o600).release()
        let byte = Int(stableHash(subject) >> 2)
        defer {
            // Closing is not enough: a child that another thread is forking would keep the lock.
            _ = set(F_UNLCK, at: byte, of: file)
            close(file)
        }
        func isHeld(_ error: any Error) -> Bool { [EAGAIN, EACCES].contains((error as? SystemError)?.code) }
        try await withRetries(.constant(.milliseconds(5)), within: .seconds(120), if: isHeld) {
            if let code = set(F_WRLCK, at: byte, of: file) { throw SystemError("lock", path, code: code) }
        }
        return try await body()
    }

    /// Locks or unlocks one byte; returns the errno on failure.
    private static func set(_ kind: Int32, at byte: Int, of file: Int32) -> Int32? {
        var range = flock(l_type: Int16(kind), l_whence: Int16(SEEK_SET), l_start: byte, l_len: 1, l_pid: 0)
        // F_OFD_SETLK, which also excludes other descriptors of the same process; Swift does not import it.
        let setOpenFileLock: Int32 = 37
        return unsafe fcntl(file, setOpenFileLock, &range) == 0 ? nil : errno
    }
}
