package import JobModel
import StateCore

// An exclusive volume allows only one writer. Other jobs that write to it are not placed until that writer has ended.
extension JobTable {
    /// Refuses a job that must wait for another writer of a volume.
    ///
    /// This also catches array tasks without a record, which cannot have an `awaitedWriter`.
    func requireVolumes(of job: JobRecord) throws(Refusal) {
        guard let event = volumeConflict(of: job) else { return }
        throw Refusal(.stale, "Job \(job.id) cannot start yet. \(event.message)")
    }

    /// Updates ``JobRecord/awaitedWriter`` of the jobs that want an exclusive volume which a changed job also uses.
    mutating func gateVolumeWriters(at time: Timestamp, in cluster: JobContext, into acceptance: inout Acceptance) {
        var keys = Set<String>()
        for id in acceptance.changed {
            for use in records[id]?.volumeUses ?? [] where use.isExclusive || count(of: .claimingVolume(use.key)) > 0 {
                keys.insert(use.key)
            }
        }
        for key in keys.sorted() {
            for job in Array(jobs(in: .wantingVolume(key))) {
                var change = JobChange(job, at: time, in: cluster)
                change.record.blockers.awaitedWriter = nil
                // If the job also waits for something else, such as a dependency, its status message is left alone.
                let isReady = job.state == .queued && !change.record.isGated && !job.isOnHold
                if isReady, let event = volumeConflict(of: job) {
                    change.record.blockers.awaitedWriter = event.reason?.job
                    if job.message != event.message { change.enter(.queued, event) }
                    change.report(wait: event.reason)
                } else if isReady, job.blockers.awaitedWriter != nil {
                    change.enter(.queued, "Waits for its first start.")
                }
                store(change, into: &acceptance)
            }
        }
    }

    /// The event that names the writer which a job must wait for; nil if it need not wait.
    ///
    /// A volume that no job holds is reserved for the oldest service instance that needs it exclusively.
    private func volumeConflict(of job: JobRecord) -> JobEvent? {
        guard !job.holdsVolumes else { return nil }
        for use in job.volumeUses {
            // A job that holds a volume exclusively is its only holder, so it is enough to check the first holder.
            guard let other = first(in: .holdingVolume(use.key)) ?? first(in: .claimingVolume(use.key)),
                other.id != job.id,
                use.isExclusive || other.volumeUses.contains(where: { $0.key == use.key && $0.isExclusive })
            else { continue }
            return JobEvent(
                .queued,
                reason: Reason(.volumeInUse, job: other.id),
                "Waits until '\(other.specification.name)' has ended: volume '\(use.name)' can have only one writer."
            )
        }
        return nil
    }

    private func first(in group: JobGroup) -> JobRecord? { jobs(in: group).first { _ in true } }
}

extension JobRecord {
    /// A volume that a job's container can write.
    fileprivate struct VolumeUse {
        var name: String
        /// A key that is equal for all uses that can conflict.
        var key: String
        var isExclusive: Bool
    }

    /// Whether the job counts as a writer of its volumes.
    ///
    /// A job is a writer from its first assignment to its end, even while it sleeps, migrates or waits for a restart.
    package var holdsVolumes: Bool { !state.isFinal && (node != nil || assignment != nil || lease != nil) }

    fileprivate var volumeUses: [VolumeUse] {
        specification.volumes.compactMap { mount in
            guard !mount.isReadOnly, role.isRunnable else { return nil }
            var key = "\(submitter)/\(mount.name)"
            // All of a user's jobs write to the home volume. For that volume, only instances of the same service
            // exclude each other, so the key includes the service.
            if mount.name == VolumeMount.home {
                guard instance != nil, let parent else { return nil }
                key += "/\(parent)"
            }
            return VolumeUse(name: mount.name, key: key, isExclusive: mount.isExclusive && instance != nil)
        }
    }

    var volumeGroups: [JobGroup] {
        var groups: [JobGroup] = []
        for use in volumeUses {
            let own: JobGroup = holdsVolumes ? .holdingVolume(use.key) : .wantingVolume(use.key)
            // A job can mount a volume twice, so skip duplicate groups.
            for group in use.isExclusive ? [own, .claimingVolume(use.key)] : [own] where !groups.contains(group) {
                groups.append(group)
            }
        }
        return groups
    }
}

extension Reason.Code {
    /// Another job is writing to a volume of this job that allows only one writer.
    package static let volumeInUse = Self(rawValue: "volumeInUse")
}
