package import JobModel
package import StateCore

/// Why a job's owner may not run it now.
///
/// The lock is stored separately from holds and pauses, so that a job stays held or paused when its lock is removed.
package enum AccessLock: String, Sendable, Codable {
    case ownerDisabled
    /// The job was submitted before its owner's identity was revoked.
    case ownerRevoked
    /// The owner is no longer a member of the job's account.
    case membershipEnded
    /// The job's account may no longer use the job's queue.
    case queueClosed
    /// An image rule needs a scan of the job's image, which has not ended.
    case imageScan
}

extension JobRecord {
    /// Whether the lock also freezes the job's container.
    ///
    /// If the owner has only lost access to the account or queue, a running job is allowed to finish. A service
    /// instance never finishes, so it is frozen in that case too.
    var isPausedByLock: Bool {
        guard let lock = blockers.lock, state.mayHaveContainer, !specification.execution.isExternallyManaged else {
            return false
        }
        return lock == .ownerDisabled || lock == .ownerRevoked || role.runsUntilStopped
    }

    /// A message that explains the job's lock and how to lift it; nil if the job is not locked.
    package var lockMessage: String? {
        let enableRemedy = "An administrator lets it continue with `godwit user enable \(submitter)`."
        let isApplied = specification.type.isDeclarative
        switch blockers.lock {
        case nil: return nil
        case .ownerDisabled: return "Its owner \(submitter) is disabled. \(enableRemedy)"
        case .ownerRevoked: return "Its owner \(submitter) was revoked. \(enableRemedy)"
        case .imageScan:
            return "Waits for the scan of its image; see `godwit image show \(imageVersion?.description ?? "")`."
        case .queueClosed:
            let ownerRemedy = isApplied ? "Apply it again" : "Use `godwit job update --queue`"
            return "Its queue is no longer for account '\(shareAccount)'. \(ownerRemedy) to choose another queue."
        case .membershipEnded:
            let ownerRemedy = isApplied ? "Apply it again" : "Use `godwit job update --account`"
            return
                "Its owner \(submitter) is no longer a member of account '\(shareAccount)'. \(ownerRemedy) to choose another "
                + "account, or have an administrator run `godwit account set \(shareAccount) --add-member \(submitter)`."
        }
    }

    func requireUnlocked() throws(Refusal) {
        guard let lockMessage else { return }
        throw Refusal(.conflict, "'\(specification.name)' is held or paused. \(lockMessage)", reason: Reason(.held))
    }
}

extension JobTable {
    /// Sets or removes the lock of a job.
    package mutating func setLock(
        _ lock: AccessLock?,
        of id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let record = records[id], record.blockers.lock != lock else { return }
        var change = JobChange(record, at: time, in: cluster)
        change.record.blockers.lock = lock
        // The time in which a service was locked must not count towards its update's progress timeout.
        change.record.flow?.service?.update?.progressed = time
        if let sentence = change.record.lockMessage {
            change.emitAndUnassign(JobEvent(.suspended, reason: Reason(.held), sentence))
        } else {
            let sentence =
                record.blockers.lock == .imageScan
                ? "It no longer waits for a scan of its image." : "Its owner may run it again."
            change.emitAndUnassign(JobEvent(.admitted, code: "released", sentence))
        }
        store(change, into: &acceptance)
    }
}
