package import ClusterState
package import JobModel
import Placement

// How the volumes and the size of a service affect its updates.
extension ServiceView {
    /// The configured update policy, except that the sole writer of a volume stops before its successor starts.
    package var updatePolicy: UpdatePolicy {
        // The first condition also covers service versions that were stored before volumes could be marked exclusive.
        let hasOneWriter =
            !bounds.allowsSeveral && !record.specification.unsharedVolumes.isEmpty
            || instances.contains(where: \.specification.hasExclusiveVolume)
        var policy = settings.update
        if hasOrdinals {
            // The successor of an instance needs its volumes, but the other instances keep serving.
            policy.surge = 0
            policy.unavailable = max(1, policy.unavailable)
        } else if hasOneWriter {
            policy.surge = 0
            policy.unavailable = ServiceStatus.instanceLimit
        }
        return policy
    }

    /// Whether its present or its next instances have volumes of their own, and so ordinals.
    var hasOrdinals: Bool {
        !record.specification.instanceVolumes.isEmpty || instances.contains { $0.instance?.ordinal != nil }
    }

    /// The warnings to show the owner about a newly applied version.
    package func updateWarnings(in state: ClusterState, now: Timestamp) -> [String] {
        let job = record.specification
        var warnings = job.unsharedVolumes.filter { !$0.isExclusive }.map { mount in
            let writers = bounds.allowsSeveral ? "several instances" : "other jobs and services"
            return "\(writers) can write volume '\(mount.name)' at the same time, which corrupts a database; if that "
                + "is safe, give the volume `shared: true`"
        }
        if !bounds.allowsSeveral, updatePolicy.surge > 0, let mount = job.mounts.first(where: { !$0.isReadOnly }) {
            warnings.append(
                "during an update, two instances write \(mount.target), which corrupts a database. "
                    + UpdatePolicy.surgeRemedy
            )
        }
        if job.hasWritableStorage, job.checkpoint.recovery == .restore, !job.isWorkspace {
            warnings.append(
                "after a crash, an instance continues from its checkpoint on files that are newer, which corrupts a "
                    + "database; `checkpoint: {recovery: restart}` prevents that"
            )
        }
        if lacksCapacityForSurge(in: state, now: now) {
            warnings.append("no node can take a new instance beside the old ones now. " + UpdatePolicy.surgeRemedy)
        }
        return warnings
    }

    private func lacksCapacityForSurge(in state: ClusterState, now: Timestamp) -> Bool {
        guard updatePolicy.unavailable == 0, instances.contains(where: \.isServing) else { return false }
        return Placement.choose(
            PlacementCandidate(record, now: now),
            among: NodeView.all(of: state, suspects: [], now: now)
        ).node == nil
    }
}

extension UpdatePolicy {
    static let surgeRemedy = "With `update: {surge: 0, unavailable: 1}`, an old instance stops first"
}
