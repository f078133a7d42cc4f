package import Containers
import Synchronization

extension SystemContainerHost {
    /// Passes the time limit alarm to the shim, the process that supervises the container.
    package func setAlarm(_ alarm: ContainerAlarm?, of key: ContainerKey) throws {
        guard pool.withLock({ $0.processes[key] == nil || $0.container(running: key) != nil }) else { return }
        try runtime.setAlarm(alarm, of: id(key))
    }

    /// Freezes or thaws the container's cgroup.
    package func setPaused(_ isPaused: Bool, of key: ContainerKey) async throws {
        pool.withLock { $0.retire(containerOf: key) }
        try await runtime.setPaused(isPaused, of: id(key))
    }

    /// Whether the container's folder has a pause marker.
    package func isPaused(_ key: ContainerKey) -> Bool { runtime.isPaused(id(key)) }

    /// Freezes the container, as its shim does when this node's lease from the leader expires.
    package func freezeForLease(_ key: ContainerKey) throws { try runtime.freezeForLease(id(key)) }

    /// The containers that are marked as frozen for an expired lease.
    package func frozenForLease() -> [ContainerKey] {
        runtime.frozenForLease().compactMap { id in
            id.parts.map { ContainerKey(job: $0.job, incarnation: $0.incarnation) }
                ?? pool.withLock { $0.containers[id]?.task }
        }
    }

    /// Thaws the container's cgroup, unless it is paused.
    package func thawAfterLease(_ key: ContainerKey) throws { try runtime.thawAfterLease(id(key)) }
}
