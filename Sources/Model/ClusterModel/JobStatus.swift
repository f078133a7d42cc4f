/// The lifecycle state of a job.
///
/// `queued` -> `starting` -> `running` <-> `checkpointing` ... -> `completed` | `failed` | `cancelled`.
package enum JobState: String, Sendable, Codable, CaseIterable {
    /// Accepted, and waiting for capacity or for a retry.
    case queued
    /// Its image is being prepared or its container created.
    case starting
    /// Its container is being made from a checkpoint.
    case restoring
    case running
    /// Frozen for a checkpoint.
    case checkpointing
    /// Frozen on one node, about to run on another.
    case migrating
    /// Checkpointed and stopped on demand; `job restore` continues it.
    case suspended
    /// Its container was asked to stop.
    case stopping
    case completed
    case failed
    case cancelled

    /// Whether the job has ended for ever.
    package var isFinal: Bool { self == .completed || self == .failed || self == .cancelled }

    /// Whether a container of this job may exist.
    package var mayHaveContainer: Bool {
        switch self {
        case .starting, .restoring, .running, .checkpointing, .migrating, .stopping: true
        case .queued, .suspended, .completed, .failed, .cancelled: false
        }
    }
}

/// How a container came to its end.
package enum ContainerExit: Sendable, Codable, Equatable {
    case exited(code: Int32)
    case signalled(number: Int32, isOutOfMemory: Bool)
    /// The container could not be started; the sentence says why and what to do.
    case notStarted(reason: String)
    /// Its node killed it because the node's lease had expired and it could not be frozen, as during its start.
    case fenced
    /// It is gone and nobody saw it end: the machine or its supervisor crashed.
    case lost
    /// It was stopped because its machine shut down; version 10.
    case shutdown
    /// Its node killed it for its use of the disk; `limit` is nil when the node's disk was nearly full; version 10.
    ///
    /// `fileCount` is set when the disk lacked inodes instead of space.
    case outOfDisk(used: ByteCount, limit: ByteCount?, fileCount: Int64? = nil)
    /// Its node killed it because a volume that it could write grew beyond its quota; version 10.
    case volumeFull(name: String, used: ByteCount, quota: ByteCount)
    /// Its node killed it because it used more of a GPU's memory than its share; version 10.
    case outOfGPUMemory(used: ByteCount, limit: ByteCount)

    /// Whether its node took it away, so that its end says nothing about the program.
    package var isInterruption: Bool { self == .fenced || self == .lost || self == .shutdown }

    /// Whether the command itself said that it succeeded.
    package var isSuccess: Bool { self == .exited(code: 0) }
}

/// The CPU time of a job over all of its incarnations, whereas the kernel's counters restart with each.
package struct CPULedger: Sendable, Codable, Equatable {
    /// Consumed by containers that have ended.
    package var settled: Duration = .zero
    /// Consumed by the present container, as of the last sample.
    package var current: Duration = .zero
    package init() {}

    /// Everything consumed so far, as of the last sample.
    package var total: Duration { settled + current }

    /// Takes a reading of the present container's counter.
    ///
    /// A reading below the last one is refused: counters only rise.
    package mutating func record(_ reading: Duration) {
        if reading > current { current = reading }
    }

    /// Adds the time of a container that has ended to the total.
    package mutating func settle() {
        settled += current
        current = .zero
    }

    /// Continues from a checkpoint: work after it was lost, so `total` falls back to what the checkpoint had.
    package mutating func rollBack(to total: Duration) {
        settled = total
        current = .zero
    }
}
