import Glibc
import Synchronization

/// Locks a state folder for one process, since two agents would overwrite each other's acknowledged writes.
///
/// The kernel drops the lock when the process ends, however it ends (flock(2)).
final class FolderLock: Sendable {
    private let descriptor: Mutex<CInt>

    /// Creates the folder with mode 0700 if necessary, and locks it.
    init(folder: String) throws {
        try Self.makeFolder(folder)
        let path = "\(folder)/lock"
        let rawDescriptor = unsafe open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard rawDescriptor >= 0 else { throw Self.failure("open", path) }
        guard flock(rawDescriptor, LOCK_EX | LOCK_NB) == 0 else {
            let errorCode = errno
            let holder = Self.holder(rawDescriptor)
            Glibc.close(rawDescriptor)
            guard errorCode == EWOULDBLOCK else { throw Self.failure("lock", path, errorCode) }
            throw StorageError(
                .inUse,
                "Another agent\(holder) uses \(folder). Stop it first, or give this one a state folder of its own (folders.state)."
            )
        }
        // The PID serves only the error message; the lock does not depend on it.
        let text = Array("\(getpid())\n".utf8)
        _ = ftruncate(rawDescriptor, 0)
        _ = unsafe text.withUnsafeBytes { bytes in unsafe pwrite(rawDescriptor, bytes.baseAddress, bytes.count, 0) }
        descriptor = Mutex(rawDescriptor)
    }

    deinit { release() }

    /// Releases the lock; further calls do nothing.
    func release() {
        descriptor.withLock { descriptor in
            guard descriptor >= 0 else { return }
            // Unlock explicitly: a child that another thread has just forked shares the descriptor until its exec.
            flock(descriptor, LOCK_UN)
            Glibc.close(descriptor)
            descriptor = -1
        }
    }

    private static func holder(_ descriptor: CInt) -> String {
        var bytes = [UInt8](repeating: 0, count: 32)
        let count = unsafe bytes.withUnsafeMutableBytes { unsafe pread(descriptor, $0.baseAddress, $0.count, 0) }
        let digits = bytes.prefix(max(0, count)).prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        return digits.isEmpty ? "" : " (process \(String(decoding: digits, as: UTF8.self)))"
    }

    private static func makeFolder(_ folder: String) throws {
        let parent = parent(of: folder)
        var errorCode = makeSingleFolder(folder)
        if errorCode == ENOENT, parent != folder, parent != "." {
            try makeFolder(parent)
            errorCode = makeSingleFolder(folder)
        }
        guard errorCode == 0 else {
            // If the existing entry is not a folder, opening the lock file reports that.
            if errorCode == EEXIST { return }
            throw failure("make", folder, errorCode)
        }
        // Sync the parent, so that the new folder and its content survive a power failure.
        let rawDescriptor = unsafe open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard rawDescriptor >= 0 else { return }
        fsync(rawDescriptor)
        Glibc.close(rawDescriptor)
    }

    /// Creates one folder, and returns 0 or an errno.
    private static func makeSingleFolder(_ folder: String) -> CInt {
        unsafe mkdir(folder, 0o700) == 0 ? 0 : errno
    }

    private static func parent(of folder: String) -> String {
        let parts = folder.split(separator: "/").dropLast().joined(separator: "/")
        return folder.hasPrefix("/") ? "/\(parts)" : (parts.isEmpty ? "." : parts)
    }

    private static func failure(_ verb: String, _ path: String, _ errorCode: CInt = errno) -> StorageError {
        StorageError(
            errorCode == ENOSPC ? .full : .folder,
            "Cannot \(verb) \(path): \(unsafe String(cString: strerror(errorCode))). Check its permissions and free space, or choose "
                + "another folder (folders.state)."
        )
    }
}
