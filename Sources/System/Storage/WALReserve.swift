import Glibc

/// Preallocates the write-ahead log.
///
/// Flushing a file that has grown also writes the file system's journal, while overwriting allocated blocks writes only
/// the data. On ext4, that halves the time of a flush, and cuts the 99th percentile to a hundredth when other programs
/// use the journal. SQLite reuses the file after each WAL checkpoint, so one allocation is enough.
enum WALReserve {
    /// The size to preallocate: the 1000 pages between two WAL checkpoints, plus a transaction of the same size.
    static let byteCount = 8 << 20
    /// The size to which SQLite truncates a WAL that a large transaction has grown.
    static let byteLimit = 16 << 20
    /// The WAL is preallocated only if the free space is at least this multiple of `byteCount`.
    private static let freeSpaceFactor = 16

    /// Extends the WAL with zeros, which SQLite treats as the end of the log.
    ///
    /// No connection may write meanwhile. It does nothing on a nearly full disk.
    static func fill(database: String) {
        let file = unsafe open("\(database)-wal", O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        defer { close(file) }
        var space = statvfs()
        guard unsafe fstatvfs(file, &space) == 0 else { return }
        guard UInt64(space.f_bavail) * UInt64(space.f_frsize) / UInt64(freeSpaceFactor) >= UInt64(byteCount) else {
            return
        }
        let end = Int(lseek(file, 0, SEEK_END))
        let zeros = [UInt8](repeating: 0, count: 1 << 20)
        var offset = end
        while offset >= 0, offset < byteCount {
            let count = min(zeros.count, byteCount - offset)
            let written = unsafe zeros.withUnsafeBytes { unsafe pwrite(file, $0.baseAddress, count, offset) }
            guard written > 0 else { break }
            offset += written
        }
        // Otherwise the first commits would have to flush the zeros.
        fdatasync(file)
    }
}
