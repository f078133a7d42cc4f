package import JobModel
package import ClusterState

// Freezing containers when the node's lease expires, and thawing them when it is renewed.
extension NodeController {
    /// Freezes the containers if the lease has expired, and thaws them once it is valid again.
    func enforceLease() async {
        if fence.hasExpired {
            let state = await newestState
            for runner in runners.values { runner.freezeForLease(state) }
            return
        }
        // Read the lease before the state. The state is then at least as new as the lease, so it shows whether the node
        // was declared lost.
        guard hasContainers, fence.mayRun else { return }
        for key in host.frozenForLease() {
            let state = await newestState
            runners[key.job]?.thawAfterLease(key, state)
        }
    }

    /// The local status of a job on a node without a lease, which the leader does not know yet.
    package enum StatusWithoutLease: Sendable {
        case frozen
        /// Its container was killed, or is gone.
        case stopped
        case endedByItself
    }

    /// The local status of each given job that is assigned here; empty while the lease is valid.
    package func statusesWithoutLease(among records: [JobRecord]) -> [JobID: StatusWithoutLease] {
        guard fence.hasExpired else { return [:] }
        var statuses: [JobID: StatusWithoutLease] = [:]
        for record in records where record.node == node && record.state.mayHaveContainer {
            if record.specification.execution.isExternallyManaged { continue }
            if runners[record.id]?.isAdoptionPostponed == true { continue }
            guard let status = runners[record.id]?.container else {
                statuses[record.id] = .stopped
                continue
            }
            if let exit = status.exit {
                statuses[record.id] = exit.isInterruption ? .stopped : .endedByItself
            } else if record.specification.onPartition != .continue {
                statuses[record.id] = .frozen
            }
        }
        return statuses
    }
}
