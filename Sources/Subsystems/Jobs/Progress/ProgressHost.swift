import Containers

/// Gives access to what a running container writes; both calls may block.
protocol ProgressHost: Sendable {
    /// The newest lines of the container's log after `position`, which moves past them.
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
