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

    /// Whether this is a terminal state.
    package var isFinal: Bool { self == .completed || self == .failed || self == .cancelled }

    /// Whether a container of this job may exist.
    package var mayHaveContainer: Bool {
        switch self {
        case .starting, .restoring, .running, .checkpointing, .migrating, .stopping: true
        case .queued, .suspended, .completed, .failed, .cancelled: false
        }
    }
}

/// The way in which a container ended.
package enum ContainerExit: Sendable, Codable, Equatable {
    case exited(code: Int32)
    case signalled(number: Int32, isOutOfMemory: Bool)
    /// The container could not be started; `reason` gives the cause and the remedy.
    case notStarted(reason: String)
    /// The node killed the container: the node's lease had expired, and freezing was impossible, as during startup.
    case fenced
    /// The container disappeared without an exit status, because the machine or the container's supervisor crashed.
    case lost
    /// The container was stopped because its machine shut down.
    case shutdown
    /// The node killed the container for using too much disk space.
    ///
    /// `limit` is nil if the cause was a nearly full disk on the node. `fileCount` is set if the disk ran out of inodes
    /// instead of space.
    case outOfDisk(used: ByteCount, limit: ByteCount?, fileCount: Int64? = nil)
    /// The node killed the container because one of its writable volumes exceeded its quota.
    case volumeFull(name: String, used: ByteCount, quota: ByteCount)
    /// The node killed the container for exceeding its share of GPU memory.
    case outOfGPUMemory(used: ByteCount, limit: ByteCount)

    /// Whether a node failure or shutdown ended the container, so that the program is not at fault.
    package var isInterruption: Bool { self == .fenced || self == .lost || self == .shutdown }

    /// Whether the command exited with code 0.
    package var isSuccess: Bool { self == .exited(code: 0) }
}

/// A job's total CPU time across all its containers, whose kernel counters each start at zero.
package struct CPULedger: Sendable, Codable, Equatable {
    /// Consumed by containers that have ended.
    package var endedContainersTime: Duration = .zero
    /// Consumed by the present container, as of the last sample.
    package var current: Duration = .zero

    private enum CodingKeys: String, CodingKey {
        case endedContainersTime = "settled"
        case current
    }
    package init() {}

    /// Everything consumed so far, as of the last sample.
    package var total: Duration { endedContainersTime + current }

    /// Takes a reading of the present container's counter.
    ///
    /// A reading below the previous one is ignored, because the counter only rises.
    package mutating func record(_ reading: Duration) {
        if reading > current { current = reading }
    }

    /// Adds the time of a container that has ended to the total.
    package mutating func finishContainer() {
        endedContainersTime += current
        current = .zero
    }

    /// Resets the total to its value at a checkpoint, because the work done since then was lost.
    package mutating func rollBack(to total: Duration) {
        endedContainersTime = total
        current = .zero
    }
}
