package import Containers

extension SystemContainerHost {
    package func setAlarm(_ alarm: ContainerAlarm?, of key: ContainerKey) throws {
        try runtime.setAlarm(alarm, of: id(key))
    }

    package func setPaused(_ isPaused: Bool, of key: ContainerKey) async throws {
        try await runtime.setPaused(isPaused, of: id(key))
    }

    package func isPaused(_ key: ContainerKey) -> Bool { runtime.isPaused(id(key)) }
}
