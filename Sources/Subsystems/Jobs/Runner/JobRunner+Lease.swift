import JobModel
import ClusterState
import LinuxSystem
import Logging
import Replication

import class Containers.WritePermit

// Enforces the node's lease on one container, which needs a valid lease to run and to store its output.
extension JobRunner {
    /// A permit to store a container's output, which is valid only while this node has a lease and owns the job.
    func writePermit(for key: ContainerKey) -> WritePermit {
        WritePermit(name: "\(key)") { [self] in
            // Read the lease first, so that the state is at least as new as the lease.
            let hadLease = fence.mayRun
            let record = await newestState.job(key.job)
            guard hadLease, fence.mayRun else { return .unknown }
            guard let record, record.node == node, record.incarnation == key.incarnation, record.state.mayHaveContainer
            else { return .superseded }
            return .owned
        }
    }

    /// Freezes the container because the lease has expired.
    ///
    /// The shim does so too, in case the agent is not running.
    func freezeForLease(_ state: ClusterState) {
        guard let status = container, status.exit == nil, state.job(job)?.specification.onPartition != .continue
        else { return }
        let metadata: Logger.Metadata = ["container": "\(status.key)"]
        do { try host.freezeForLease(status.key) } catch {
            logger.error("container.freeze.failed", metadata: metadata.merging(["error": "\(error)"]) { $1 })
            if operation == nil { stop(status.key, grace: .zero) }
            return
        }
        guard status.leaseExpiredAt == nil else { return }
        container?.leaseExpiredAt = now()
        Task(name: "job.reads") { await checkFrozenReads(of: status.key) }
        logger.warning("container.fenced", metadata: metadata.merging(["reason": "the lease expired"]) { $1 })
    }

    /// Thaws a container if its job still belongs to this node.
    ///
    /// Otherwise ``reconcile(_:)`` kills the container.
    func thawAfterLease(_ key: ContainerKey, _ state: ClusterState) {
        guard fence.mayRun, let status = container, status.key == key, status.exit == nil,
            let record = state.job(key.job), record.node == node, record.incarnation == key.incarnation,
            record.state.mayHaveContainer
        else { return }
        // Do not thaw during a migration, because only the migration code knows whether the destination has taken over.
        guard record.migrations.current == nil, operation?.kind != .migrate else { return }
        guard !hasUnrecordedCheckpoint else { return }
        // CRIU cannot finish in a frozen cgroup, and a dump across a thaw would be inconsistent.
        if let operation, operation.kind == .checkpoint {
            operation.abort?("the node's lease expired")
        }
        do { try host.thawAfterLease(key) } catch {
            return logger.error("container.thaw.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
        container?.leaseExpiredAt = nil
        logger.notice("container.thawed", metadata: ["container": "\(key)"])
        let event = JobEvent.thawed(on: node, after: status.leaseExpiredAt.map { now() - $0 })
        let command = Command.recordEvent(event, of: key.job, at: now())
        Task(name: "job.note") {
            await bestEffort("report a thaw", of: key) { _ = try await controller.replica.propose(command) }
        }
    }
}
