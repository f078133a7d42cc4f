package import JobModel

/// What keeps a job from starting, or keeps its container frozen.
package struct JobBlockers: Sendable, Codable, Equatable {
    /// The job that this one waits for, because both write to a volume that allows only one writer.
    @BoxedOptional package internal(set) var awaitedWriter: JobID?
    /// Set while the job is held, which keeps it from starting.
    @BoxedOptional package internal(set) var hold: HoldRecord?
    /// Set while the job is paused.
    @BoxedOptional package internal(set) var pause: HoldRecord?
    /// Set while the job's owner is not allowed to run it.
    package internal(set) var lock: AccessLock?
    /// When an administrator released the job although its owner was revoked.
    @BoxedOptional package internal(set) var readmitted: Timestamp?
    /// The container that its node has frozen for a pause or a lock.
    package internal(set) var frozen: Incarnation?
    /// Set while the job must be frozen because it can write a volume that is over its quota.
    @BoxedOptional package internal(set) var fullVolume: FullVolume?
}
