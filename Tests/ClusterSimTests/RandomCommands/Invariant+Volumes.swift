import ClusterState
import JobModel

extension Invariant {
    static let ofVolumeWriters: [Self] = [
        .job("an exclusive volume has one writer, counting sleeping and migrating instances") { job, state in
            guard job.mayWrite, !job.writtenVolumes.isEmpty else { return true }
            return !state.activeJobs.contains {
                $0.id != job.id && $0.mayWrite && ($0.excludes(job) || job.excludes($0))
            }
        },
        .cluster("no job waits for a writer that has ended") { step in
            let ended = step.jobs.filter { $0.new.state.isFinal && !$0.new.writtenVolumes.isEmpty }.map(\.new.id)
            return ended.isEmpty
                || !step.state.liveJobs.contains { $0.blockers.awaitedWriter.map(ended.contains) == true }
        },
        .change("a sleeping writer gets its stop signal, or a warning") { old, new in
            guard old.isAsleep, old.specification.hasExclusiveVolume, new.state.isFinal else { return true }
            return !new.warnings.isEmpty || new.datasets?.denial != nil
        },
    ]
}

extension JobRecord {
    fileprivate var mayWrite: Bool { state.mayHaveContainer || isAsleep || assignment != nil }

    fileprivate func excludes(_ other: JobRecord) -> Bool {
        specification.volumes.contains { mount in
            mount.isExclusive && other.writtenVolumes.contains(VolumeID(mount.name, of: submitter))
                && (mount.name != VolumeMount.home || other.parent == parent)
        }
    }
}
