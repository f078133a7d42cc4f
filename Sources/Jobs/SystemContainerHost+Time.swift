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
}
