internal import ClusterModel
internal import Glibc
internal import LinuxSystem
internal import Waiting

/// Keeps tasks and processes that use one folder of machines apart; the kernel frees what a dead one held.
///
/// Each subject is one byte of one file, so that no file is left of a machine that is gone.
enum LocalLock {
    /// The subject for the addresses and the bridge; taken after a machine's, and no machine's name.
    static let network = "."

    static func holding<Result>(
        _ subject: String,
        in folder: String,
        _ body: () async throws -> Result
    ) async throws -> Result {
        let path = "\(folder)/.lock"
        let file = try OwnedDescriptor(opening: path, O_RDWR | O_CREAT, mode: 0o600).release()
        let byte = Int(stableHash(subject) >> 2)
        defer {
            // Closing alone would leave it to a child that another thread is just starting.
            _ = set(F_UNLCK, at: byte, of: file)
            close(file)
        }
        func isHeld(_ error: any Error) -> Bool { [EAGAIN, EACCES].contains((error as? SystemError)?.code) }
        try await withRetries(.constant(.milliseconds(5)), within: .seconds(120), if: isHeld) {
            if let code = set(F_WRLCK, at: byte, of: file) { throw SystemError("lock", path, code: code) }
        }
        return try await body()
    }

    /// The error number, if it fails.
    private static func set(_ kind: Int32, at byte: Int, of file: Int32) -> Int32? {
        var range = flock(l_type: Int16(kind), l_whence: Int16(SEEK_SET), l_start: byte, l_len: 1, l_pid: 0)
        // fcntl(2): 37 is F_OFD_SETLK, which counts within a process, too.
        return unsafe fcntl(file, 37, &range) == 0 ? nil : errno
    }
}
