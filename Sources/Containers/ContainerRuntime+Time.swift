package import ClusterModel
internal import Glibc
internal import LinuxSystem

/// When a container is warned and killed.
package struct ContainerAlarm: Sendable, Equatable {
    package var end: Timestamp
    package var warning: JobTerms.Warning?

    package init(end: Timestamp, warning: JobTerms.Warning?) { (self.end, self.warning) = (end, warning) }
}

// Alarms and pauses; both outlast the agent.
extension ContainerRuntime {
    /// Tells the shim when to warn and to kill the container; nil is never.
    package func setAlarm(_ alarm: ContainerAlarm?, of id: ContainerID) throws {
        let (path, end) = (try folder(of: id).alarm, alarm?.end ?? .epoch)
        let warning = alarm?.warning.map { "\((end - $0.grace).rawValue) \($0.signal)" } ?? "0 0"
        // For reading too: a shim that ends in this moment must not bring the agent a SIGPIPE.
        try OwnedDescriptor(opening: path, O_RDWR | O_NONBLOCK).write(
            Array("\(end.rawValue) \(warning)\n".utf8),
            path: path
        )
    }

    /// Freezes a container for a user, or thaws it.
    package func setPaused(_ isPaused: Bool, of id: ContainerID) async throws {
        let (mark, cgroup) = (try folder(of: id).pauseMark, try cgroup(of: id))
        guard isPaused else {
            try FileSystem.removeAll(mark)
            return try unfreeze(id)
        }
        try await cgroup.freeze()
        // Without it the next agent lets the container run for a moment, and no more.
        try? FileSystem.writePlain([], to: mark)
    }

    /// Whether a container is frozen for a user.
    package func isPaused(_ id: ContainerID) -> Bool { (try? FileSystem.exists(folder(of: id).pauseMark)) ?? false }
}
