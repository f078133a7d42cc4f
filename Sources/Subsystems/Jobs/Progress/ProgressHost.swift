import Containers

/// Reads the log and the files of a running container; both methods may block.
protocol ProgressHost: Sendable {
    /// Returns the newest lines of the container's log after `position`, and advances `position` past them.
    func newestOutput(of key: ContainerKey, after position: inout LogPosition) -> [LogLine]
    /// The last `limit` bytes of a file that the job may read; nil if the container does not run.
    func tail(of path: String, in key: ContainerKey, limit: Int) throws -> [UInt8]?
}

extension SystemContainerHost: ProgressHost {
    func newestOutput(of key: ContainerKey, after position: inout LogPosition) -> [LogLine] {
        let folder = reusedLogs(of: key)?.folder ?? runtime.logsFolder(of: id(key))
        return LogReader(folder: folder) { true }.newest(&position)
    }

    func tail(of path: String, in key: ContainerKey, limit: Int) throws -> [UInt8]? {
        try runtime.tail(of: path, in: id(key), limit: limit)
    }
}
