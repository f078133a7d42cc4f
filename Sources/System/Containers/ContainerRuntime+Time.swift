package import JobModel
internal import Glibc
internal import LinuxSystem

/// When a container is warned, stopped and killed.
package struct ContainerAlarm: Sendable, Equatable {
    /// When the container reaches its time limit.
    package var end: Timestamp
    package var warning: SchedulingOptions.Warning?
    /// The grace period between the stop signal at ``end`` and SIGKILL; nil kills the container at ``end``.
    package var overtime: Duration?

    package init(end: Timestamp, warning: SchedulingOptions.Warning?, overtime: Duration? = nil) {
        self.end = end
        self.warning = warning
        self.overtime = overtime
    }

    /// When the container gets SIGKILL.
    package var killTime: Timestamp { end + (overtime ?? .zero) }
}

// Time limits and user-requested pauses, both of which stay in effect while the agent is not running.
extension ContainerRuntime {
    /// Tells the shim when to warn and kill the container, or clears the alarm if `alarm` is nil.
    package func setAlarm(_ alarm: ContainerAlarm?, of id: ContainerID) throws {
        let folder = try folder(of: id)
        let path = folder.alarmPipe
        let end = alarm?.end ?? .epoch
        // Add the stop time and signal only when needed, because an older shim ignores a line with these fields.
        let stop = alarm?.overtime == nil ? "" : " \(end.rawValue) \(folder.readRecord()?.stopSignal ?? SIGTERM)"
        let warning = alarm?.warning.map { "\((end - $0.grace).rawValue) \($0.signal)" } ?? "0 0"
        // Open for reading too, so that the write cannot raise SIGPIPE if the shim exits.
        try OwnedDescriptor(opening: path, O_RDWR | O_NONBLOCK).write(
            Array("\((alarm?.killTime ?? end).rawValue) \(warning)\(stop)\n".utf8),
            path: path
        )
    }

    /// Freezes a container for a user, or thaws it.
    package func setPaused(_ isPaused: Bool, of id: ContainerID) async throws {
        let mark = try folder(of: id).pauseMarker
        guard isPaused else {
            try FileSystem.removeAll(mark)
            return try unfreeze(id)
        }
        try await freeze(id)
        // A failed write is tolerable: at worst a restarted agent lets the container run briefly.
        bestEffort("write the pause marker", of: id) { try FileSystem.writePlain([], to: mark) }
    }

    /// Whether a user has paused the container.
    package func isPaused(_ id: ContainerID) -> Bool { (try? FileSystem.exists(folder(of: id).pauseMarker)) ?? false }
}
