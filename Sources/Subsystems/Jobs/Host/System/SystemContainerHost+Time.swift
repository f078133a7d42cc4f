package import Containers

extension SystemContainerHost {
    /// Through the shim.
    package func setAlarm(_ alarm: ContainerAlarm?, of key: ContainerKey) throws {
        try runtime.setAlarm(alarm, of: id(key))
    }

    /// With the freezer of its cgroup.
    package func setPaused(_ isPaused: Bool, of key: ContainerKey) async throws {
        try await runtime.setPaused(isPaused, of: id(key))
    }

    /// By a mark in its folder.
    package func isPaused(_ key: ContainerKey) -> Bool { runtime.isPaused(id(key)) }

    /// As its shim does.
    package func freezeForLease(_ key: ContainerKey) throws { try runtime.freezeForLease(id(key)) }

    /// By their marks.
    package func frozenForLease() -> [ContainerKey] {
        runtime.frozenForLease().compactMap(\.parts).map { ContainerKey(job: $0.job, incarnation: $0.incarnation) }
    }

    /// With the freezer of its cgroup.
    package func thawAfterLease(_ key: ContainerKey) throws { try runtime.thawAfterLease(id(key)) }
}
