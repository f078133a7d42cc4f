package import JobModel

/// A container that uses more than its memory limit, and is frozen until it gets more memory or ends.
package struct MemoryShortage: Sendable, Codable, Equatable {
    package let node: NodeID
    package let incarnation: Incarnation
    package let since: Timestamp
    /// The memory in use, without page cache.
    package internal(set) var used: ByteCount
    /// The memory limit of this container.
    ///
    /// During a migration, the job's record already has the higher limit that applies on the destination.
    package internal(set) var limit: ByteCount
    /// The memory limit for the job's next container; set while the current container is being stopped.
    package internal(set) var nextLimit: ByteCount?
    /// Why the container is being killed.
    var killReason: String?
}

extension JobRecord {
    /// The memory limit of one of the job's containers.
    package func memoryLimit(of container: Incarnation) -> ByteCount? {
        resources.memoryShortage.flatMap { $0.incarnation == container ? $0.limit : nil } ?? memoryLimit
    }

    /// The record as it would be with another memory limit, for planning.
    package func withMemoryLimit(_ limit: ByteCount) -> JobRecord {
        var record = self
        record.resources.limits.memory = limit
        return record
    }
}
