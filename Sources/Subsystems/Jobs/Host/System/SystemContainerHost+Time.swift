package import Containers
import Synchronization

extension SystemContainerHost {
    /// Through the shim.
    package func setAlarm(_ alarm: ContainerAlarm?, of key: ContainerKey) throws {
        guard pool.withLock({ $0.processes[key] == nil || $0.container(running: key) != nil }) else { return }
        try runtime.setAlarm(alarm, of: id(key))
    }

    /// With the freezer of its cgroup.
    package func setPaused(_ isPaused: Bool, of key: ContainerKey) async throws {
        pool.withLock { $0.retire(containerOf: key) }
        try await runtime.setPaused(isPaused, of: id(key))
    }

    /// By a mark in its folder.
    package func isPaused(_ key: ContainerKey) -> Bool { runtime.isPaused(id(key)) }

    /// As its shim does.
    package func freezeForLease(_ key: ContainerKey) throws { try runtime.freezeForLease(id(key)) }

    /// By their marks.
    package func frozenForLease() -> [ContainerKey] {
        runtime.frozenForLease().compactMap { id in
            id.parts.map { ContainerKey(job: $0.job, incarnation: $0.incarnation) }
                ?? pool.withLock { $0.containers[id]?.task }
        }
    }

    /// With the freezer of its cgroup.
    package func thawAfterLease(_ key: ContainerKey) throws { try runtime.thawAfterLease(id(key)) }
}
