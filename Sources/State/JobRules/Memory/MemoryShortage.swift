package import JobModel

/// A container that uses more than its memory limit, and is held still until it gets more or ends.
package struct MemoryShortage: Sendable, Codable, Equatable {
    package let node: NodeID
    package let incarnation: Incarnation
    package let since: Timestamp
    /// The memory in use, without page cache.
    package internal(set) var used: ByteCount
    /// The limit of this container; during a migration the job already has that of its destination.
    package internal(set) var limit: ByteCount
    /// The limit of the next container, while this one is being stopped for it.
    package internal(set) var nextLimit: ByteCount?
    /// Why the container is being killed.
    var killReason: String?
}

extension JobRecord {
    /// The memory limit of one of the job's containers.
    package func memoryLimit(of container: Incarnation) -> ByteCount? {
        memoryShortage.flatMap { $0.incarnation == container ? $0.limit : nil } ?? memoryLimit
    }

    /// The record as it would be with another memory limit, for planning.
    package func withMemoryLimit(_ limit: ByteCount) -> JobRecord {
        var record = self
        record.limits.memory = limit
        return record
    }
}
