package import JobModel
package import ClusterState
import Logging
import Replication

// Freezing containers when the node's lease expires, and thawing them when it is renewed.
extension NodeController {
    /// Freezes or thaws containers as the lease says.
    func followLease() async {
        if fence.hasExpired { return freezeAll(await newestState) }
        // In this order: the state is then at least as new as the lease, and shows whether the node was declared lost.
        guard !containers.isEmpty, fence.mayRun else { return }
        for key in host.frozenForLease() { thaw(key, await newestState) }
    }

    /// The shims do the same, also when this agent does not come to it.
    private func freezeAll(_ state: ClusterState) {
        for (job, status) in containers where status.exit == nil {
            guard state.job(job)?.specification.onPartition != .continue else { continue }
            let metadata: Logger.Metadata = ["container": "\(status.key)"]
            do { try host.freezeForLease(status.key) } catch {
                logger.error("container.freeze.failed", metadata: metadata.merging(["error": "\(error)"]) { $1 })
                if operations[job] == nil { end(status.key, grace: .zero) }
                continue
            }
            guard status.leaseExpired == nil else { continue }
            containers[job]?.leaseExpired = now()
            logger.warning("container.fenced", metadata: metadata.merging(["reason": "the lease expired"]) { $1 })
        }
    }

    /// Lets a container run again if its job is still this node's; any other one is killed by ``reconcile(_:)``.
    private func thaw(_ key: ContainerKey, _ state: ClusterState) {
        guard fence.mayRun, let status = containers[key.job], status.key == key, status.exit == nil,
            let record = state.job(key.job), record.node == node, record.incarnation == key.incarnation,
            record.state.mayHaveContainer
        else { return }
        // Only the migration knows whether the container was handed over.
        guard record.migration == nil, operations[key.job]?.kind != .migrate else { return }
        // CRIU cannot finish in a frozen cgroup, and a dump across a thaw would be inconsistent.
        if let operation = operations[key.job], operation.kind == .checkpoint {
            operation.giveUp?("the node's lease expired")
        }
        do { try host.thawAfterLease(key) } catch {
            return logger.error("container.thaw.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
        containers[key.job]?.leaseExpired = nil
        logger.notice("container.thawed", metadata: ["container": "\(key)"])
        let time = status.leaseExpired.map { " for \((now() - $0).text)" } ?? ""
        let sentence =
            "It was frozen\(time) because node \(node) had no lease from a leader. The lease is renewed, and no work is lost."
        let decision = Decision(time: now(), job: key.job, kind: .warned, sentence: sentence)
        Task(name: "job.note") { _ = try? await replica.propose(.job(.note([decision]))) }
    }

    /// What became of a job on a node without a lease, which no leader knows yet.
    package enum FateWithoutLease: Sendable {
        case frozen
        /// Its container was killed, or is gone.
        case stopped
        case endedByItself
    }

    /// What became of those of these jobs that this node had when its lease expired; empty while it has one.
    package func fatesWithoutLease(among records: [JobRecord]) -> [JobID: FateWithoutLease] {
        guard fence.hasExpired else { return [:] }
        var fates: [JobID: FateWithoutLease] = [:]
        for record in records where record.node == node && record.state.mayHaveContainer {
            guard let status = containers[record.id] else {
                fates[record.id] = .stopped
                continue
            }
            if let exit = status.exit {
                fates[record.id] = exit.isInterruption ? .stopped : .endedByItself
            } else if record.specification.onPartition != .continue {
                fates[record.id] = .frozen
            }
        }
        return fates
    }
}
