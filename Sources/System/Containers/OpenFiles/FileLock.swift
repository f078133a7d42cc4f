/// A file lock, or a request that waits for one, as `/proc/locks` and `fdinfo` list it (proc_locks(5)).
struct FileLock: Sendable, Equatable {
    /// The locked file, as `MAJOR:MINOR:INODE`.
    var file: String
    /// The holder's PID, or -1 for an open file description (OFD) lock.
    var process: Int32
    var isExclusive: Bool
    var isWaiting: Bool

    /// The flock, POSIX and OFD locks among the lines of a text.
    static func parse(_ text: String) -> [FileLock] {
        text.split(separator: "\n").compactMap { line in
            let fields = line.split(whereSeparator: \.isWhitespace)
            guard let typeIndex = fields.firstIndex(where: { $0 == "FLOCK" || $0 == "POSIX" || $0 == "OFDLCK" }),
                fields.count > typeIndex + 4, let process = Int32(fields[typeIndex + 3])
            else { return nil }
            return FileLock(
                file: String(fields[typeIndex + 4]),
                process: process,
                isExclusive: fields[typeIndex + 2] == "WRITE",
                isWaiting: fields.contains("->")
            )
        }
    }
}
