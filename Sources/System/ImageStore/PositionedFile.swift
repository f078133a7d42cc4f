internal import Glibc
internal import LinuxSystem

/// An open file that several threads can use at once through pread(2) and pwrite(2).
final class PositionedFile: Sendable {
    let path: String
    private let descriptor: OwnedDescriptor

    /// Opens with the flags of open(2); a symbolic link at the end of the path is refused.
    init(_ path: String, _ flags: Int32, mode: UInt32 = 0o600) throws(SystemError) {
        self.path = path
        descriptor = try OwnedDescriptor(opening: path, flags | O_NOFOLLOW, mode: mode)
    }

    /// The length of the file now.
    func length() throws(SystemError) -> UInt64 {
        var status = stat()
        guard unsafe fstat(descriptor.rawValue, &status) == 0 else { throw SystemError.last("stat", path) }
        return UInt64(clamping: status.st_size)
    }

    func setLength(_ length: UInt64) throws(SystemError) {
        guard ftruncate(descriptor.rawValue, Int(clamping: length)) == 0 else {
            throw SystemError.last("set the length of", path)
        }
    }

    func setMode(_ mode: UInt32) throws(SystemError) {
        guard fchmod(descriptor.rawValue, mode) == 0 else { throw SystemError.last("change the mode of", path) }
    }

    /// Fills the buffer from `offset` on; returns fewer bytes only at the end of the file.
    func read(_ buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(SystemError) -> Int {
        var byteCount = 0
        while byteCount < buffer.count {
            let count = unsafe pread(
                descriptor.rawValue,
                buffer.baseAddress.map { unsafe $0 + byteCount },
                buffer.count - byteCount,
                off_t(clamping: offset) + byteCount
            )
            if count == 0 { break }
            if count < 0 {
                if errno == EINTR { continue }
                throw SystemError.last("read", path)
            }
            byteCount += count
        }
        return byteCount
    }

    func write(_ buffer: UnsafeRawBufferPointer, at offset: UInt64) throws(SystemError) {
        var byteCount = 0
        while byteCount < buffer.count {
            let count = unsafe pwrite(
                descriptor.rawValue,
                buffer.baseAddress.map { unsafe $0 + byteCount },
                buffer.count - byteCount,
                off_t(clamping: offset) + byteCount
            )
            if count < 0 {
                if errno == EINTR { continue }
                throw SystemError.last("write", path)
            }
            byteCount += count
        }
    }

    func synchronize() throws(SystemError) { try descriptor.synchronize(path: path) }

    /// The next byte range at or after `offset` that holds data; nil when only a hole is left.
    ///
    /// File systems without sparse files report the whole file as data.
    func data(from offset: UInt64) throws(SystemError) -> Range<UInt64>? {
        // Swift's Glibc module lacks `SEEK_DATA` and `SEEK_HOLE`.
        let seekData: Int32 = 3
        let seekHole: Int32 = 4
        let begin = lseek(descriptor.rawValue, off_t(clamping: offset), seekData)
        if begin < 0 {
            if errno == ENXIO { return nil }
            throw SystemError.last("look for data in", path)
        }
        let end = lseek(descriptor.rawValue, begin, seekHole)
        guard end > begin else { throw SystemError.last("look for a hole in", path) }
        return UInt64(begin)..<UInt64(end)
    }

    /// Takes the advisory lock of the whole file without waiting; false when another process has it.
    func tryLock() throws(SystemError) -> Bool {
        if flock(descriptor.rawValue, LOCK_EX | LOCK_NB) == 0 { return true }
        if errno == EWOULDBLOCK { return false }
        throw SystemError.last("lock", path)
    }

    /// Releases the lock.
    ///
    /// Closing is not enough, because a child that is being spawned shares the descriptor until it executes its
    /// program.
    func unlock() { flock(descriptor.rawValue, LOCK_UN) }
}
