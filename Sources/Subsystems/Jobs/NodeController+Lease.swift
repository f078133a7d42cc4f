package import JobModel
package import ClusterState

// Freezing containers when the node's lease expires, and thawing them when it is renewed.
extension NodeController {
    /// Freezes or thaws containers as the lease says.
    func followLease() async {
        if fence.hasExpired {
            let state = await newestState
            for runner in runners.values { runner.freezeForLease(state) }
            return
        }
        // In this order: the state is then at least as new as the lease, and shows whether the node was declared lost.
        guard hasContainers, fence.mayRun else { return }
        for key in host.frozenForLease() {
            let state = await newestState
            runners[key.job]?.thawAfterLease(key, state)
        }
    }

    /// What became of a job on a node without a lease, which no leader knows yet.
    package enum StatusWithoutLease: Sendable {
        case frozen
        /// Its container was killed, or is gone.
        case stopped
        case endedByItself
    }

    /// What became of those of these jobs that this node had when its lease expired; empty while it has one.
    package func statusesWithoutLease(among records: [JobRecord]) -> [JobID: StatusWithoutLease] {
        guard fence.hasExpired else { return [:] }
        var statuses: [JobID: StatusWithoutLease] = [:]
        for record in records where record.node == node && record.state.mayHaveContainer {
            if record.specification.execution.isExternallyManaged { continue }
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
