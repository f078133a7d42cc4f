package import JobModel
import StateCore

extension JobRecord {
    /// Why the job waits; nil if it is not queued, or if it is a parent that only waits for its children.
    package var waitReason: Reason? {
        guard state == .queued else { return nil }
        if isOnHold { return Reason(.held) }
        if let awaited = flow?.awaited,
            let open = awaited.first(where: \.isUnsatisfiable) ?? awaited.first(where: { !$0.isMet })
        {
            return Reason(open.isUnsatisfiable ? .dependencyFailed : .dependency, job: open.job)
        }
        if isThrottled { return specification.stack == nil ? Reason(.throttled, job: parent) : Reason(.dependency) }
        if let notBefore = attempts.notBefore, notBefore == specification.notBefore, firstStarted == nil,
            reportedWait == nil
        {
            return Reason(.notBefore, numbers: ["startUnixSeconds": notBefore.seconds])
        }
        if !role.isRunnable { return nil }
        if let reportedWait { return reportedWait }
        if LegacyMessages.awaitsCompatibleNode(message) { return Reason(.noCompatibleNode) }
        if let notBefore = attempts.notBefore {
            return Reason(checkpoints.restoreRetry?.code ?? .backoff, numbers: ["retryUnixSeconds": notBefore.seconds])
        }
        return Reason(awaitsMachine ? .machineForDeadline : .queued, node: assignedNode)
    }
}

extension JobChange {
    /// Stores the wait reason that the job's message describes.
    ///
    /// Does nothing before state format 10, which lacks the field.
    mutating func report(wait reason: Reason?) {
        if has(.storedReasons) { record.reportedWait = reason }
    }
}

// Why a job waits.
extension Reason.Code {
    /// No more specific reason is stored.
    package static let queued = Self(rawValue: "queued")
    /// A user has held or paused the job.
    package static let held = Self(rawValue: "held")
    /// A job that it depends on has not ended.
    package static let dependency = Self(rawValue: "dependency")
    /// A job that it depends on has ended in the wrong state.
    package static let dependencyFailed = Self(rawValue: "dependencyFailed")
    /// Its array or schedule has reached its concurrency limit.
    package static let throttled = Self(rawValue: "throttled")
    /// The agent that was queried knows no current leader, and only a leader starts jobs.
    package static let awaitingLeader = Self(rawValue: "awaitingLeader")
    /// It may not start before its `notBefore`.
    package static let notBefore = Self(rawValue: "notBefore")
    /// It is backing off before its next attempt.
    package static let backoff = Self(rawValue: "backoff")
    /// Its node cannot restore checkpoints, or lacks the network that the job needs.
    package static let restoreUnsupported = Self(rawValue: "restoreUnsupported")
    /// Its node cannot read or fetch the checkpoint now.
    package static let checkpointUnavailable = Self(rawValue: "checkpointUnavailable")
    /// Something on its node blocks the restore, such as a port in use or a missing file.
    package static let restoreBlocked = Self(rawValue: "restoreBlocked")
    /// Files have changed since its checkpoint, and it has `checkpoint.onConflict: wait`.
    package static let filesChanged = Self(rawValue: "filesChanged")
    /// Files have changed since its checkpoint, so it starts from the beginning.
    package static let checkpointOutdated = Self(rawValue: "checkpointOutdated")
    /// The restore of a checkpoint failed.
    package static let restoreFailed = Self(rawValue: "restoreFailed")
    /// Its queue is stopped.
    package static let queueStopped = Self(rawValue: "queueStopped")
    /// Its account has reached a quota.
    package static let quotaReached = Self(rawValue: "quotaReached")
    /// Too few software licences are free.
    package static let insufficientLicences = Self(rawValue: "insufficientLicences")
    /// The free capacity is kept for a job ahead of it.
    package static let priority = Self(rawValue: "priority")
    /// Its reservation has not begun.
    package static let reservationPending = Self(rawValue: "reservationPending")
    /// Its reservation has no free capacity.
    package static let reservationFull = Self(rawValue: "reservationFull")
    /// The node that could run it is reserved for others.
    package static let nodeReserved = Self(rawValue: "nodeReserved")
    /// Too few nodes have capacity for the members of a gang, or none is empty for an exclusive job.
    package static let insufficientNodes = Self(rawValue: "insufficientNodes")
    /// The eligible nodes could not hold all members even if they were empty.
    package static let tooFewNodes = Self(rawValue: "tooFewNodes")
    /// An exclusive job has the node that could run it.
    package static let nodeExclusive = Self(rawValue: "nodeExclusive")
    /// Too few vCPUs are free.
    package static let insufficientVCPUs = Self(rawValue: "insufficientVCPUs")
    /// Too little memory is free.
    package static let insufficientMemory = Self(rawValue: "insufficientMemory")
    /// Too few GPUs are free.
    package static let insufficientGPUs = Self(rawValue: "insufficientGPUs")
    /// Too little of the node's disk is unreserved.
    package static let insufficientDisk = Self(rawValue: "insufficientDisk")
    /// The disk of its node is full.
    package static let diskFull = Self(rawValue: "diskFull")
    /// The address that it needs is not free.
    package static let noAddress = Self(rawValue: "noAddress")
    /// Admitted deadlines need the vCPUs that it would hold.
    package static let guaranteedVCPUs = Self(rawValue: "guaranteedVCPUs")
    /// The node has reached its job limit.
    package static let nodeJobLimit = Self(rawValue: "nodeJobLimit")
    /// It asks for more than any eligible node has in total.
    package static let nodesTooSmall = Self(rawValue: "nodesTooSmall")
    /// Constraints or node states rule out every node.
    package static let noEligibleNode = Self(rawValue: "noEligibleNode")
    /// No node can restore its checkpoint.
    package static let noCompatibleNode = Self(rawValue: "noCompatibleNode")
    /// It fits only on an autoscaled machine that is not running.
    package static let machineNeeded = Self(rawValue: "machineNeeded")
    /// The job's deadline relies on an autoscaled machine that has not joined yet.
    package static let machineForDeadline = Self(rawValue: "machineForDeadline")
}
